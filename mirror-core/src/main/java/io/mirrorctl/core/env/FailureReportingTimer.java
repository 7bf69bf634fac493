package io.mirrorctl.core.env;

import java.util.concurrent.Future;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * A single-threaded timer that reports task failures to the uncaught exception handler of its
 * thread, as an ordinary executor does. The JDK's timer would hide a failure. That timer only
 * stores the exception in a future, and nothing reads the future of a background task. Unlike the
 * JDK's timer, this timer keeps running a periodic task after the task has failed.
 */
final class FailureReportingTimer extends ScheduledThreadPoolExecutor {
  FailureReportingTimer(ThreadFactory threads) {
    super(1, threads);
  }

  @Override
  public ScheduledFuture<?> scheduleAtFixedRate(
      Runnable task, long initialDelay, long period, TimeUnit unit) {
    return super.scheduleAtFixedRate(
        () -> BackgroundTasks.runLogged(task), initialDelay, period, unit);
  }

  @Override
  public ScheduledFuture<?> scheduleWithFixedDelay(
      Runnable task, long initialDelay, long delay, TimeUnit unit) {
    return super.scheduleWithFixedDelay(
        () -> BackgroundTasks.runLogged(task), initialDelay, delay, unit);
  }

  @Override
  protected void afterExecute(Runnable task, @Nullable Throwable thrown) {
    if (task instanceof Future<?> result && result.state() == Future.State.FAILED) {
      Thread self = Thread.currentThread();
      self.getUncaughtExceptionHandler().uncaughtException(self, result.exceptionNow());
    }
  }
}
