package io.mirrorctl.node.daemon.health;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import org.jspecify.annotations.Nullable;

/**
 * A cache that holds the latest result of a blocking query. The query runs in the background and
 * occupies at most one thread.
 *
 * <p>Threading: any thread.
 */
final class AsyncProbeResultCache<T> {
  private static final System.Logger LOG = System.getLogger(AsyncProbeResultCache.class.getName());
  private static final long OVERDUE_MILLIS = 30_000;

  private final String subject;
  private final Await.Task<T> query;
  private final Duration interval;
  private final Env env;
  private CompletableFuture<Void> running = CompletableFuture.completedFuture(null);
  private long startedMillis;
  private volatile long succeededMillis;
  private volatile @Nullable Exception failure;
  private volatile T result;

  AsyncProbeResultCache(
      String subject, T initial, Duration interval, Await.Task<T> query, Env env) {
    this.subject = subject;
    this.result = initial;
    this.interval = interval;
    this.query = query;
    this.env = env;
    this.succeededMillis = env.millis();
    this.startedMillis = succeededMillis - interval.toMillis();
  }

  T latest() {
    return result;
  }

  /**
   * Starts the query if it is due and is not already running. Returns a future that completes when
   * the latest run has finished.
   */
  @CanIgnoreReturnValue
  synchronized Future<?> refresh() {
    if (running.isDone() && env.millis() - startedMillis >= interval.toMillis()) {
      var done = new CompletableFuture<Void>();
      running = done;
      startedMillis = env.millis();
      env.ioWhenPossible(() -> run(done));
    }
    return running;
  }

  private void run(CompletableFuture<Void> done) {
    try {
      result = query.run();
      succeededMillis = env.millis();
      failure = null;
    } catch (IOException | RuntimeException e) {
      LOG.log(
          e instanceof RuntimeException && failure == null ? Level.ERROR : Level.DEBUG,
          "cannot check " + subject,
          e);
      failure = e;
    } finally {
      done.complete(null);
    }
  }

  /** Returns a health finding if the cached result is too old to be trusted. */
  Optional<HealthFinding> overdue() {
    Exception cause = failure;
    return env.millis() - succeededMillis < interval.toMillis() + OVERDUE_MILLIS
        ? Optional.empty()
        : Optional.of(
            new HealthFinding(
                ProblemCode.CHECK_FAILED,
                "",
                subject,
                "The check of %s %s"
                    .formatted(
                        subject,
                        cause == null ? "is blocked" : "has failed: " + cause.getMessage())));
  }
}
