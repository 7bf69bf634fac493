package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.PoolInventory;
import java.io.IOException;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Records in the pools which copies of snapshots are damaged. A reader must not wait for that, and
 * the pool may be full or run an earlier release, so this node remembers each finding until the
 * {@link SnapshotReconciler} has stored it.
 *
 * <p>Threading: any thread. Only the methods that throw {@link IOException} block.
 */
public final class SnapshotDamage {
  private record Finding(UUID snapshot, UUID pool) {}

  private final PoolInventory pools;
  private final Set<Finding> unstored = ConcurrentHashMap.newKeySet();

  SnapshotDamage(PoolInventory pools) {
    this.pools = pools;
  }

  void report(UUID snapshot, UUID pool) {
    unstored.add(new Finding(snapshot, pool));
  }

  boolean isUnstored(UUID snapshot, UUID pool) {
    return unstored.contains(new Finding(snapshot, pool));
  }

  /** Drops the finding for a copy that has been replaced. */
  void forget(UUID snapshot, UUID pool) {
    unstored.remove(new Finding(snapshot, pool));
  }

  /** Stores a finding in its pool, unless that has been done. */
  public void store(SnapshotId id, UUID pool) throws IOException {
    if (isUnstored(id.uuid(), pool)) {
      pools.run(pool, holder -> holder.images().setDamaged(id, true));
      // The listing must show the mark first, or the problem would end for a moment.
      var _ = pools.refresh();
      unstored.remove(new Finding(id.uuid(), pool));
    }
  }

  /** Withdraws the finding for a copy that a complete check has found intact. */
  public void clear(SnapshotId id, UUID pool) throws IOException {
    unstored.remove(new Finding(id.uuid(), pool));
    try {
      pools.run(pool, holder -> holder.images().setDamaged(id, false));
    } catch (PoolException e) {
      // A server of an earlier release has no marks.
      if (e.reason() != PoolException.Reason.INVALID) {
        throw e;
      }
    }
  }
}
