package io.mirrorctl.core.env;

import java.lang.System.Logger.Level;
import java.util.concurrent.CompletionStage;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/**
 * Utility methods for background work, that is, work for which no caller is waiting. Every failure
 * of such work is reported, in one of the following ways.
 *
 * <ul>
 *   <li><b>Logged.</b> If a task on {@link Env#io} or {@link Env#timer} throws an exception, the
 *       exception is logged as an error. Exceptions from callbacks registered through this class
 *       are logged as errors too.
 *   <li><b>Retried.</b> A periodic task runs again after its failure has been logged. If a task
 *       expects failures, it catches them and retries with a {@link Backoff}.
 *   <li><b>Fatal.</b> If a task on a {@link Loop} throws an exception, the loop's owner receives
 *       the exception. The owner halts if it can no longer trust its own state.
 * </ul>
 *
 * <p>Use this class instead of calling {@code thenAccept} or {@code whenComplete} and discarding
 * the returned future. Discarding the future would lose the callback's exception, because the JDK
 * records the exception nowhere else.
 */
public final class BackgroundTasks {
  private static final System.Logger LOG = System.getLogger(BackgroundTasks.class.getName());

  private BackgroundTasks() {}

  /**
   * Runs a callback when the stage succeeds. If the stage fails, the callback does not run, and the
   * code that owns the stage must handle the failure.
   */
  public static <T> void onSuccess(CompletionStage<T> stage, Consumer<? super T> callback) {
    var _ = stage.thenAccept(result -> runLogged(() -> callback.accept(result)));
  }

  /**
   * Runs a callback when the stage completes. The callback's two arguments are the result and the
   * failure. The failure is null if the stage succeeded, and the result is null if the stage
   * failed.
   */
  public static <T> void onCompletion(
      CompletionStage<T> stage, BiConsumer<? super T, ? super Throwable> callback) {
    var _ =
        stage.whenComplete((result, failure) -> runLogged(() -> callback.accept(result, failure)));
  }

  /** Runs a task on the calling thread, and logs any exception that the task throws. */
  public static void runLogged(Runnable task) {
    try {
      task.run();
    } catch (RuntimeException | Error e) {
      logFailure(Thread.currentThread(), e);
    }
  }

  static void logFailure(Thread thread, Throwable failure) {
    LOG.log(Level.ERROR, "a background task failed on thread " + thread.getName(), failure);
  }
}
