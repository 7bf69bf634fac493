package io.mirrorctl.core.pool;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.BitSet;
import java.util.Deque;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The record of which pieces of a member a snapshot has preserved, and the order in which it
 * preserves the others. One thread preserves all pieces, so a request can stop waiting for it at
 * any time. Waiting requests take turns, one piece each. The <em>sweep</em> takes the remaining
 * pieces in order, and uses at most half of the time while clients use the member.
 *
 * <p>Threading: thread-safe. Only the preserving thread calls {@link #next} and {@link #preserved}.
 */
final class PieceScheduler {
  /**
   * The smallest unit of cloning. The kernel blocks all I/O to a file while it clones a range of
   * it.
   */
  static final int PIECE_BYTES = 1 << 20;

  /** The result of {@link #next} when no piece is left, or after {@link #stop}. */
  static final int NONE = -1;

  /** How long the sweep runs before it yields to clients. */
  private static final long SLICE_NANOS = Duration.ofMillis(5).toNanos();

  private final long bytes;
  private final int pieces;
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition requested = lock.newCondition();
  private final Condition advanced = lock.newCondition();

  @GuardedBy("lock")
  private final BitSet preserved;

  @GuardedBy("lock")
  private final Deque<Range> waiting = new ArrayDeque<>();

  @GuardedBy("lock")
  private final Range sweep;

  @GuardedBy("lock")
  private long sliceStartNanos;

  private volatile boolean stopped;
  private volatile boolean clientActive;

  /** Pieces, of which those before {@code next} are known to be preserved. */
  private static final class Range {
    private int next;
    private final int end;

    Range(int next, int end) {
      this.next = next;
      this.end = end;
    }
  }

  PieceScheduler(long bytes, Env env) {
    this.bytes = bytes;
    this.pieces = Math.toIntExact(Math.ceilDiv(bytes, PIECE_BYTES));
    this.env = env;
    this.preserved = new BitSet(pieces);
    this.sweep = new Range(0, pieces);
    this.sliceStartNanos = env.ticker().read();
  }

  /** Notes that a client uses the member, so that the sweep yields. */
  void onClientRequest() {
    clientActive = true;
  }

  /** Returns whether a range may be changed without waiting. */
  boolean isPreserved(long offset, long length) {
    if (stopped) {
      return true;
    }
    lock.lock();
    try {
      return isDone(rangeOf(offset, length));
    } finally {
      lock.unlock();
    }
  }

  /** Waits until a range may be changed, and returns false if the timeout expires first. */
  boolean await(long offset, long length, Duration timeout) throws InterruptedException {
    if (isPreserved(offset, length)) {
      return true;
    }
    long deadline = env.ticker().read() + timeout.toNanos();
    Range range = rangeOf(offset, length);
    lock.lock();
    try {
      waiting.add(range);
      requested.signal();
      while (!stopped && !isDone(range)) {
        long left = deadline - env.ticker().read();
        if (left <= 0) {
          return false;
        }
        env.await(lock, advanced, left);
      }
      return true;
    } finally {
      lock.unlock();
    }
  }

  private Range rangeOf(long offset, long length) {
    long start = Math.clamp(offset, 0, bytes);
    long end = start + Math.clamp(length, 0, bytes - start);
    int first = (int) (start / PIECE_BYTES);
    return new Range(first, start == end ? first : (int) Math.ceilDiv(end, PIECE_BYTES));
  }

  @GuardedBy("lock")
  private boolean isDone(Range range) {
    while (range.next < range.end && preserved.get(range.next)) {
      range.next++;
    }
    return range.next == range.end;
  }

  /** Returns the piece to preserve next, or {@link #NONE}. */
  int next() throws InterruptedException {
    lock.lock();
    try {
      while (!stopped && !isDone(sweep)) {
        for (Range range = waiting.poll(); range != null; range = waiting.poll()) {
          if (!isDone(range)) {
            waiting.add(range);
            return range.next;
          }
        }
        long pause = pauseNanos();
        if (pause <= 0) {
          return sweep.next;
        }
        env.await(lock, requested, pause);
      }
      stop();
      return NONE;
    } finally {
      lock.unlock();
    }
  }

  /** Returns how many pieces in a row, from the given one on, are not preserved yet. */
  int unpreservedFrom(int piece, int limit) {
    lock.lock();
    try {
      int end = (int) Math.min(pieces, (long) piece + limit);
      int first = preserved.get(piece, end).nextSetBit(0);
      return first < 0 ? end - piece : first;
    } finally {
      lock.unlock();
    }
  }

  /** Returns how long the sweep must pause. After a slice, it pauses for as long as that took. */
  @GuardedBy("lock")
  private long pauseNanos() {
    long now = env.ticker().read();
    long elapsed = now - sliceStartNanos;
    if (elapsed >= SLICE_NANOS) {
      sliceStartNanos = clientActive ? now + Math.min(elapsed, 20 * SLICE_NANOS) : now;
      clientActive = false;
    }
    return sliceStartNanos - now;
  }

  /** Records that the pieces from {@code first} up to, but not including, {@code end} are safe. */
  void preserved(int first, int end) {
    lock.lock();
    try {
      preserved.set(first, end);
      advanced.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** Returns how much has been preserved. Waiting requests can keep the sweep from advancing. */
  long preservedBytes() {
    lock.lock();
    try {
      return Math.min(bytes, (long) preserved.cardinality() * PIECE_BYTES);
    } finally {
      lock.unlock();
    }
  }

  /** Lets all present and future requests proceed. */
  void stop() {
    lock.lock();
    try {
      stopped = true;
      advanced.signalAll();
      requested.signalAll();
    } finally {
      lock.unlock();
    }
  }
}
