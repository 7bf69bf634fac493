package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Loop;
import java.time.Duration;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/**
 * An event loop wrapper that stops this node's cluster membership on an unexpected exception. If a
 * task or continuation throws, the wrapper ends the membership and passes the exception to the
 * underlying loop's exception handler. Without this wrapper, a future would swallow the exception.
 */
final class FailStopEventLoop implements Executor {
  private final Loop loop;
  private final Consumer<Throwable> onFailure;

  FailStopEventLoop(Loop loop, Consumer<Throwable> onFailure) {
    this.loop = loop;
    this.onFailure = onFailure;
  }

  /** Runs the task through {@link Loop#hop}, and ends the membership if the task throws. */
  void hop(Runnable task) {
    loop.hop(() -> run(task));
  }

  @Override
  public void execute(Runnable task) {
    loop.execute(() -> run(task));
  }

  Loop.Timer after(Duration delay, Runnable task) {
    return loop.after(delay, () -> run(task));
  }

  /**
   * Runs {@code next} as soon as {@code stage} completes, on the thread that completes it. Use this
   * method only if {@code stage} completes on this event loop.
   */
  <T> void whenComplete(CompletionStage<T> stage, BiConsumer<T, Throwable> next) {
    BackgroundTasks.onCompletion(
        stage, (result, failure) -> run(() -> next.accept(result, failure)));
  }

  /**
   * Runs {@code next} when {@code stage} completes. {@code stage} must not complete exceptionally;
   * such a failure is treated as a bug.
   */
  <T> void whenComplete(CompletionStage<T> stage, Consumer<T> next) {
    whenComplete(
        stage,
        (result, failure) -> {
          if (failure == null) {
            next.accept(result);
          } else {
            fail(failure);
          }
        });
  }

  /**
   * Schedules {@code next} as a task on this loop when {@code stage} completes. Use this method for
   * a {@code CompletionStage} that might complete on another thread.
   */
  <T> void whenCompleteOnLoop(CompletionStage<T> stage, BiConsumer<T, Throwable> next) {
    BackgroundTasks.onCompletion(
        stage, (result, failure) -> execute(() -> next.accept(result, failure)));
  }

  private void run(Runnable task) {
    try {
      task.run();
    } catch (RuntimeException | Error e) {
      fail(e);
    }
  }

  private void fail(Throwable thrown) {
    onFailure.accept(thrown);
    loop.execute(() -> {
      if (thrown instanceof Error error) {
        throw error;
      }
      throw new IllegalStateException(thrown);
    });
  }
}
