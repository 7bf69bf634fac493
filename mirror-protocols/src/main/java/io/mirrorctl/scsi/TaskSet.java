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
 * The commands that one I_T nexus has sent to one logical unit. When all of these commands are
 * aborted, the nexus starts a new task set.
 *
 * <p>Threading: safe to call from any thread. Tracking a command takes only two counter updates.
 * The only operation that blocks is aborting the set.
 */
final class TaskSet {
  /**
   * The maximum time that an abort waits for the device. This timeout is longer than the time that
   * a mirror needs to mark an unresponsive disk as failed.
   */
  private static final long ABORT_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(60);

  private final AtomicInteger running = new AtomicInteger();
  private volatile ScsiResult abortResult = ScsiResult.GOOD;

  private final ReentrantLock lock = new ReentrantLock();
  private final Condition progress = lock.newCondition();
  private volatile boolean hasWaiters;

  /**
   * Returns whether the set has been aborted. In an aborted set, commands that have not started
   * never start, and running commands end soon.
   */
  boolean isAborted() {
    return abortResult.status() != ScsiStatus.GOOD;
  }

  /** Returns the result to report for the commands in this set if they are aborted. */
  ScsiResult abortResult() {
    return abortResult;
  }

  /**
   * Registers a command that is about to run. Returns false if the command has been aborted and
   * must not run.
   */
  boolean enter() {
    running.incrementAndGet();
    if (isAborted()) {
      leave();
      return false;
    }
    return true;
  }

  /** Unregisters a command that {@link #enter} admitted and that has stopped running. */
  void leave() {
    running.decrementAndGet();
    signal();
  }

  /**
   * Prevents any further command from starting.
   *
   * @param result the result with which the commands end
   */
  void abort(ScsiResult result) {
    abortResult = result;
  }

  /** Waits until no command is running. */
  void awaitIdle() throws InterruptedException, TimeoutException {
    await(() -> running.get() == 0);
  }

  /** Wakes the threads in {@link #await}, because their condition may have changed. */
  void signal() {
    if (hasWaiters) {
      lock.lock();
      try {
        progress.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  /**
   * Waits until a condition is true. Code that changes the condition must call {@link #signal}
   * afterwards.
   */
  void await(BooleanSupplier condition) throws InterruptedException, TimeoutException {
    lock.lock();
    try {
      // The flag is never reset, because few sets ever have an aborted command.
      hasWaiters = true;
      long left = ABORT_TIMEOUT_NANOS;
      while (!condition.getAsBoolean()) {
        if (left <= 0) {
          throw new TimeoutException(
              "timed out waiting for the device to complete an outstanding command");
        }
        left = progress.awaitNanos(left);
      }
    } finally {
      lock.unlock();
    }
  }
}
