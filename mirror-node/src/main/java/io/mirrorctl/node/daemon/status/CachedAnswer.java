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
 * The cached result of a slow lookup, for callers that must not wait for it. Lookups run on demand,
 * one at a time. If a lookup takes too long, the caller gets the previous result.
 *
 * <p>Threading: thread-safe.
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

  /** The lookup that produces the result. */
  @FunctionalInterface
  interface Look<T> {
    T now() throws IOException;
  }

  /**
   * Creates the cache.
   *
   * @param first the result to return until a lookup has succeeded
   * @param freshMillis how long a result remains valid
   */
  CachedAnswer(T first, Look<T> look, long freshMillis, Env env) {
    this.last = first;
    this.look = look;
    this.freshMillis = freshMillis;
    this.env = env;
    this.since = env.millis() - freshMillis;
  }

  /** Starts a lookup if one is due, and returns the last result without waiting. */
  T latest() {
    var _ = begun();
    return last;
  }

  T get() {
    return fresh(PATIENCE_MILLIS).orElseGet(() -> last);
  }

  /**
   * Waits up to the given time for a lookup, if one is due. Returns empty if it has not completed
   * by then.
   */
  Optional<T> fresh(long patienceMillis) {
    try {
      var _ = begun().get(patienceMillis, TimeUnit.MILLISECONDS);
      return Optional.of(last);
    } catch (TimeoutException e) {
      LOG.log(Level.DEBUG, "the status lookup timed out; using the previous result");
    } catch (ExecutionException e) {
      LOG.log(Level.ERROR, "a status lookup failed because of a bug", e.getCause());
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
      LOG.log(Level.DEBUG, "a status lookup failed: {0}", e.getMessage());
    }
  }
}
