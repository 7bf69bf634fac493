package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * The commands of one nexus to one unit, as far as they came before the next abort of all.
 *
 * <p>Threading: safe from any thread. A command costs two counts; only a thread that aborts waits.
 */
final class TaskSet {
  /**
   * How long an abort waits for the device: longer than a mirror keeps a disk that does not answer.
   */
  private static final long PATIENCE = TimeUnit.SECONDS.toNanos(60);

  private final AtomicInteger running = new AtomicInteger();
  private volatile ScsiResult end = ScsiResult.GOOD;

  private final ReentrantLock lock = new ReentrantLock();
  private final Condition progress = lock.newCondition();
  private volatile boolean somebodyWaits;

  /** Whether all have been aborted: what has not begun does not begin, what runs ends soon. */
  boolean isAborted() {
    return end.status() != ScsiStatus.GOOD;
  }

  /** What the commands end with, once they are aborted. */
  ScsiResult end() {
    return end;
  }

  /** Counts one in that is about to do something; false if it may not any more. */
  boolean enter() {
    running.incrementAndGet();
    if (isAborted()) {
      leave();
      return false;
    }
    return true;
  }

  /** One that {@link #enter} let in does nothing any more. */
  void leave() {
    running.decrementAndGet();
    signal();
  }

  /**
   * Lets none begin from now on.
   *
   * @param with what they end with
   */
  void abort(ScsiResult with) {
    end = with;
  }

  /** Waits until none is under way. */
  void awaitIdle() throws InterruptedException, TimeoutException {
    await(() -> running.get() == 0);
  }

  /** Something that {@link #await} may wait for has happened. */
  void signal() {
    if (somebodyWaits) {
      lock.lock();
      try {
        progress.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  /** Waits for what {@link #signal} is called after. */
  void await(BooleanSupplier condition) throws InterruptedException, TimeoutException {
    lock.lock();
    try {
      somebodyWaits = true; // for good: sets in which something was aborted are few
      long left = PATIENCE;
      while (!condition.getAsBoolean()) {
        if (left <= 0) {
          throw new TimeoutException("the device has not completed a command");
        }
        left = progress.awaitNanos(left);
      }
    } finally {
      lock.unlock();
    }
  }
}
