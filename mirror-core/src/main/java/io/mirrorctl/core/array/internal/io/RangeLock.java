package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * A first-come, first-served exclusive lock on ranges of the array (invariant I12). Writes, range
 * copies and repairs of read errors use this lock. The lock is also used to block all writes to a
 * range.
 *
 * <p>Two overlapping ranges are never locked at the same time, and overlapping requests are served
 * in order of arrival. A request waits only for requests that overlap it.
 *
 * <p>Threading: safe to call from any thread. A range may be released by a different thread from
 * the one that acquired it. A single internal lock guards the state, and is never held across I/O.
 * The cost of a call grows with the number of requests that hold or await ranges. The NBD server
 * limits that number.
 */
public final class RangeLock {
  private static final SectorRange NONE = new SectorRange(0, 0);

  private final ReentrantLock lock = new ReentrantLock();
  private final List<Hold> queue = new ArrayList<>();

  /**
   * The number of requests that hold or await a range. The field is changed only under the internal
   * lock, but is volatile so that readers can detect an empty queue without locking.
   */
  private volatile int size;

  /** A locked range, which stays locked until this object is closed. */
  public final class Hold implements AutoCloseable {
    private final SectorRange range;

    /**
     * A second range that is acquired and released together with the first range. It is empty if
     * the request has only one range.
     */
    private final SectorRange second;

    private final Condition granted = lock.newCondition();
    private int blockerCount;

    private Hold(SectorRange range, SectorRange second) {
      this.range = range;
      this.second = second;
    }

    private boolean overlaps(SectorRange other) {
      return range.overlaps(other) || second.overlaps(other);
    }

    private boolean overlaps(Hold other) {
      return overlaps(other.range) || overlaps(other.second);
    }

    SectorRange range() {
      return range;
    }

    /**
     * Releases the range, runs the task, and then acquires the range again. The range is reacquired
     * even if the task fails.
     */
    @SuppressWarnings("WaitNotInLoop") // The loop is in acquire.
    public void releaseDuring(IoTask task) throws IOException {
      release(this);
      try {
        task.run();
      } finally {
        var _ =
            acquire(
                this,
                condition -> {
                  condition.awaitUninterruptibly();
                  return true;
                });
      }
    }

    @Override
    public void close() {
      release(this);
    }
  }

  /**
   * Acquires a range, waiting until all earlier overlapping requests have ended. The wait is
   * interruptible.
   */
  public Hold acquire(SectorRange range) throws InterruptedIOException {
    return acquire(range, NONE);
  }

  /**
   * Acquires two ranges atomically, so that no caller holds one range while it waits for the other.
   */
  @SuppressWarnings("WaitNotInLoop") // The loop is in the private acquire method.
  public Hold acquire(SectorRange range, SectorRange second) throws InterruptedIOException {
    return acquire(
            new Hold(range, second),
            granted -> {
              granted.await();
              return true;
            })
        .orElseThrow();
  }

  /** Acquires a range if no other request holds or awaits any part of it. */
  Optional<Hold> tryAcquire(SectorRange range) {
    lock.lock();
    try {
      if (!isFreeLocked(range)) {
        return Optional.empty();
      }
      Hold request = new Hold(range, NONE);
      queue.add(request);
      size = queue.size();
      return Optional.of(request);
    } finally {
      lock.unlock();
    }
  }

  /** Acquires a range, waiting for at most the given time. Returns an empty result on timeout. */
  public Optional<Hold> acquire(SectorRange range, long nanos, Env env)
      throws InterruptedIOException {
    long deadline = env.ticker().read() + nanos;
    return acquire(
        new Hold(range, NONE),
        granted -> {
          long remainingNanos = deadline - env.ticker().read();
          if (remainingNanos > 0) {
            env.await(lock, granted, remainingNanos);
          }
          return remainingNanos > 0;
        });
  }

  /**
   * A strategy for waiting until the lock is signalled. The strategy returns false if the timeout
   * has expired.
   */
  private interface WaitStrategy {
    boolean await(Condition granted) throws InterruptedException;
  }

  private Optional<Hold> acquire(Hold request, WaitStrategy wait) throws InterruptedIOException {
    lock.lock();
    try {
      for (Hold earlier : queue) {
        if (earlier.overlaps(request)) {
          request.blockerCount++;
        }
      }
      queue.add(request);
      size = queue.size();
      while (request.blockerCount > 0) {
        try {
          if (!wait.await(request.granted)) {
            dequeue(request);
            return Optional.empty();
          }
        } catch (InterruptedException e) {
          dequeue(request);
          Thread.currentThread().interrupt();
          throw new InterruptedIOException(
              "interrupted while waiting for sectors " + request.range);
        }
      }
      return Optional.of(request);
    } finally {
      lock.unlock();
    }
  }

  /** Returns all ranges that are held or waited for. */
  public List<SectorRange> rangesInUse() {
    lock.lock();
    try {
      return queue.stream().flatMap(hold -> Stream.of(hold.range, hold.second)).toList();
    } finally {
      lock.unlock();
    }
  }

  /** Returns the number of requests that hold or await ranges. */
  public int size() {
    return size;
  }

  /** Returns whether no request holds or awaits any part of the range. */
  public boolean isFree(SectorRange range) {
    if (size == 0) {
      return true;
    }
    lock.lock();
    try {
      return isFreeLocked(range);
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether the range is free. The caller must hold the internal lock. */
  private boolean isFreeLocked(SectorRange range) {
    for (Hold hold : queue) {
      if (hold.overlaps(range)) {
        return false;
      }
    }
    return true;
  }

  private void release(Hold hold) {
    lock.lock();
    try {
      dequeue(hold);
    } finally {
      lock.unlock();
    }
  }

  private void dequeue(Hold hold) {
    int index = queue.indexOf(hold);
    queue.remove(index);
    size = queue.size();
    for (int i = index; i < queue.size(); i++) {
      Hold later = queue.get(i);
      if (later.overlaps(hold) && --later.blockerCount == 0) {
        later.granted.signal();
      }
    }
  }
}
