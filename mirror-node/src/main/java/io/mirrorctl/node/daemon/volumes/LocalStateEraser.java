package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.arrays.AutomaticReAddStarter;
import io.mirrorctl.node.daemon.arrays.OverwrittenCopyFileStore;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.inventory.RememberedSyncLimits;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import io.mirrorctl.node.daemon.pools.PoolView;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.State;
import java.io.IOException;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * Removes what this node has stored about volumes that have been deleted. The record of a deleted
 * volume may be gone before this node has seen it. A volume without a record therefore counts as
 * deleted once all pools show that none of its files is left. A deleted record alone is no proof
 * either, because it may stand for one unclaimed file, or for a create in a restored store.
 *
 * <p>Threading: one thread at a time.
 */
final class LocalStateEraser {
  private final NodeConfig config;
  private final RunningArrayRegistry arrays;
  private final AutomaticReAddStarter reAdd;
  private final PoolCatalog pools;

  /** The volumes of which this node may have state. */
  private final Set<UUID> known = new HashSet<>();

  /** The known volumes whose last record was a deleted one. */
  private final Set<UUID> deleted = new HashSet<>();

  LocalStateEraser(
      NodeConfig config,
      RunningArrayRegistry arrays,
      AutomaticReAddStarter reAdd,
      PoolCatalog pools) {
    this.config = config;
    this.arrays = arrays;
    this.reAdd = reAdd;
    this.pools = pools;
  }

  /** Notes a volume that has run on this node. */
  synchronized void track(UUID volume) {
    known.add(volume);
  }

  /** Erases the state of the deleted volumes that this node no longer uses. */
  void run(Map<UUID, VolumeRecord> records) throws IOException {
    for (UUID volume : tracked()) {
      VolumeRecord record = records.get(volume);
      if (record != null && record.state() != State.DELETED) {
        deleted.remove(volume);
        continue;
      }
      if (record != null) {
        deleted.add(volume);
      }
      if (hasNoFiles(volume) && !arrays.uses(volume)) {
        erase(volume);
      }
    }
  }

  private synchronized List<UUID> tracked() {
    return List.copyOf(known);
  }

  private boolean hasNoFiles(UUID volume) {
    List<PoolView> all = pools.pools();
    return pools.isLoaded()
        && !all.isEmpty()
        && all.stream()
            .allMatch(pool ->
                pool.status()
                    .map(status ->
                        status.files().stream()
                            .noneMatch(file -> file.name().array().equals(volume)))
                    .orElse(deleted.contains(volume)));
  }

  private void erase(UUID volume) throws IOException {
    Optional<Path> discarded = OverwrittenCopyFileStore.directory(config, volume);
    if (discarded.isPresent()) {
      OverwrittenCopyFileStore.delete(discarded.get());
    }
    RememberedSyncLimits.eraseLocal(config, volume);
    reAdd.erase(volume);
    arrays.erase(volume);
    deleted.remove(volume);
    synchronized (this) {
      known.remove(volume);
    }
  }
}
