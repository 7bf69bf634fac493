package io.mirrorctl.core.env;

import java.time.Duration;
import java.util.concurrent.Executor;

/**
 * A single-threaded event loop that runs its tasks one at a time in submission order. State needs
 * no lock if only the loop's tasks access it.
 *
 * <p>Tasks must not block. An exception from a task indicates a bug in the component that owns the
 * loop. The loop passes a task's exception to the handler that was given when the loop was created.
 * After {@link #close}, new tasks are silently dropped.
 */
public interface Loop extends Executor, AutoCloseable {

  /** A handle for a scheduled task that has not started yet. */
  interface Timer {
    /** Prevents the task from starting, unless it has already started. */
    void cancel();
  }

  /** A factory for loops. */
  @FunctionalInterface
  interface Starter {
    /** Starts a loop; see {@link Loop#start}. */
    Loop start(String name, Thread.UncaughtExceptionHandler exceptionHandler);
  }

  /** Runs a task on this loop after at least the given delay. */
  Timer after(Duration delay, Runnable task);

  /** Returns whether the caller is running on this loop. */
  boolean isCurrent();

  /**
   * Runs a task immediately if the caller is on this loop, and otherwise submits it to the loop.
   */
  default void hop(Runnable task) {
    if (isCurrent()) {
      task.run();
    } else {
      execute(task);
    }
  }

  @Override
  void close();

  /**
   * Starts a loop with its own thread.
   *
   * @param exceptionHandler called with any exception that a task throws; the loop keeps running
   */
  static Loop start(String name, Thread.UncaughtExceptionHandler exceptionHandler) {
    return new ThreadEventLoop(name, exceptionHandler);
  }
}
