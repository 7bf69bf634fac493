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
 * <p>Callbacks start in the order of submission and normally run one at a time. If a callback waits
 * for a future of the lock manager, or runs for longer than {@link #STALL_TIMEOUT}, the following
 * callbacks continue on another thread.
 */
public final class CallbackExecutor implements Executor {
  private static final Duration STALL_TIMEOUT = Duration.ofMillis(250);

  private final Env env;
  private final Consumer<Throwable> onFailure;
  private final Queue<Runnable> queue = new ArrayDeque<>();

  /** The only thread that is allowed to take the next callback from the queue. */
  private @Nullable Thread dispatcher;

  private boolean starting;
  private boolean stallCheckScheduled;
  private long startedCount;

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
    if (Thread.currentThread().equals(dispatcher)) {
      replaceDispatcher();
    }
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
      dispatcher = Thread.currentThread();
    }
    for (Runnable callback = next(); callback != null; callback = next()) {
      try {
        callback.run();
      } catch (RuntimeException | Error e) {
        onFailure.accept(e);
      }
    }
  }

  private synchronized @Nullable Runnable next() {
    if (!Thread.currentThread().equals(dispatcher)) {
      return null;
    }
    if (queue.isEmpty()) {
      dispatcher = null;
    }
    startedCount++;
    return queue.poll();
  }

  private void scheduleStallCheck() {
    if (!stallCheckScheduled && !queue.isEmpty()) {
      stallCheckScheduled = true;
      long seen = startedCount;
      var _ = env.after(STALL_TIMEOUT, () -> checkProgress(seen));
    }
  }

  private synchronized void checkProgress(long seen) {
    stallCheckScheduled = false;
    if (startedCount == seen) {
      replaceDispatcher();
    }
    scheduleStallCheck();
  }
}
