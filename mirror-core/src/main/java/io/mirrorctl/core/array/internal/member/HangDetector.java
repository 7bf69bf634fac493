package io.mirrorctl.core.array.internal.member;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import java.util.Comparator;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.function.Predicate;

/**
 * A detector for hung disks. It tracks the requests in flight and their age. The detector does not
 * depend on how requests are executed.
 *
 * <p>A slow disk keeps completing requests during a burst, but a hung disk completes none. The
 * detector therefore measures the time since the disk last completed a request. Only the periods in
 * which a caller is waiting for a request count towards that time. Reads and writes are tracked
 * separately, because a disk may serve reads but not writes. If the disk keeps completing other
 * requests, a single request is allowed to take up to {@link #OVERTAKEN_TIMEOUT_FACTOR} times the
 * timeout. There is no limit for a request that waits in an {@linkplain #isHungFor advancing
 * queue}.
 *
 * <p>The detector reads no clock; time advances only through {@link #advanceTime}. A pause of this
 * process therefore does not count towards a timeout. A timeout that has been reset, for example by
 * a completed request, starts again only at the next timer tick. A timeout therefore never expires
 * early.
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
  private static final long NOT_STARTED = -1;

  private static final AtomicLong SEQUENCE = new AtomicLong();

  /** A request in flight. */
  static class TrackedRequest {
    private final long number = SEQUENCE.incrementAndGet();
    private final boolean isMutation;
    private final long lateThresholdNanos;
    private final AtomicBoolean awaited = new AtomicBoolean(true);
    private volatile long ageNanos = NOT_STARTED;

    /**
     * Creates a tracked request.
     *
     * @param isMutation true for any kind of write or a flush, false for a read
     * @param lateThresholdNanos the time that the caller waits before it tries an alternative
     */
    TrackedRequest(boolean isMutation, long lateThresholdNanos) {
      this.isMutation = isMutation;
      this.lateThresholdNanos = lateThresholdNanos;
    }
  }

  private final Set<TrackedRequest> inFlight = ConcurrentHashMap.newKeySet();

  /**
   * The time since the disk last completed a request. Index 0 covers reads, and index 1 covers
   * writes and flushes.
   */
  private final AtomicLongArray nanosSinceCompletion = new AtomicLongArray(2);

  /** The time since the disk last completed any request, which {@link #restart} does not reset. */
  private final AtomicLong silentNanos = new AtomicLong(NOT_STARTED);

  private final AtomicInteger[] awaited = {new AtomicInteger(), new AtomicInteger()};

  /** The oldest awaited request at the last tick. Only {@link #advanceTime} accesses it. */
  private Optional<TrackedRequest> head = Optional.empty();

  /** The time since the disk last completed the oldest of its requests. */
  private volatile long nanosSinceAdvance;

  private static int kind(TrackedRequest request) {
    return request.isMutation ? 1 : 0;
  }

  /** Records that a request has been sent and that a caller is waiting for it. */
  void recordSent(TrackedRequest request) {
    inFlight.add(request);
    if (awaited[kind(request)].getAndIncrement() == 0) {
      nanosSinceCompletion.set(kind(request), NOT_STARTED);
    }
  }

  /**
   * Records that a request has been abandoned. The request remains in flight.
   *
   * @return whether a caller was waiting for the request
   */
  boolean markAbandoned(TrackedRequest request) {
    boolean wasAwaited = request.awaited.compareAndSet(true, false);
    if (wasAwaited) {
      awaited[kind(request)].decrementAndGet();
    }
    return wasAwaited;
  }

  /**
   * Removes a request that was registered but never sent, and returns whether a caller is waiting
   * for it.
   */
  boolean withdraw(TrackedRequest request) {
    boolean wasAwaited = markAbandoned(request);
    inFlight.remove(request);
    return wasAwaited;
  }

  /** Records the completion of a request, and returns whether a caller is waiting for it. */
  boolean recordCompletion(TrackedRequest request) {
    boolean wasAwaited = markAbandoned(request);
    inFlight.remove(request);
    nanosSinceCompletion.set(kind(request), NOT_STARTED);
    if (silentNanos.get() != NOT_STARTED) {
      silentNanos.set(NOT_STARTED);
    }
    return wasAwaited;
  }

  /** Advances the elapsed time of all requests in flight. */
  void advanceTime(long nanos) {
    for (int kind = 0; kind < nanosSinceCompletion.length(); kind++) {
      long before = nanosSinceCompletion.get(kind);
      // Time does not advance without waiters, so that a new waiter never finds the timeout
      // expired.
      long next = awaited[kind].get() == 0 ? NOT_STARTED : advanceTimer(before, nanos);
      // If the compare-and-set fails, the disk has just responded.
      boolean _ = nanosSinceCompletion.compareAndSet(kind, before, next);
    }
    long silent = silentNanos.get();
    boolean _ =
        silentNanos.compareAndSet(silent, hasWaiters() ? advanceTimer(silent, nanos) : NOT_STARTED);
    inFlight.forEach(request -> request.ageNanos = advanceTimer(request.ageNanos, nanos));
    nanosSinceAdvance = head.filter(inFlight::contains).isPresent() ? nanosSinceAdvance + nanos : 0;
    head =
        inFlight.stream()
            .filter(request -> request.awaited.get())
            .min(Comparator.comparingLong(request -> request.number));
  }

  private static long advanceTimer(long time, long nanos) {
    return time == NOT_STARTED ? 0 : time + nanos;
  }

  /** Restarts all timers, as if all requests had just been sent. */
  void restart() {
    nanosSinceCompletion.set(0, NOT_STARTED);
    nanosSinceCompletion.set(1, NOT_STARTED);
    inFlight.forEach(request -> request.ageNanos = NOT_STARTED);
  }

  /** Returns whether a caller is waiting and the disk has been unresponsive for the given time. */
  boolean isUnresponsiveFor(long nanos) {
    return (awaited[0].get() > 0 && nanosSinceCompletion.get(0) >= nanos)
        || (awaited[1].get() > 0 && nanosSinceCompletion.get(1) >= nanos)
        || inFlight.stream()
            .anyMatch(request ->
                request.awaited.get() && request.ageNanos / OVERTAKEN_TIMEOUT_FACTOR >= nanos);
  }

  /**
   * Works like {@link #isUnresponsiveFor}, but returns false while the queue advances, which means
   * that the disk has completed its oldest request within the given time. A request that is stuck
   * becomes the oldest one eventually.
   */
  boolean isHungFor(long nanos) {
    return nanosSinceAdvance >= nanos && isUnresponsiveFor(nanos);
  }

  /** Returns whether a caller is waiting and the disk has completed nothing for the given time. */
  boolean isSilentFor(long nanos) {
    return hasWaiters() && silentNanos.get() >= nanos;
  }

  /**
   * Returns the overdue requests for which a caller is still waiting. Each request has its own time
   * limit.
   */
  ImmutableList<TrackedRequest> lateRequests() {
    return matching(
        request -> request.awaited.get() && request.ageNanos >= request.lateThresholdNanos);
  }

  /** Returns the requests for which a caller is waiting. */
  ImmutableList<TrackedRequest> awaitedRequests() {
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
  boolean hasWaiters() {
    return awaited[0].get() > 0 || awaited[1].get() > 0;
  }

  /** Returns whether an abandoned read is still in flight. */
  boolean isLagging() {
    return inFlight.stream().anyMatch(request -> !request.awaited.get() && !request.isMutation);
  }

  /** Returns the number of requests in flight. */
  int inFlight() {
    return inFlight.size();
  }

  /** Returns the number of writes and flushes in flight. */
  int mutationsInFlight() {
    return (int) inFlight.stream().filter(request -> request.isMutation).count();
  }
}
