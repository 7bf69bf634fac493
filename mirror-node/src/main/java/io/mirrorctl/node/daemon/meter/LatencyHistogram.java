package io.mirrorctl.node.daemon.meter;

import com.google.common.primitives.ImmutableLongArray;
import java.util.Arrays;
import java.util.OptionalDouble;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.DoubleStream;
import java.util.stream.IntStream;

/**
 * A histogram of request latencies. Recording a request takes no lock and allocates no memory.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class LatencyHistogram {
  /** The upper bounds of the buckets, from 10 microseconds to 20 seconds. */
  private static final long[] BOUNDS_NANOS = {
    10_000,
    20_000,
    50_000,
    100_000,
    200_000,
    500_000,
    1_000_000,
    2_000_000,
    5_000_000,
    10_000_000,
    20_000_000,
    50_000_000,
    100_000_000,
    200_000_000,
    500_000_000,
    1_000_000_000,
    2_000_000_000,
    5_000_000_000L,
    10_000_000_000L,
    20_000_000_000L
  };

  private final LongAdder[] counts =
      IntStream.rangeClosed(0, BOUNDS_NANOS.length)
          .mapToObj(_ -> new LongAdder())
          .toArray(LongAdder[]::new);

  private final LongAdder nanos = new LongAdder();

  /**
   * A snapshot of the histogram.
   *
   * @param counts for each of the {@link #bounds}, the number of requests that took at most that
   *     long but longer than the previous bound
   * @param nanos the total duration of all requests
   */
  public record Counts(ImmutableLongArray counts, long nanos) {
    /** Returns the total number of requests. */
    public long requests() {
      return counts.stream().sum();
    }

    /** Returns the counts of the requests that were recorded since an earlier snapshot. */
    public Counts since(Counts earlier) {
      return new Counts(
          ImmutableLongArray.copyOf(
              IntStream.range(0, counts.length())
                  .mapToLong(i -> counts.get(i) - earlier.counts.get(i))),
          nanos - earlier.nanos);
    }

    /**
     * Returns the given quantile in seconds. The estimate uses the same method as Prometheus'
     * {@code histogram_quantile} function. The result is empty if there were no requests.
     */
    public OptionalDouble quantile(double fraction) {
      double rank = fraction * requests();
      double cumulative = 0;
      for (int i = 0; i < BOUNDS_NANOS.length; i++) {
        long inBucket = counts.get(i);
        if (inBucket > 0 && cumulative + inBucket >= rank) {
          double low = i == 0 ? 0 : BOUNDS_NANOS[i - 1];
          return OptionalDouble.of(
              (low + (BOUNDS_NANOS[i] - low) * (rank - cumulative) / inBucket) / 1e9);
        }
        cumulative += inBucket;
      }
      return requests() == 0
          ? OptionalDouble.empty()
          : OptionalDouble.of(BOUNDS_NANOS[BOUNDS_NANOS.length - 1] / 1e9);
    }
  }

  /**
   * Returns the upper bounds of the buckets in seconds, in ascending order. The last bound is
   * infinite.
   */
  public static double[] bounds() {
    return DoubleStream.concat(
            Arrays.stream(BOUNDS_NANOS).mapToDouble(bound -> bound / 1e9),
            DoubleStream.of(Double.POSITIVE_INFINITY))
        .toArray();
  }

  /** Records a request that took the given number of nanoseconds. */
  public void add(long latencyNanos) {
    int bucket = 0;
    while (bucket < BOUNDS_NANOS.length && latencyNanos > BOUNDS_NANOS[bucket]) {
      bucket++;
    }
    counts[bucket].increment();
    nanos.add(latencyNanos);
  }

  public Counts counts() {
    return new Counts(
        ImmutableLongArray.copyOf(Arrays.stream(counts).mapToLong(LongAdder::sum)), nanos.sum());
  }
}
