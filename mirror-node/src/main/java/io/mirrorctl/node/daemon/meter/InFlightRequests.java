package io.mirrorctl.node.daemon.meter;

import com.google.common.base.Ticker;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.LongAdder;

/**
 * A tracker for the number of requests in flight and the age of the oldest one. The tracker groups
 * requests by start time into two generations, an older and a newer one. With this grouping,
 * tracking a request takes only two counter updates and no lock. A new generation begins only when
 * all requests of the older generation have completed. The tracker remembers when the newer
 * generation began. Any request that remains from the older generation has been in flight at least
 * since the newer generation began.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class InFlightRequests {
  private final Ticker ticker;
  private final LongAdder[] started = {new LongAdder(), new LongAdder()};
  private final LongAdder[] completed = {new LongAdder(), new LongAdder()};
  private volatile int currentGeneration;

  /** The time at which the current generation of requests began. Guarded by this. */
  private long generationStartNanos;

  /** The completions of the older generation when it was last observed. Guarded by this. */
  private long observedCompletions;

  /** The time at which the older generation was last seen to advance. Guarded by this. */
  private long advancedNanos;

  InFlightRequests(Ticker ticker) {
    this.ticker = ticker;
    this.generationStartNanos = ticker.read();
  }

  /**
   * A summary of the requests in flight.
   *
   * @param requests the number of requests
   * @param minAgeMillis the minimum age of the oldest request
   */
  public record Summary(long requests, long minAgeMillis) {}

  /** Records the start of a request, and returns the value to pass to {@link #end}. */
  int begin() {
    int generation = currentGeneration;
    started[generation].increment();
    return generation;
  }

  void end(int generation) {
    completed[generation].increment();
  }

  /**
   * Starts a new generation (a group of requests with similar start times) if all requests of the
   * older generation have completed. This method must be called periodically. The more often it is
   * called, the more precise the reported request ages are.
   */
  public synchronized void advanceGeneration() {
    int older = 1 - currentGeneration;
    if (count(older) == 0) {
      generationStartNanos = ticker.read();
      advancedNanos = generationStartNanos;
      currentGeneration = older;
    }
    observeCompletions();
  }

  private void observeCompletions() {
    long completions = completed[1 - currentGeneration].sum();
    if (completions != observedCompletions) {
      observedCompletions = completions;
      advancedNanos = ticker.read();
    }
  }

  /**
   * Returns a lower bound on the time for which none of the oldest requests has completed. The
   * result stays small while a queue advances, however long it is. It grows if a request is stuck,
   * even while later ones complete.
   */
  public synchronized long stalledMillis() {
    observeCompletions();
    return Math.min(oldestMillis(), TimeUnit.NANOSECONDS.toMillis(ticker.read() - advancedNanos));
  }

  /** Returns a summary of the requests in flight, or an empty result if there are none. */
  public synchronized Optional<Summary> oldest() {
    long old = count(1 - currentGeneration);
    long all = old + count(currentGeneration);
    if (all == 0) {
      return Optional.empty();
    }
    long nanos = old == 0 ? 0 : ticker.read() - generationStartNanos;
    return Optional.of(new Summary(all, TimeUnit.NANOSECONDS.toMillis(nanos)));
  }

  /** Returns a lower bound on the age of the oldest request, or 0 if no request is in flight. */
  public long oldestMillis() {
    return oldest().map(Summary::minAgeMillis).orElse(0L);
  }

  /**
   * Returns the number of in-flight requests in a generation. This method reads the number of
   * completed requests before the number of started requests. A race can therefore make the result
   * too high, but never too low.
   */
  private long count(int generation) {
    long completedCount = completed[generation].sum();
    return started[generation].sum() - completedCount;
  }
}
