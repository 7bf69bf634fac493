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
 * superblocks runs at a time. Threads that write data wait in {@link #await} until the failures are
 * recorded (decision 2 in docs/decisions.md).
 *
 * <p>Threading: the caller must hold the lock of {@link MemberSetManager}, except for {@link
 * #hasPendingFailures} and {@link #await}.
 */
final class SuperblockFailureRecorder {
  private final ReentrantLock lock;
  private final Condition changed;
  private final Executor changeExecutor;
  private final IoTask recordTask;
  private final Runnable onRecorded;
  private final Ticker ticker;
  private volatile boolean failuresPending;

  /** The ticker time at which the current wait for member failures to be recorded began. */
  private long pendingSince;

  private boolean running;
  private long attempts;

  /** The error from the last attempt to update the superblocks. */
  private @Nullable IOException failure;

  /**
   * Creates the recorder.
   *
   * @param changeExecutor the executor that runs changes of members sequentially
   * @param recordTask performs the membership change that records all failures, on a thread of that
   *     executor
   * @param onRecorded called without the lock after a successful attempt
   */
  SuperblockFailureRecorder(
      ReentrantLock lock,
      Executor changeExecutor,
      IoTask recordTask,
      Runnable onRecorded,
      Ticker ticker) {
    this.lock = lock;
    this.changed = lock.newCondition();
    this.changeExecutor = changeExecutor;
    this.recordTask = recordTask;
    this.onRecorded = onRecorded;
    this.ticker = ticker;
  }

  /**
   * Returns whether a member failure has not been recorded yet; see {@link
   * MemberSetManager#hasPendingFailures}.
   */
  boolean hasPendingFailures() {
    return failuresPending;
  }

  /** Notes that a member has failed and that the failure must be recorded. */
  void markPending() {
    if (!failuresPending) {
      pendingSince = ticker.read();
      failuresPending = true;
    }
  }

  long pendingMillis() {
    return TimeUnit.NANOSECONDS.toMillis(ticker.read() - pendingSince);
  }

  /**
   * Records that all nodes have applied a change to the set of members. The {@code stillPending}
   * argument specifies whether any failed members still have to be recorded in the superblocks.
   */
  void onChangeEnded(boolean stillPending) {
    failuresPending = stillPending;
    changed.signalAll();
  }

  /** Starts recording any pending member failures, unless an attempt is already in progress. */
  void startRecording() {
    if (running || !failuresPending) {
      return;
    }
    running = true;
    try {
      changeExecutor.execute(this::attempt);
    } catch (RuntimeException | OutOfMemoryError noThread) {
      finishAttempt(new IOException("cannot start a thread: " + noThread, noThread));
    }
  }

  /** Returns whether the last attempt has failed, and no other has begun. */
  boolean needsRetry() {
    return !running && failure != null;
  }

  private void attempt() {
    IOException thrown = null;
    try {
      if (failuresPending) {
        recordTask.run();
      }
    } catch (IOException e) {
      thrown = e;
    } catch (RuntimeException | Error e) {
      thrown = new IOException("bug: " + e, e);
    }
    lock.lock();
    try {
      finishAttempt(thrown);
      if (thrown == null) {
        startRecording();
      }
    } finally {
      lock.unlock();
    }
    if (thrown == null) {
      onRecorded.run();
    }
  }

  private void finishAttempt(@Nullable IOException thrown) {
    running = false;
    attempts++;
    failure = thrown;
    changed.signalAll();
  }

  /**
   * Waits until all member failures are recorded; see {@link
   * MemberSetManager#awaitFailuresRecorded}.
   */
  void await() throws IOException {
    if (!failuresPending) {
      return;
    }
    lock.lock();
    try {
      while (failuresPending) {
        long before = attempts; // Read the count before the request, which may fail immediately.
        startRecording();
        while (failuresPending && (running || attempts == before)) {
          changed.await();
        }
        // If the attempt succeeded, another member has failed in the meantime and the loop
        // continues.
        if (failuresPending && failure != null) {
          boolean isGone = DeviceException.kindOf(failure) == IoFailure.GONE;
          throw new DeviceException(
              isGone ? IoFailure.GONE : IoFailure.OTHER,
              "the loss of a member cannot be recorded: " + failure.getMessage(),
              failure);
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while marking a member as faulty");
    } finally {
      lock.unlock();
    }
  }
}
