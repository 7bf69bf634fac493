package io.mirrorctl.node.daemon.health;

import com.google.common.base.Strings;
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
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A cache that holds the latest result of a blocking query. The query runs in the background and
 * occupies at most one thread. It runs only on request, and at most once per interval. If it fails
 * or hangs, the cache keeps the previous result.
 *
 * <p>Threading: any thread.
 */
public final class AsyncProbeResultCache<T> {
  private static final System.Logger LOG = System.getLogger(AsyncProbeResultCache.class.getName());
  private static final long OVERDUE_MILLIS = 30_000;
  private static final Duration BRIEF_WAIT = Duration.ofMillis(500);

  private final String subject;
  private final Await.Task<T> query;
  private final Duration interval;
  private final Env env;

  /** The latest run, which completes with whether the query succeeded. */
  private CompletableFuture<Boolean> running = CompletableFuture.completedFuture(false);

  private long startedMillis;
  private volatile long succeededMillis;
  private volatile @Nullable Exception failure;
  private volatile T result;

  /**
   * Creates the cache without running the query.
   *
   * @param subject what the query examines, such as "the cluster membership"
   * @param initial the result until the query has succeeded
   * @param interval the minimum time between the starts of two runs
   */
  public AsyncProbeResultCache(
      String subject, T initial, Duration interval, Await.Task<T> query, Env env) {
    this.subject = subject;
    this.result = initial;
    this.interval = interval;
    this.query = query;
    this.env = env;
    this.succeededMillis = env.millis();
    this.startedMillis = succeededMillis - interval.toMillis();
  }

  /** Returns the latest result without starting the query or waiting for it. */
  public T latest() {
    return result;
  }

  /** Waits briefly for an up-to-date result, and otherwise returns the previous one. */
  public T freshOrLatest() {
    return awaitFresh(BRIEF_WAIT).orElseGet(this::latest);
  }

  /**
   * Returns an up-to-date result, starting the query if it is due. Returns empty if the query fails
   * or does not finish in time, or if the thread is interrupted.
   */
  public Optional<T> awaitFresh(Duration timeout) {
    try {
      return Await.within(refresh(), timeout, subject) ? Optional.of(result) : Optional.empty();
    } catch (IOException | TimeoutException _) {
      return Optional.empty();
    }
  }

  /**
   * Starts the query if it is due and is not already running. Returns a future that completes when
   * the latest run has finished, with whether the query succeeded.
   */
  @CanIgnoreReturnValue
  public synchronized Future<Boolean> refresh() {
    if (running.isDone() && env.millis() - startedMillis >= interval.toMillis()) {
      var done = new CompletableFuture<Boolean>();
      running = done;
      startedMillis = env.millis();
      env.ioWhenPossible(() -> run(done));
    }
    return running;
  }

  private void run(CompletableFuture<Boolean> done) {
    try {
      result = query.run();
      succeededMillis = env.millis();
      failure = null;
      done.complete(true);
    } catch (IOException | RuntimeException e) {
      LOG.log(
          e instanceof RuntimeException && failure == null ? Level.ERROR : Level.DEBUG,
          "cannot check " + subject,
          e);
      failure = e;
    } finally {
      done.complete(false);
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
                        .formatted(subject, cause == null ? "is blocked" : "has failed"))
                .cause(cause == null ? "" : Strings.nullToEmpty(cause.getMessage())));
  }
}
