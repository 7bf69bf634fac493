package io.mirrorctl.core.env;

import java.lang.System.Logger.Level;
import java.util.concurrent.CompletionStage;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/**
 * Helpers for background work, which has no caller that waits for its result. A failure of such
 * work is never lost:
 *
 * <ul>
 *   <li><b>Logged.</b> An exception from a task on {@link Env#io} or {@link Env#timer}, or from a
 *       callback that was registered through this class, is logged as an error.
 *   <li><b>Retried.</b> A periodic task runs again after its failure has been logged. A task that
 *       expects failures catches them, and retries with a {@link Backoff}.
 *   <li><b>Fatal.</b> An exception from a task on a {@link Loop} goes to the loop's owner, which
 *       halts if its state can no longer be trusted.
 * </ul>
 *
 * <p>Use this class instead of discarding the future that {@code thenAccept} or {@code
 * whenComplete} returns, because that future is the only place where the JDK records an exception
 * from the callback.
 */
public final class BackgroundTasks {
  private static final System.Logger LOG = System.getLogger(BackgroundTasks.class.getName());

  private BackgroundTasks() {}

  /** Runs a callback when the stage succeeds. A failure of the stage is left to its owner. */
  public static <T> void onSuccess(CompletionStage<T> stage, Consumer<? super T> callback) {
    var _ = stage.thenAccept(result -> runLogged(() -> callback.accept(result)));
  }

  /**
   * Runs a callback when the stage completes. The callback receives either the result or the
   * failure, and null for the other argument.
   */
  public static <T> void onCompletion(
      CompletionStage<T> stage, BiConsumer<? super T, ? super Throwable> callback) {
    var _ =
        stage.whenComplete((result, failure) -> runLogged(() -> callback.accept(result, failure)));
  }

  /** Runs a task on the calling thread, and logs what it throws. */
  public static void runLogged(Runnable task) {
    try {
      task.run();
    } catch (RuntimeException | Error e) {
      report(Thread.currentThread(), e);
    }
  }

  static void report(Thread thread, Throwable failure) {
    LOG.log(Level.ERROR, "a background task failed on thread " + thread.getName(), failure);
  }
}
