package io.mirrorctl.core.env;

import com.google.common.util.concurrent.Uninterruptibles;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Utility methods that wait for a future. These methods must not be called on the {@link Loop} that
 * completes the future.
 *
 * <p>The parameter {@code what} describes the operation, for example "joining lockspace a". If the
 * future fails, the methods throw an {@link IOException} that wraps the failure. The exception's
 * message begins with {@code what}.
 *
 * <p>Timeouts use the system clock, unless the thread was started with {@link #runWith}.
 */
public final class Await {

  /** The timeout that {@link #response(Future, String)} uses. */
  public static final Duration DEFAULT_TIMEOUT = Duration.ofSeconds(60);

  private static final ScopedValue<TimedWait> TIMED_WAIT = ScopedValue.newInstance();
  private static final TimedWait SYSTEM_WAIT =
      (future, timeout) -> future.get(timeout.toMillis(), TimeUnit.MILLISECONDS);

  private Await() {}

  /** Blocks until a future is done, and measures the timeout with a certain clock. */
  @FunctionalInterface
  public interface TimedWait {
    void await(Future<?> future, Duration timeout)
        throws InterruptedException, ExecutionException, TimeoutException;
  }

  /** Runs a task whose timeouts follow another clock, such as that of a simulated node. */
  public static void runWith(TimedWait clock, Runnable task) {
    ScopedValue.where(TIMED_WAIT, clock).run(task);
  }

  /** Works like {@link CompletableFuture#completeOnTimeout}, with the timer of an environment. */
  public static <T> CompletableFuture<T> completeOnTimeout(
      CompletableFuture<T> future, T value, Duration timeout, Env env) {
    if (!future.isDone()) {
      Future<?> timer = env.after(timeout, () -> future.complete(value));
      BackgroundTasks.onCompletion(future, (_, _) -> timer.cancel(false));
    }
    return future;
  }

  /** Waits until a future is done or a time has passed. The interrupt status is preserved. */
  public static void atMost(CompletableFuture<?> future, Duration time, Env env) {
    var elapsed = completeOnTimeout(new CompletableFuture<Boolean>(), true, time, env);
    CompletableFuture.anyOf(future, elapsed).handle((_, _) -> elapsed.complete(true)).join();
  }

  /** A task that may block. */
  @FunctionalInterface
  public interface Task<T> {
    T run() throws IOException;
  }

  /** Starts a task on another thread. An exception from the task fails the future. */
  public static <T> CompletableFuture<T> start(Executor executor, Task<T> work) {
    return CompletableFuture.supplyAsync(
        () -> {
          try {
            return work.run();
          } catch (IOException e) {
            throw new CompletionException(e);
          }
        },
        executor);
  }

  /**
   * Returns the result of a {@linkplain #start started} task, or rethrows its original {@link
   * IOException}. Waits without a timeout, and preserves the interrupt status.
   */
  public static <T> T join(CompletableFuture<T> future) throws IOException {
    try {
      return future.join();
    } catch (CompletionException e) {
      switch (e.getCause()) {
        case IOException cause -> throw cause;
        case UncheckedIOException cause -> throw cause.getCause();
        case null, default -> throw e;
      }
    }
  }

  /**
   * Returns a future's result, waiting without a timeout. Use this method only for a future that is
   * guaranteed to complete no later than when this node leaves the cluster. The thread's interrupt
   * status is preserved.
   */
  public static <T> T uninterruptibly(Future<T> future, String what) throws IOException {
    try {
      return Uninterruptibles.getUninterruptibly(future);
    } catch (ExecutionException e) {
      throw wrapFailure(what, e);
    }
  }

  /** Waits like {@link #uninterruptibly}, but stops waiting if the thread is interrupted. */
  public static <T> T interruptibly(Future<T> future, String what)
      throws IOException, InterruptedException {
    try {
      return future.get();
    } catch (ExecutionException e) {
      throw wrapFailure(what, e);
    }
  }

  /**
   * Runs a task again whenever an interrupt ends it with an {@link InterruptedIOException}. This
   * suits cleanup that is safe to repeat. The thread's interrupt status is preserved.
   */
  public static <T> T despiteInterrupts(Task<T> task) throws IOException {
    boolean interrupted = Thread.interrupted();
    try {
      while (true) {
        try {
          return task.run();
        } catch (InterruptedIOException e) {
          if (!Thread.interrupted()) {
            throw e;
          }
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * Returns a future's result if it arrives within the timeout.
   *
   * @throws InterruptedIOException if the thread is interrupted; its interrupt status stays set
   */
  public static <T> T within(Future<T> future, Duration timeout, String what)
      throws IOException, TimeoutException {
    try {
      TIMED_WAIT.orElse(SYSTEM_WAIT).await(future, timeout);
      return future.get();
    } catch (ExecutionException e) {
      throw wrapFailure(what, e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted: " + what).initCause(e);
    }
  }

  /**
   * Waits like {@link #within} for the cluster's response to a command, and reports a timeout as an
   * {@link IOException}.
   */
  public static <T> T response(Future<T> future, Duration timeout, String what) throws IOException {
    try {
      return within(future, timeout, what);
    } catch (TimeoutException e) {
      throw new IOException(
          "%s: no answer within %d s; the operation may still complete, see mirrorctl nodes"
              .formatted(what, timeout.toSeconds()),
          e);
    }
  }

  /**
   * Waits like {@link #response(Future, Duration, String)}, with {@link #DEFAULT_TIMEOUT} as the
   * timeout.
   */
  public static <T> T response(Future<T> future, String what) throws IOException {
    return response(future, DEFAULT_TIMEOUT, what);
  }

  /** Returns whether the future completes within the timeout, either normally or exceptionally. */
  public static boolean completesWithin(Future<?> future, Duration timeout)
      throws InterruptedException {
    try {
      TIMED_WAIT.orElse(SYSTEM_WAIT).await(future, timeout);
      return true;
    } catch (ExecutionException _) {
      return true;
    } catch (TimeoutException _) {
      return false;
    }
  }

  private static IOException wrapFailure(String what, ExecutionException e) {
    return new IOException(what + ": " + e.getCause().getMessage(), e.getCause());
  }
}
