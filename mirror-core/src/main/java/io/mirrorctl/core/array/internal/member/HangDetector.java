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
 * Whether a disk answers: what was sent to it and is not answered yet, and for how long. Knows
 * nothing of how requests are carried out.
 *
 * <p>A disk that is slow under a burst of requests goes on answering, one that hangs does not: so
 * what counts is for how long it has answered nothing of a kind that somebody waits for. A disk may
 * well read and not write. A single request that others overtake has {@link #OVERTAKEN} times as
 * long.
 *
 * <p>Time is what {@link #pass} says and no clock, so that none passes while this process stands
 * still. It counts from the first such step after an event, so nothing is ever too short.
 *
 * <p>Threading: any thread, without a lock, as each request to a disk comes by here; one at a time
 * lets time pass.
 */
final class HangDetector {
  static final int OVERTAKEN = 4;

  /** Of a time that begins at the next step. */
  private static final long NOT_YET = -1;

  private static final AtomicLong NUMBERS = new AtomicLong();

  /** A request that is out. */
  static class Sent {
    private final long number = NUMBERS.incrementAndGet();
    private final boolean change;
    private final long late;
    private final AtomicBoolean awaited = new AtomicBoolean(true);
    private volatile long nanos = NOT_YET;

    /**
     * @param change a write of any kind, or a flush; else a read
     * @param late after this time the waiter has an alternative
     */
    Sent(boolean change, long late) {
      this.change = change;
      this.late = late;
    }
  }

  private final Set<Sent> out = ConcurrentHashMap.newKeySet();

  /** For so long nothing has been answered: reads, and changes. */
  private final AtomicLongArray silent = new AtomicLongArray(2);

  private final AtomicInteger[] awaited = {new AtomicInteger(), new AtomicInteger()};

  private static int kind(Sent request) {
    return request.change ? 1 : 0;
  }

  /** It is on its way, and somebody waits for it. */
  void sent(Sent request) {
    out.add(request);
    if (awaited[kind(request)].getAndIncrement() == 0) {
      silent.set(kind(request), NOT_YET);
    }
  }

  /**
   * Nobody waits for it any more; it is still out.
   *
   * @return whether somebody did
   */
  boolean left(Sent request) {
    boolean first = request.awaited.compareAndSet(true, false);
    if (first) {
      awaited[kind(request)].decrementAndGet();
    }
    return first;
  }

  /** It was not sent after all; returns whether somebody waits for it. */
  boolean withdrawn(Sent request) {
    boolean first = left(request);
    out.remove(request);
    return first;
  }

  /** Returns whether somebody waits for the answer. */
  boolean answered(Sent request) {
    boolean first = left(request);
    out.remove(request);
    silent.set(kind(request), NOT_YET);
    return first;
  }

  /** So much time has passed for all that is out. */
  void pass(long nanos) {
    for (int kind = 0; kind < silent.length(); kind++) {
      long before = silent.get(kind);
      // no time passes without waiters: a new one must not find the time expired
      long next = awaited[kind].get() == 0 ? NOT_YET : later(before, nanos);
      boolean _ = silent.compareAndSet(kind, before, next); // else it has answered
    }
    out.forEach(request -> request.nanos = later(request.nanos, nanos));
  }

  private static long later(long time, long nanos) {
    return time == NOT_YET ? 0 : time + nanos;
  }

  /** Time counts from here on, as if all had been sent now. */
  void restart() {
    silent.set(0, NOT_YET);
    silent.set(1, NOT_YET);
    out.forEach(request -> request.nanos = NOT_YET);
  }

  /** Whether somebody waits for an answer and none has come for so long. */
  boolean isSilentFor(long nanos) {
    return (awaited[0].get() > 0 && silent.get(0) >= nanos)
        || (awaited[1].get() > 0 && silent.get(1) >= nanos)
        || out.stream()
            .anyMatch(request -> request.awaited.get() && request.nanos / OVERTAKEN >= nanos);
  }

  /** The requests with a waiter that has an alternative. */
  ImmutableList<Sent> late() {
    return those(request -> request.awaited.get() && request.nanos >= request.late);
  }

  /** Those that somebody waits for. */
  ImmutableList<Sent> awaited() {
    return those(request -> request.awaited.get());
  }

  /** In the order in which they were sent. */
  private ImmutableList<Sent> those(Predicate<Sent> wanted) {
    return out.stream()
        .filter(wanted)
        .sorted(Comparator.comparingLong(request -> request.number))
        .collect(toImmutableList());
  }

  /** Whether somebody waits for anything. */
  boolean isAwaited() {
    return awaited[0].get() > 0 || awaited[1].get() > 0;
  }

  /** Whether a read is out that nobody could wait for. */
  boolean isLagging() {
    return out.stream().anyMatch(request -> !request.awaited.get() && !request.change);
  }

  /** How many requests are out. */
  int out() {
    return out.size();
  }

  /** How many changes are. */
  int changes() {
    return (int) out.stream().filter(request -> request.change).count();
  }
}
