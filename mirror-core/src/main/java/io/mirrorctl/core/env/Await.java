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
 * Waits for a future. Not for the {@link Loop} that completes it.
 *
 * <p>Where there is a parameter {@code what}, as in "joining lockspace a", a future that fails ends
 * the wait with an {@link IOException} whose message begins so, and whose cause is the failure.
 *
 * <p>Time limits run on the machine's own clock, so code that simulations run must not use them.
 */
public final class Await {

  /** How long {@link #answer(Future, String)} waits. */
  public static final Duration PATIENCE = Duration.ofSeconds(60);

  private Await() {}

  /** Work that blocks. */
  @FunctionalInterface
  public interface Task<T> {
    T run() throws IOException;
  }

  /** Starts the work on another thread; what it throws fails the future. */
  public static <T> CompletableFuture<T> start(Executor threads, Task<T> work) {
    return CompletableFuture.supplyAsync(
        () -> {
          try {
            return work.run();
          } catch (IOException e) {
            throw new CompletionException(e);
          }
        },
        threads);
  }

  /**
   * The result of {@linkplain #start started} work, or the very {@link IOException} that it threw.
   * Without a time limit; an interrupt is kept for later.
   */
  public static <T> T joined(CompletableFuture<T> future) throws IOException {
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
   * The result, without a time limit: for futures that the end of this node's membership completes
   * at the latest. An interrupt is kept for later.
   */
  public static <T> T done(Future<T> future, String what) throws IOException {
    try {
      return Uninterruptibles.getUninterruptibly(future);
    } catch (ExecutionException e) {
      throw failed(what, e);
    }
  }

  /** As {@link #done}, giving up at an interrupt. */
  public static <T> T interruptibly(Future<T> future, String what)
      throws IOException, InterruptedException {
    try {
      return future.get();
    } catch (ExecutionException e) {
      throw failed(what, e);
    }
  }

  /**
   * The result, if it comes in time.
   *
   * @throws InterruptedIOException at an interrupt, which stays set
   */
  public static <T> T within(Future<T> future, Duration limit, String what)
      throws IOException, TimeoutException {
    try {
      return future.get(limit.toMillis(), TimeUnit.MILLISECONDS);
    } catch (ExecutionException e) {
      throw failed(what, e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted: " + what).initCause(e);
    }
  }

  /** As {@link #within}, for the cluster's answer to a command: lateness is a failure, too. */
  public static <T> T answer(Future<T> future, Duration limit, String what) throws IOException {
    try {
      return within(future, limit, what);
    } catch (TimeoutException e) {
      throw new IOException(
          "%s: no answer within %d s; the operation may still complete, see mirrorctl nodes"
              .formatted(what, limit.toSeconds()),
          e);
    }
  }

  /** The same with the usual {@link #PATIENCE}. */
  public static <T> T answer(Future<T> future, String what) throws IOException {
    return answer(future, PATIENCE, what);
  }

  /** Whether the future has ended in time, with a result or a failure. */
  public static boolean ends(Future<?> future, Duration limit) throws InterruptedException {
    try {
      var _ = future.get(limit.toMillis(), TimeUnit.MILLISECONDS);
      return true;
    } catch (ExecutionException _) {
      return true;
    } catch (TimeoutException _) {
      return false;
    }
  }

  private static IOException failed(String what, ExecutionException e) {
    return new IOException(what + ": " + e.getCause().getMessage(), e.getCause());
  }
}
