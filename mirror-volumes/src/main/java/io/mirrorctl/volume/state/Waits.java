package io.mirrorctl.volume.state;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;

/** Waits that take their time from {@link Env}, so that a simulation can run them. */
public final class Waits {
  private Waits() {}

  /** Returns whether a future completes, normally or not, within the timeout. */
  public static boolean completes(CompletableFuture<?> future, Duration timeout, Env env)
      throws InterruptedIOException {
    var ended = new CountDownLatch(1);
    BackgroundTasks.onCompletion(future, (_, _) -> ended.countDown());
    Future<?> timer = env.after(timeout, ended::countDown);
    try {
      ended.await();
    } catch (InterruptedException _) {
      throw interrupted();
    } finally {
      timer.cancel(false);
    }
    return future.isDone();
  }

  public static void sleep(Duration time, Env env) throws InterruptedIOException {
    try {
      env.sleep(time);
    } catch (InterruptedException _) {
      throw interrupted();
    }
  }

  private static InterruptedIOException interrupted() {
    Thread.currentThread().interrupt();
    return new InterruptedIOException("interrupted while waiting for a pool or another node");
  }
}
