package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.inventory.DeletedFileStore;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import io.mirrorctl.node.daemon.pools.PoolView;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * The rule that a deleted volume does not start automatically after ZooKeeper has been restored to
 * an earlier state. Every node of a cluster remembers the files of a deleted volume until their
 * pools no longer have them, and shares them whenever it joins. An adopted file gets a new name, so
 * an entry never has to be revoked.
 *
 * <p>Threading: any thread.
 */
final class DeletedVolumeRule {
  private static final System.Logger LOG = System.getLogger(DeletedVolumeRule.class.getName());

  private final Optional<ClusterMembership> membership;
  private final DeletedFileStore store;
  private final PoolCatalog pools;
  private final Volumes volumes;
  private final Set<VolumeFile> deleted =
      new ConcurrentSkipListSet<>(
          Comparator.comparing(VolumeFile::name).thenComparing(VolumeFile::pool));

  /** The deleted files that the state directory lists. */
  private final Set<VolumeFile> saved = ConcurrentHashMap.newKeySet();

  private final ReentrantLock updating = new ReentrantLock();
  private volatile @Nullable ClusterNode sharedBy;

  DeletedVolumeRule(
      Optional<ClusterMembership> membership,
      DeletedFileStore store,
      PoolCatalog pools,
      Volumes volumes) {
    this.membership = membership;
    this.store = store;
    this.pools = pools;
    this.volumes = volumes;
  }

  /** Reads and shares this node's list, unless its current incarnation has done so. */
  void share() throws IOException {
    if (membership.isEmpty()) {
      return;
    }
    ClusterNode node = membership.get().node();
    if (node.equals(sharedBy)) {
      return;
    }
    try {
      List<VolumeFile> listed = store.readLocal();
      saved.addAll(listed);
      deleted.addAll(listed);
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot read the list of deleted files: {0}", e.toString());
    }
    for (VolumeFile file : deleted) {
      store.setShared(node, file, true);
    }
    sharedBy = node;
  }

  /** Remembers the files of deleted volumes, and forgets the removed ones. Call it periodically. */
  void update(Collection<VolumeRecord> records) throws IOException {
    if (membership.isEmpty()) {
      return;
    }
    // A record without a size stands for a single unclaimed file.
    List<VolumeFile> trash =
        records.stream()
            .filter(
                record -> record.state() == VolumeRecord.State.DELETED && record.sizeBytes() > 0)
            .flatMap(record -> record.trash().stream())
            .map(VolumeRecord.Trash::file)
            .filter(file -> !file.fileName().temporary())
            .toList();
    deleted.addAll(trash);
    if (!updating.tryLock()) {
      return;
    }
    try {
      for (VolumeFile file : List.copyOf(deleted)) {
        if (!trash.contains(file) && isListed(file).equals(Optional.of(false))) {
          store.setShared(membership.get().node(), file, false);
          store.setLocal(file, false);
          saved.remove(file);
          deleted.remove(file);
        } else if (!saved.contains(file)) {
          store.setLocal(file, true);
          saved.add(file);
        }
      }
    } finally {
      updating.unlock();
    }
  }

  /** Returns whether a file's pool has it, or empty if the pool cannot be listed. */
  private Optional<Boolean> isListed(VolumeFile file) {
    return pools
        .find(file.pool())
        .filter(pool -> !pool.duplicate())
        .flatMap(PoolView::status)
        .map(status -> status.file(file.fileName()).isPresent());
  }

  /** Refuses the automatic start of a volume that any node has reported as deleted. */
  void checkStart(String name, UUID array) throws IOException {
    if (membership.isEmpty()) {
      return;
    }
    share();
    deleted.addAll(store.readShared(membership.get().node()));
    if (deleted.stream().noneMatch(file -> file.fileName().array().equals(array))) {
      return;
    }
    Optional<VolumeRecord> record = volumes.find(name).filter(one -> one.uuid().equals(array));
    if (record.isEmpty()) {
      return;
    }
    if (record.get().memberFiles().stream().anyMatch(deleted::contains)) {
      throw ArrayException.refused(
              "%1$s was deleted, and a restore of ZooKeeper has brought its record back; to delete it again, run mirrorctl delete %1$s --force; to use its data, run mirrorctl stop %1$s --forget and then mirrorctl assemble %1$s --remember --uuid %2$s"
                  .formatted(name, array))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    // The record may be older than the deleted files, which the start would then adopt.
    var _ = pools.refresh();
    if (record.get().files().stream().noneMatch(this::isAvailable)) {
      throw ArrayException.refused(
          "no recorded file of %1$s is available, and its other files belong to a deletion; restore its pools, or run mirrorctl stop %1$s --forget and decide about the files that mirrorctl status then lists as unclaimed"
              .formatted(name));
    }
  }

  private boolean isAvailable(VolumeRecord.Copy copy) {
    return isListed(copy.file()).orElse(false)
        || copy.formerName()
            .flatMap(former -> isListed(new VolumeFile(copy.file().pool(), former)))
            .orElse(false);
  }
}
