package io.mirrorctl.node.daemon.meter;

import com.google.common.primitives.ImmutableLongArray;
import java.util.Arrays;
import java.util.OptionalDouble;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.DoubleStream;
import java.util.stream.IntStream;

/**
 * How long requests took: for each of some bounds, how many took no longer. To count one takes no
 * lock and no memory.
 *
 * <p>Threading: any thread.
 */
public final class Latencies {
  /** From 10 microseconds to 20 seconds. */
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
   * All requests up to a moment.
   *
   * @param counts for each of {@link #bounds} those that took no longer, but longer than the bound
   *     before
   * @param nanos that they took together
   */
  public record Counts(ImmutableLongArray counts, long nanos) {
    /** How many there were. */
    public long requests() {
      return counts.stream().sum();
    }

    /** The counts since the earlier moment. */
    public Counts since(Counts earlier) {
      return new Counts(
          ImmutableLongArray.copyOf(
              IntStream.range(0, counts.length())
                  .mapToLong(i -> counts.get(i) - earlier.counts.get(i))),
          nanos - earlier.nanos);
    }

    /**
     * The seconds that this part of them took at most, as Prometheus' histogram_quantile estimates
     * it; empty if there were none.
     */
    public OptionalDouble quantile(double part) {
      double rank = part * requests();
      double before = 0;
      for (int i = 0; i < BOUNDS_NANOS.length; i++) {
        long here = counts.get(i);
        if (here > 0 && before + here >= rank) {
          double low = i == 0 ? 0 : BOUNDS_NANOS[i - 1];
          return OptionalDouble.of((low + (BOUNDS_NANOS[i] - low) * (rank - before) / here) / 1e9);
        }
        before += here;
      }
      return requests() == 0
          ? OptionalDouble.empty()
          : OptionalDouble.of(BOUNDS_NANOS[BOUNDS_NANOS.length - 1] / 1e9);
    }
  }

  /** Seconds, rising; the last is infinite. */
  public static double[] bounds() {
    return DoubleStream.concat(
            Arrays.stream(BOUNDS_NANOS).mapToDouble(bound -> bound / 1e9),
            DoubleStream.of(Double.POSITIVE_INFINITY))
        .toArray();
  }

  /** A request has ended that took so many nanoseconds. */
  public void add(long took) {
    int bucket = 0;
    while (bucket < BOUNDS_NANOS.length && took > BOUNDS_NANOS[bucket]) {
      bucket++;
    }
    counts[bucket].increment();
    nanos.add(took);
  }

  public Counts counts() {
    return new Counts(
        ImmutableLongArray.copyOf(Arrays.stream(counts).mapToLong(LongAdder::sum)), nanos.sum());
  }
}
