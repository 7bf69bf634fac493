package io.mirrorctl.core.array.internal.membership;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * The component that records member failures in the superblocks. Only one attempt to update the
 * superblocks runs at a time. Threads that write data wait here until the failures are recorded
 * (decision 2 in docs/decisions.md).
 *
 * <p>Threading: the caller must hold the lock of {@link MemberSetManager}, except for {@link
 * #isUnsettled} and {@link #await}.
 */
final class MemberFailureRecorder {
  private final ReentrantLock lock;
  private final Condition changed;
  private final Executor changes;
  private final IoTask record;
  private final Runnable recorded;
  private final Ticker ticker;
  private volatile boolean unsettled;

  /** The time at which a member failure started waiting to be recorded. */
  private long unsettledSince;

  private boolean running;
  private long attempts;

  /** The failure of the last attempt. */
  private @Nullable IOException failure;

  /**
   * Creates the recorder.
   *
   * @param changes the executor that runs changes of members sequentially
   * @param record performs the change of members that records all failures, on a thread of that
   *     executor
   * @param recorded called without the lock after a successful attempt
   */
  MemberFailureRecorder(
      ReentrantLock lock, Executor changes, IoTask record, Runnable recorded, Ticker ticker) {
    this.lock = lock;
    this.changed = lock.newCondition();
    this.changes = changes;
    this.record = record;
    this.recorded = recorded;
    this.ticker = ticker;
  }

  /**
   * Returns whether a member failure has not been recorded yet; see {@link
   * MemberSetManager#isUnsettled}.
   */
  boolean isUnsettled() {
    return unsettled;
  }

  /** Notes that a member has failed and that the failure must be recorded. */
  void unsettle() {
    if (!unsettled) {
      unsettledSince = ticker.read();
      unsettled = true;
    }
  }

  long unsettledMillis() {
    return TimeUnit.NANOSECONDS.toMillis(ticker.read() - unsettledSince);
  }

  /**
   * Records that all nodes have applied a change to the set of members. The argument says whether
   * any failed members still have to be recorded in the superblocks.
   */
  void changeEnded(boolean isAnyLeft) {
    unsettled = isAnyLeft;
    changed.signalAll();
  }

  /**
   * Starts recording the member failures, unless no failure needs recording or an attempt is
   * already in progress.
   */
  void request() {
    if (running || !unsettled) {
      return;
    }
    running = true;
    try {
      changes.execute(this::attempt);
    } catch (RuntimeException | OutOfMemoryError noThread) {
      ended(new IOException("cannot start a thread: " + noThread, noThread));
    }
  }

  private void attempt() {
    IOException thrown = null;
    try {
      if (unsettled) {
        record.run();
      }
    } catch (IOException e) {
      thrown = e;
    } catch (RuntimeException | Error e) {
      thrown = new IOException("bug: " + e, e);
    }
    lock.lock();
    try {
      ended(thrown);
      if (thrown == null) {
        request();
      }
    } finally {
      lock.unlock();
    }
    if (thrown == null) {
      recorded.run();
    }
  }

  private void ended(@Nullable IOException thrown) {
    running = false;
    attempts++;
    failure = thrown;
    changed.signalAll();
  }

  /** Waits until all member failures are recorded; see {@link MemberSetManager#awaitSettled}. */
  void await() throws IOException {
    if (!unsettled) {
      return;
    }
    lock.lock();
    try {
      while (unsettled) {
        long before = attempts; // Read the count before the request, which may fail immediately.
        request();
        while (unsettled && (running || attempts == before)) {
          changed.await();
        }
        // If the attempt succeeded, another member has failed in the meantime and the loop
        // continues.
        if (unsettled && failure != null) {
          boolean isGone = DeviceException.kindOf(failure) == IoFailure.GONE;
          throw new DeviceException(
              isGone ? IoFailure.GONE : IoFailure.OTHER,
              "the loss of a member cannot be recorded: " + failure.getMessage(),
              failure);
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while a member is being failed");
    } finally {
      lock.unlock();
    }
  }
}
