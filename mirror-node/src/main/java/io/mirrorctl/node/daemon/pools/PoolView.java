package io.mirrorctl.node.daemon.pools;

import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolStatus;
import java.util.Optional;
import java.util.UUID;

/**
 * A pool as this node last saw it. Until the first query has ended, there is neither a status nor a
 * failure.
 *
 * @param node the name of the node on the pool's host
 * @param name the name of the pool on that host
 * @param location the pool's directory, or the URL of its server
 * @param pool the pool, which acts for the incarnation that this node had when the view was taken
 * @param status the result of the last query, if it succeeded
 * @param failure the reason why the last query failed or is overdue
 * @param duplicate whether this pool and another one both show the same UUID
 */
public record PoolView(
    String node,
    String name,
    String location,
    Pool pool,
    Optional<PoolStatus> status,
    Optional<PoolException> failure,
    boolean duplicate) {

  public UUID uuid() {
    return pool.uuid();
  }

  /** Returns the name by which operators refer to the pool, such as {@code h1:sdb}. */
  public String label() {
    return node + ":" + name;
  }

  public boolean isAvailable() {
    return status.isPresent();
  }
}
