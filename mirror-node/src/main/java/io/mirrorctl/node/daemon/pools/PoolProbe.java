package io.mirrorctl.node.daemon.pools;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.client.RemotePool;
import io.mirrorctl.node.daemon.PoolConfig;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The background queries of one pool, and the result of the last one. A pool that hangs occupies
 * one thread.
 *
 * <p>Threading: any thread. Only {@link #status} blocks.
 */
final class PoolProbe {
  private static final System.Logger LOG = System.getLogger(PoolProbe.class.getName());

  /** The time after which a query that has not ended makes the pool count as unavailable. */
  private static final Duration OVERDUE = Duration.ofSeconds(20);

  /** The result of a query, which has at most one of the two parts. */
  record Result(Optional<PoolStatus> status, Optional<PoolException> failure) {
    static Result failed(PoolException failure) {
      return new Result(Optional.empty(), Optional.of(failure));
    }

    /** Returns the part of the result whose changes are reported to listeners. */
    private Object summary() {
      return status.map(found ->
          List.of(
              found.files().stream().map(file -> file.name() + " " + file.sizeBytes()).toList(),
              found.images()));
    }
  }

  /**
   * What the probes of a node share.
   *
   * @param identity supplies the node's current incarnation
   * @param onChange runs after a pool's availability or files have changed
   */
  record Context(
      PoolConnector connector,
      Supplier<Optional<NodeIdentity>> identity,
      Runnable onChange,
      Env env) {}

  private final PoolConfig config;
  private final Optional<String> claimFor;
  private final Context context;
  private final RemotePool.Poller poller = new RemotePool.Poller();
  private volatile Result result = new Result(Optional.empty(), Optional.empty());

  @GuardedBy("this")
  private boolean running;

  @GuardedBy("this")
  private long startedMillis;

  /** The callers that wait for a query which has not started yet. */
  @GuardedBy("this")
  private @Nullable CompletableFuture<Void> next;

  @GuardedBy("this")
  private boolean closed;

  /**
   * Creates a probe without querying the pool.
   *
   * @param claimFor the name of the cluster, if the pool is served and belongs to this node's host
   */
  PoolProbe(PoolConfig config, Optional<String> claimFor, Context context) {
    this.config = config;
    this.claimFor = claimFor;
    this.context = context;
  }

  /** Returns the pool as the given incarnation uses it. */
  Pool pool(Optional<NodeIdentity> node) {
    return context.connector().pool(config, node);
  }

  /** Queries a result of {@link #pool} now, over this probe's connection if the pool is served. */
  PoolStatus status(Pool pool) throws PoolException {
    return pool instanceof RemotePool served ? poller.status(served) : pool.status();
  }

  synchronized Result result() {
    return running && context.env().millis() - startedMillis > OVERDUE.toMillis()
        ? Result.failed(
            new PoolException(
                Reason.UNAVAILABLE,
                "pool %s does not respond; check its disk".formatted(config.location()),
                new DeviceException(IoFailure.TIMEOUT, "a query is overdue")))
        : result;
  }

  /** Returns whether the last query has timed out, so that the next one is unlikely to be quick. */
  boolean isSilent() {
    return result()
        .failure()
        .filter(failure ->
            failure.getCause() instanceof DeviceException cause
                && cause.failure() == IoFailure.TIMEOUT)
        .isPresent();
  }

  /** Returns a future that completes when a query that starts after this call has ended. */
  synchronized CompletableFuture<Void> refresh() {
    if (closed) {
      return CompletableFuture.completedFuture(null);
    }
    CompletableFuture<Void> waiting = next == null ? new CompletableFuture<>() : next;
    next = waiting;
    if (!running) {
      running = true;
      startedMillis = context.env().millis();
      context.env().ioWhenPossible(this::run);
    }
    return waiting;
  }

  /** Starts a query unless one is running. */
  synchronized void poll() {
    if (!running) {
      var _ = refresh();
    }
  }

  private void run() {
    for (CompletableFuture<Void> waiting = take(); waiting != null; waiting = take()) {
      try {
        Result before = result;
        result = query();
        if (!result.summary().equals(before.summary())) {
          context.onChange().run();
        }
      } catch (RuntimeException | OutOfMemoryError e) {
        LOG.log(Level.ERROR, "cannot query pool " + config.location(), e);
      } finally {
        waiting.complete(null);
      }
    }
  }

  private synchronized @Nullable CompletableFuture<Void> take() {
    CompletableFuture<Void> waiting = next;
    next = null;
    running = waiting != null;
    startedMillis = context.env().millis();

    return waiting;
  }

  private Result query() {
    Pool pool = pool(context.identity().get());
    try {
      return new Result(
          Optional.of(pool instanceof RemotePool served ? claimedStatus(served) : pool.status()),
          Optional.empty());
    } catch (PoolException e) {
      return Result.failed(e);
    }
  }

  private PoolStatus claimedStatus(RemotePool pool) throws PoolException {
    try {
      return poller.status(pool);
    } catch (PoolException e) {
      if (e.reason() != Reason.NOT_OWNER || claimFor.isEmpty()) {
        throw e;
      }
      pool.claim(claimFor.get());
      return poller.status(pool);
    }
  }

  synchronized void close() {
    closed = true;
    poller.close();
  }
}
