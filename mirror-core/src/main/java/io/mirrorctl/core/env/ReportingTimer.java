package io.mirrorctl.core.env;

import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadFactory;
import org.jspecify.annotations.Nullable;

/**
 * A single-threaded timer that passes the failures of its tasks to its thread's uncaught exception
 * handler, as an ordinary executor does. The JDK's timer only stores them in a future, which
 * callers that schedule background work never read.
 */
final class ReportingTimer extends ScheduledThreadPoolExecutor {
  ReportingTimer(ThreadFactory threads) {
    super(1, threads);
  }

  @Override
  protected void afterExecute(Runnable task, @Nullable Throwable thrown) {
    if (task instanceof Future<?> result && result.state() == Future.State.FAILED) {
      Thread self = Thread.currentThread();
      self.getUncaughtExceptionHandler().uncaughtException(self, result.exceptionNow());
    }
  }
}
