package io.mirrorctl.dlm.callback;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * An executor that runs an application's callbacks outside the lock manager's loop, so that a
 * callback cannot block the loop.
 *
 * <p>Callbacks start in the order of submission. Those that never block run one at a time, however
 * slow they are. A callback that blocks may be waiting for a later one, so the following callbacks
 * then continue on another thread. This happens immediately if the callback waits for a future of
 * the lock manager, and otherwise after it has been blocked for about 250 ms in total.
 */
public final class CallbackExecutor implements Executor {
  private static final Duration STALL_CHECK_INTERVAL = Duration.ofMillis(50);

  /** Checks are counted instead of time, so that a pause of the process counts for nothing. */
  private static final int MAX_BLOCKED_CHECKS = 5;

  private final Env env;
  private final Consumer<Throwable> onFailure;
  private final Queue<Runnable> queue = new ArrayDeque<>();

  /** The only thread that is allowed to take the next callback from the queue. */
  private @Nullable CallbackThread dispatcher;

  private boolean starting;
  private boolean stallCheckScheduled;
  private long startedCount;

  /** The number of checks that found the current callback blocked. */
  private int blockedChecks;

  /** Creates an executor that passes anything a callback throws to {@code onFailure}. */
  public CallbackExecutor(Env env, Consumer<Throwable> onFailure) {
    this.env = env;
    this.onFailure = onFailure;
  }

  @Override
  public synchronized void execute(Runnable callback) {
    queue.add(callback);
    if (dispatcher == null) {
      replaceDispatcher();
    }
    scheduleStallCheck();
  }

  /** Returns a copy of an internal future. Cancelling the copy does not affect the original. */
  public <T> CompletableFuture<T> relay(CompletableFuture<T> source) {
    return relay(source, () -> {});
  }

  /**
   * Returns a copy of an internal future, and lets the application withdraw the underlying request.
   *
   * @param withdraw the action that runs if the application completes the copy first, for example
   *     by a timeout. The action must not block, and must undo the request if the internal future
   *     succeeds nevertheless.
   */
  public <T> CompletableFuture<T> relay(CompletableFuture<T> source, Runnable withdraw) {
    var copy = new WithdrawableFuture<T>(this, withdraw);
    Executor delivery = source.isDone() ? Runnable::run : this;
    BackgroundTasks.onCompletion(
        source, (value, failure) -> delivery.execute(() -> copy.deliver(value, failure)));
    return copy;
  }

  /**
   * Called when the calling thread is about to block. If that thread is running a callback, another
   * thread takes over the queued callbacks.
   */
  synchronized void beforeWaiting() {
    if (isDispatcher()) {
      replaceDispatcher();
    }
  }

  private boolean isDispatcher() {
    return dispatcher != null && dispatcher.isCurrent();
  }

  private void replaceDispatcher() {
    dispatcher = null;
    if (!starting && !queue.isEmpty()) {
      starting = true;
      env.ioWhenPossible(this::dispatch);
    }
  }

  private void dispatch() {
    synchronized (this) {
      starting = false;
      dispatcher = CallbackThread.current();
    }
    for (Runnable callback = next(); callback != null; callback = next()) {
      try {
        callback.run();
      } catch (Throwable e) { // Languages such as Kotlin do not declare checked exceptions.
        onFailure.accept(e);
      }
      var _ = Thread.interrupted(); // The interrupt status would disturb the next callback.
    }
  }

  private synchronized @Nullable Runnable next() {
    if (!isDispatcher()) {
      return null;
    }
    if (queue.isEmpty()) {
      dispatcher = null;
    }
    startedCount++;
    blockedChecks = 0;
    return queue.poll();
  }

  private void scheduleStallCheck() {
    if (!stallCheckScheduled && !queue.isEmpty()) {
      stallCheckScheduled = true;
      long seen = startedCount;
      var _ = env.after(STALL_CHECK_INTERVAL, () -> checkProgress(seen));
    }
  }

  private void checkProgress(long seen) {
    CallbackThread stalled;
    synchronized (this) {
      stalled = startedCount == seen ? dispatcher : null;
    }
    // If this check held the monitor, it would itself block a callback that submits another one.
    boolean blocked = stalled != null && stalled.isBlocked();
    synchronized (this) {
      stallCheckScheduled = false;
      if (blocked && startedCount == seen && ++blockedChecks >= MAX_BLOCKED_CHECKS) {
        replaceDispatcher();
      }
      scheduleStallCheck();
    }
  }
}
