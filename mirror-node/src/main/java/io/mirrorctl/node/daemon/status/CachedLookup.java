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
 * A cache for the result of a slow lookup, intended for callers that must not wait long. Lookups
 * run on demand, one at a time. If a lookup takes too long, the caller gets the previous result.
 *
 * <p>Threading: thread-safe.
 */
final class CachedLookup<T> {
  private static final System.Logger LOG = System.getLogger(CachedLookup.class.getName());
  private static final long TIMEOUT_MILLIS = 500;

  private final Lookup<T> lookup;
  private final long freshMillis;
  private final Env env;

  @GuardedBy("this")
  private CompletableFuture<Void> pendingLookup = CompletableFuture.completedFuture(null);

  @GuardedBy("this")
  private long since;

  private volatile T last;

  /** The lookup that produces the result. */
  @FunctionalInterface
  interface Lookup<T> {
    T now() throws IOException;
  }

  /**
   * Creates the cache.
   *
   * @param first the result to return until a lookup has succeeded
   * @param freshMillis how long a result remains valid
   */
  CachedLookup(T first, Lookup<T> look, long freshMillis, Env env) {
    this.last = first;
    this.lookup = look;
    this.freshMillis = freshMillis;
    this.env = env;
    this.since = env.millis() - freshMillis;
  }

  /** Starts a lookup if one is due, and returns the last result without waiting. */
  T latest() {
    var _ = startIfDue();
    return last;
  }

  T get() {
    return fresh(TIMEOUT_MILLIS).orElseGet(() -> last);
  }

  /**
   * Returns an up-to-date result, starting a lookup if one is due. Returns empty if the lookup does
   * not complete within the given time.
   */
  Optional<T> fresh(long patienceMillis) {
    try {
      var _ = startIfDue().get(patienceMillis, TimeUnit.MILLISECONDS);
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

  private synchronized CompletableFuture<Void> startIfDue() {
    if (pendingLookup.isDone() && env.millis() - since >= freshMillis) {
      since = env.millis();
      pendingLookup = CompletableFuture.runAsync(this::refresh, env.io());
    }
    return pendingLookup;
  }

  private void refresh() {
    try {
      last = lookup.now();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "a status lookup failed: {0}", e.getMessage());
    }
  }
}
