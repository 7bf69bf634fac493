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
  private final long ttlMillis;
  private final Env env;

  @GuardedBy("this")
  private CompletableFuture<Void> pendingLookup = CompletableFuture.completedFuture(null);

  @GuardedBy("this")
  private long lastLookupMillis;

  private volatile T cached;

  /** The lookup that produces the result. */
  @FunctionalInterface
  interface Lookup<T> {
    T load() throws IOException;
  }

  /**
   * Creates the cache.
   *
   * @param initial the result to return until a lookup has succeeded
   * @param ttlMillis how long a result remains valid
   */
  CachedLookup(T initial, Lookup<T> loader, long ttlMillis, Env env) {
    this.cached = initial;
    this.lookup = loader;
    this.ttlMillis = ttlMillis;
    this.env = env;
    this.lastLookupMillis = env.millis() - ttlMillis;
  }

  /** Starts a lookup if one is due, and returns the last result without waiting. */
  T latest() {
    var _ = startIfDue();
    return cached;
  }

  T get() {
    return awaitFresh(TIMEOUT_MILLIS).orElseGet(() -> cached);
  }

  /**
   * Returns an up-to-date result, starting a lookup if one is due. Returns empty if the lookup does
   * not complete within the given time.
   */
  Optional<T> awaitFresh(long timeoutMillis) {
    try {
      var _ = startIfDue().get(timeoutMillis, TimeUnit.MILLISECONDS);
      return Optional.of(cached);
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
    if (pendingLookup.isDone() && env.millis() - lastLookupMillis >= ttlMillis) {
      lastLookupMillis = env.millis();
      pendingLookup = CompletableFuture.runAsync(this::refresh, env.io());
    }
    return pendingLookup;
  }

  private void refresh() {
    try {
      cached = lookup.load();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "a status lookup failed: {0}", e.getMessage());
    }
  }
}
