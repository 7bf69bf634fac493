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
 * Has the losses of condemned members recorded, one attempt after the other, and lets writers wait
 * for that (decision 2).
 *
 * <p>Threading: with the lock of {@link MemberChanges} held, but for {@link #isUnsettled} and
 * {@link #await}.
 */
final class LossRecorder {
  private final ReentrantLock lock;
  private final Condition changed;
  private final Executor changes;
  private final IoTask record;
  private final Runnable recorded;
  private final Ticker ticker;
  private volatile boolean unsettled;

  /** Since when a loss is not recorded. */
  private long unsettledSince;

  private boolean running;
  private long attempts;

  /** Of the last attempt. */
  private @Nullable IOException failure;

  /**
   * @param changes runs one change of the members after another
   * @param record makes the change that records all losses, on a thread of that executor
   * @param recorded called after an attempt that has succeeded, without the lock
   */
  LossRecorder(
      ReentrantLock lock, Executor changes, IoTask record, Runnable recorded, Ticker ticker) {
    this.lock = lock;
    this.changed = lock.newCondition();
    this.changes = changes;
    this.record = record;
    this.recorded = recorded;
    this.ticker = ticker;
  }

  /** See {@link MemberChanges#isUnsettled}. */
  boolean isUnsettled() {
    return unsettled;
  }

  /** A member was condemned. */
  void unsettle() {
    if (!unsettled) {
      unsettledSince = ticker.read();
      unsettled = true;
    }
  }

  long unsettledMillis() {
    return TimeUnit.NANOSECONDS.toMillis(ticker.read() - unsettledSince);
  }

  /** All nodes go by a change, which may have left condemned members out. */
  void changeEnded(boolean isAnyLeft) {
    unsettled = isAnyLeft;
    changed.signalAll();
  }

  /** Begins an attempt, if one is needed and none is under way. */
  void request() {
    if (running || !unsettled) {
      return;
    }
    running = true;
    try {
      changes.execute(this::attempt);
    } catch (RuntimeException | OutOfMemoryError noThread) {
      ended(new IOException("no thread for it: " + noThread, noThread));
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

  /** See {@link MemberChanges#awaitSettled}. */
  void await() throws IOException {
    if (!unsettled) {
      return;
    }
    lock.lock();
    try {
      while (unsettled) {
        long before = attempts; // before the request, which may fail at once
        request();
        while (unsettled && (running || attempts == before)) {
          changed.await();
        }
        if (unsettled && failure != null) { // else another member has failed since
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
