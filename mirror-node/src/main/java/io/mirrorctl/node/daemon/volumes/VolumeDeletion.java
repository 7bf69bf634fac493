package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.inventory.VolumeRecordStore;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * The command that deletes a volume.
 *
 * <p>Threading: any thread.
 */
record VolumeDeletion(
    Volumes volumes,
    VolumeRecordStore store,
    VolumeUseGuard guard,
    VolumeDeclarations declarations,
    PoolNames names) {
  /** How long the command waits for the files in available pools to be removed. */
  static final Duration REMOVAL_TIMEOUT = Duration.ofSeconds(20);

  VolumeChange.Deleted run(String name) throws IOException, InterruptedException {
    return run(find(name));
  }

  /** Deletes exactly this volume, even if another one has taken its name since. */
  VolumeChange.Deleted run(VolumeRecord volume) throws IOException, InterruptedException {
    String name = volume.name();
    volumes.snapshots().awaitIdle(volume.uuid());
    // The other nodes admit clients again when this incarnation ends, so a later one must not
    // continue the command.
    try (var _ = store.requireCurrentIncarnation();
        var _ = guard.hold(name, volume.uuid(), VolumeUsers.Purpose.DELETION)) {
      VolumeRecord _ = volumes.delete(name, volume.uuid());
    }
    List<VolumeFile> pending =
        WorkState.CONTINUES.ifFails(() -> {
          declarations.reload();
          return volumes.awaitRemoval(volume.uuid(), REMOVAL_TIMEOUT);
        });
    return new VolumeChange.Deleted(
        name, volume.uuid(), pending.stream().map(names::describe).toList());
  }

  String dryRun(String name) throws IOException, InterruptedException {
    VolumeRecord volume = find(name);
    guard.checkUnused(name, volume.uuid(), VolumeUsers.Purpose.DELETION, Optional.empty());
    boolean hasSnapshots =
        volumes.snapshots().list().stream()
            .map(SnapshotInfo::record)
            .anyMatch(
                one -> one.volume().equals(name) && one.state() == SnapshotRecord.State.READY);
    return "the volume %s of %s would be deleted with all its data%s"
        .formatted(
            name, ByteSize.format(volume.sizeBytes()), hasSnapshots ? " except its snapshots" : "");
  }

  /** Returns whether this node has an array of that name that is not a volume. */
  boolean isArrayOnDisks(String name) {
    return names.arrays().table().stream()
        .anyMatch(entry ->
            entry.name().equals(name)
                && declarations.declared(name).isEmpty()
                && entry.state().running().filter(RunningArray::isVolume).isEmpty());
  }

  private VolumeRecord find(String name) throws IOException {
    Optional<VolumeRecord> volume = volumes.find(name);
    if (volume.isPresent()) {
      return volume.get();
    }
    if (isArrayOnDisks(name)) {
      throw ArrayException.refused(
          "%1$s is an array on disks, and only a volume can be deleted; mirrorctl stop %1$s --forget gives up the array and leaves its data"
              .formatted(name));
    }
    throw ArrayException.failed(
        "there is no volume %s; mirrorctl status lists the volumes and unclaimed files"
            .formatted(name));
  }
}
