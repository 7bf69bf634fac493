package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockOutcome;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;

/** Waits for the cluster with timeouts that use {@link Env}, so that they can be simulated. */
public final class TimedLockWait {
  private TimedLockWait() {}

  /** Waits like {@link Future#get}. */
  static <T> T within(CompletableFuture<T> future, Duration timeout, Env env)
      throws InterruptedException, ExecutionException, TimeoutException {
    var over = new CountDownLatch(1);
    BackgroundTasks.onCompletion(future, (_, _) -> over.countDown());
    Future<?> timer = env.after(timeout, over::countDown);
    try {
      over.await();
    } finally {
      timer.cancel(false);
    }
    if (!future.isDone()) {
      throw new TimeoutException();
    }
    return future.get();
  }

  /** Returns the outcome of a lock's request, which is cancelled when the timeout expires. */
  public static LockOutcome outcome(
      Lock lock, CompletableFuture<LockOutcome> request, Duration timeout, Env env)
      throws InterruptedException, ExecutionException {
    try {
      return within(request, timeout, env);
    } catch (TimeoutException e) {
      lock.cancel();
      return request.get();
    } catch (InterruptedException e) {
      lock.cancel();
      throw e;
    }
  }
}
