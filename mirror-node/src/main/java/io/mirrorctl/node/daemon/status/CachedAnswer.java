package io.mirrorctl.node.daemon.status;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * An answer that may take long, for callers that must not wait for it. It is looked up on demand,
 * one lookup at a time; a caller gets the last answer if the next one takes too long.
 *
 * <p>Threading: any thread.
 */
final class CachedAnswer<T> {
  private static final System.Logger LOG = System.getLogger(CachedAnswer.class.getName());
  private static final long PATIENCE_MILLIS = 500;

  private final Look<T> look;
  private final long freshMillis;
  private final Env env;

  @GuardedBy("this")
  private CompletableFuture<Void> looking = CompletableFuture.completedFuture(null);

  @GuardedBy("this")
  private long since;

  private volatile T last;

  /** Finds the answer out. */
  @FunctionalInterface
  interface Look<T> {
    T now() throws IOException;
  }

  /**
   * @param first the answer until there is one
   * @param freshMillis for so long an answer is good enough
   */
  CachedAnswer(T first, Look<T> look, long freshMillis, Env env) {
    this.last = first;
    this.look = look;
    this.freshMillis = freshMillis;
    this.env = env;
    this.since = env.millis() - freshMillis;
  }

  /** Starts a lookup if one is due, and returns the last answer without waiting. */
  T latest() {
    var _ = begun();
    return last;
  }

  T get() {
    return fresh(PATIENCE_MILLIS).orElseGet(() -> last);
  }

  /** Waits so long for a look that is due; empty if it has not ended by then. */
  Optional<T> fresh(long patienceMillis) {
    try {
      var _ = begun().get(patienceMillis, TimeUnit.MILLISECONDS);
      return Optional.of(last);
    } catch (TimeoutException e) {
      LOG.log(Level.DEBUG, "the last answer has to do");
    } catch (ExecutionException e) {
      LOG.log(Level.ERROR, "looking failed by a bug", e.getCause());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return Optional.empty();
  }

  private synchronized CompletableFuture<Void> begun() {
    if (looking.isDone() && env.millis() - since >= freshMillis) {
      since = env.millis();
      looking = CompletableFuture.runAsync(this::lookAgain, env.io());
    }
    return looking;
  }

  private void lookAgain() {
    try {
      last = look.now();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "no new answer: {0}", e.getMessage());
    }
  }
}
