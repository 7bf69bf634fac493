package io.mirrorctl.core.array.internal.member;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import java.util.Comparator;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.function.Predicate;

/**
 * A detector for hung disks, which tracks the requests in flight and their age. The detector does
 * not depend on how requests are executed.
 *
 * <p>A slow disk keeps completing requests during a burst, but a hung disk completes none. The
 * detector therefore measures the time since the disk last completed a request, counting only while a caller is waiting. Reads and writes are tracked separately, because
 * a disk may serve reads but not writes. If the disk keeps completing other requests, a single
 * request may take up to {@link #OVERTAKEN_TIMEOUT_FACTOR} times the timeout.
 *
 * <p>The detector reads no clock; time advances only through {@link #advanceTime}. A pause of this
 * process therefore does not count towards a timeout. After an event such as a completion, the
 * timeout starts to run only at the next timer tick, so it never expires early.
 *
 * <p>Threading: any thread. The detector is lock-free, because it handles every disk request. Only
 * one thread at a time may advance the time.
 */
final class HangDetector {
  static final int OVERTAKEN_TIMEOUT_FACTOR = 4;

  /**
   * The value of a timer that has not started yet. The timer starts at the next call to {@link
   * #advanceTime}.
   */
  private static final long NOT_YET = -1;

  private static final AtomicLong NUMBERS = new AtomicLong();

  /** A request in flight. */
  static class TrackedRequest {
    private final long number = NUMBERS.incrementAndGet();
    private final boolean change;
    private final long late;
    private final AtomicBoolean awaited = new AtomicBoolean(true);
    private volatile long nanos = NOT_YET;

    /**
     * Creates a tracked request.
     *
     * @param change true for any kind of write or a flush, false for a read
     * @param late how long the caller wants to wait before it tries an alternative
     */
    TrackedRequest(boolean change, long late) {
      this.change = change;
      this.late = late;
    }
  }

  private final Set<TrackedRequest> inFlight = ConcurrentHashMap.newKeySet();

  /**
   * The time since the disk last completed a request. Index 0 covers reads, and index 1 covers
   * writes and flushes.
   */
  private final AtomicLongArray silent = new AtomicLongArray(2);

  private final AtomicInteger[] awaited = {new AtomicInteger(), new AtomicInteger()};

  private static int kind(TrackedRequest request) {
    return request.change ? 1 : 0;
  }

  /** Records that a request has been sent and that a caller is waiting for it. */
  void sent(TrackedRequest request) {
    inFlight.add(request);
    if (awaited[kind(request)].getAndIncrement() == 0) {
      silent.set(kind(request), NOT_YET);
    }
  }

  /**
   * Records that a request has been abandoned. The request remains in flight.
   *
   * @return whether a caller was waiting for it
   */
  boolean abandoned(TrackedRequest request) {
    boolean first = request.awaited.compareAndSet(true, false);
    if (first) {
      awaited[kind(request)].decrementAndGet();
    }
    return first;
  }

  /**
   * Removes a request that was not sent after all, and returns whether a caller is waiting for it.
   */
  boolean withdrawn(TrackedRequest request) {
    boolean first = abandoned(request);
    inFlight.remove(request);
    return first;
  }

  /** Records the completion of a request, and returns whether a caller is waiting for it. */
  boolean answered(TrackedRequest request) {
    boolean first = abandoned(request);
    inFlight.remove(request);
    silent.set(kind(request), NOT_YET);
    return first;
  }

  /** Advances the elapsed time of all requests in flight. */
  void advanceTime(long nanos) {
    for (int kind = 0; kind < silent.length(); kind++) {
      long before = silent.get(kind);
      // Time does not advance without waiters, so that a new waiter never finds the timeout
      // expired.
      long next = awaited[kind].get() == 0 ? NOT_YET : later(before, nanos);
      // If the compare-and-set fails, the disk has just responded.
      boolean _ = silent.compareAndSet(kind, before, next);
    }
    inFlight.forEach(request -> request.nanos = later(request.nanos, nanos));
  }

  private static long later(long time, long nanos) {
    return time == NOT_YET ? 0 : time + nanos;
  }

  /** Restarts all timers, as if all requests had just been sent. */
  void restart() {
    silent.set(0, NOT_YET);
    silent.set(1, NOT_YET);
    inFlight.forEach(request -> request.nanos = NOT_YET);
  }

  /** Returns whether a caller is waiting and the disk has been unresponsive for the given time. */
  boolean isSilentFor(long nanos) {
    return (awaited[0].get() > 0 && silent.get(0) >= nanos)
        || (awaited[1].get() > 0 && silent.get(1) >= nanos)
        || inFlight.stream()
            .anyMatch(request ->
                request.awaited.get() && request.nanos / OVERTAKEN_TIMEOUT_FACTOR >= nanos);
  }

  /**
   * Returns the requests that have exceeded their lateness threshold and whose callers are still
   * waiting.
   */
  ImmutableList<TrackedRequest> late() {
    return matching(request -> request.awaited.get() && request.nanos >= request.late);
  }

  /** Returns the requests for which a caller is waiting. */
  ImmutableList<TrackedRequest> awaited() {
    return matching(request -> request.awaited.get());
  }

  /** Returns the matching requests in the order in which they were sent. */
  private ImmutableList<TrackedRequest> matching(Predicate<TrackedRequest> wanted) {
    return inFlight.stream()
        .filter(wanted)
        .sorted(Comparator.comparingLong(request -> request.number))
        .collect(toImmutableList());
  }

  /** Returns whether a caller is waiting for any request. */
  boolean isAwaited() {
    return awaited[0].get() > 0 || awaited[1].get() > 0;
  }

  /** Returns whether an abandoned read is still in flight. */
  boolean isLagging() {
    return inFlight.stream().anyMatch(request -> !request.awaited.get() && !request.change);
  }

  /** Returns the number of requests in flight. */
  int inFlight() {
    return inFlight.size();
  }

  /** Returns the number of writes and flushes in flight. */
  int changes() {
    return (int) inFlight.stream().filter(request -> request.change).count();
  }
}
