package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.copy.SnapshotCopy;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.SnapshotInfo;
import java.io.IOException;
import java.util.Optional;
import java.util.UUID;

/** Connects the reader of a snapshot's copy to the pool that stores it. */
public record PooledCopy(
    SnapshotId id, SnapshotInfo.Copy copy, PoolInventory pools, SnapshotDamage damage)
    implements SnapshotCopy.Origin {

  /** Returns the copy for one reader, which opens it. */
  public SnapshotCopy forReader() {
    return new SnapshotCopy(
        "%s in %s".formatted(copy.path().orElse(copy.file()), copy.label()),
        () -> images().openImage(id),
        () -> images().openManifest(id),
        Optional.of(this));
  }

  private PoolImages images() throws PoolException {
    return pools.usable(pool()).pool().images();
  }

  @Override
  public UUID pool() {
    return copy.pool();
  }

  @Override
  public ImageChanges changesSince(SnapshotId base, long offset) throws IOException {
    return pools.limited(copy.label(), () -> images().changes(base, id, offset));
  }

  @Override
  public void onDamage() {
    if (!copy.damaged()) {
      damage.report(id.uuid(), pool());
    }
  }
}
