package io.mirrorctl.dlm.simulation;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.env.Loop;
import java.time.Duration;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;

/**
 * An event loop that runs on the simulated threads of a node, so that its tasks can wait for a
 * lock.
 */
final class SimulatedBlockingEventLoop implements Loop {
  private final Executor serialExecutor;
  private final ScheduledExecutorService timer;
  private final Thread.UncaughtExceptionHandler errorHandler;
  private Thread current;
  private boolean closed;

  SimulatedBlockingEventLoop(
      Executor threads,
      ScheduledExecutorService timer,
      Thread.UncaughtExceptionHandler errorHandler) {
    this.serialExecutor = MoreExecutors.newSequentialExecutor(threads);
    this.timer = timer;
    this.errorHandler = errorHandler;
  }

  @Override
  public void execute(Runnable task) {
    if (!closed) {
      serialExecutor.execute(() -> run(task));
    }
  }

  @SuppressWarnings("ThreadPriorityCheck") // The simulation schedules the threads.
  private void run(Runnable task) {
    Thread.yield(); // Allow other threads to run first.
    current = Thread.currentThread();
    try {
      task.run();
    } catch (RuntimeException | Error e) {
      errorHandler.uncaughtException(current, e);
    } finally {
      current = null;
    }
  }

  @Override
  public Timer after(Duration delay, Runnable task) {
    Future<?> started = timer.schedule(() -> execute(task), delay.toNanos(), TimeUnit.NANOSECONDS);
    return () -> started.cancel(false);
  }

  @Override
  public boolean isCurrent() {
    return Thread.currentThread().equals(current);
  }

  @Override
  public void close() {
    closed = true;
  }
}
