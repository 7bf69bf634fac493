package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.SnapshotHold.Obstacle;
import io.mirrorctl.core.format.DamageRecord;
import io.mirrorctl.core.format.NameSyntax;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.util.Collection;
import java.util.List;
import java.util.Optional;

/** The conditions under which a snapshot can be taken, and their refusals. No method blocks. */
public final class SnapshotRules {
  private static final String ALTERNATIVE = "detach the volume and copy it with nbdcopy";

  private SnapshotRules() {}

  static void checkName(String name) throws ArrayException {
    if (!NameSyntax.isValid(name)) {
      throw ArrayException.failed(
          "\"%s\" cannot be the name of a snapshot; use 1 to 64 letters, digits and _ . : -, and begin with a letter or digit"
              .formatted(name));
    }
  }

  /** Refuses a name that is in use, and a snapshot beyond the limit. */
  static void checkNew(SnapshotId id, List<SnapshotInfo> all) throws ArrayException {
    if (!SnapshotCatalog.named(all, id.volume(), id.name()).isEmpty()) {
      throw ArrayException.failed(
          "a snapshot named %1$s already exists; use another name, or first run mirrorctl delete %1$s --force"
              .formatted(id.label()));
    }
    if (all.stream().filter(one -> one.record().state() != State.DELETED).count()
        >= VolumeLimits.MAX_SNAPSHOTS) {
      throw ArrayException.failed(
              "%s cannot be taken, because the limit of %d snapshots has been reached; delete a snapshot first"
                  .formatted(id.label(), VolumeLimits.MAX_SNAPSHOTS))
          .exceeding(ArrayException.Limit.CAPACITY);
    }
  }

  /** Limits what a replica can make its source retain, however many requests it sends at once. */
  static void checkTransfers(SnapshotId id, VolumeRecord volume, Collection<SnapshotRecord> all)
      throws ArrayException {
    if (ReplicaIds.isTransfer(id)
        && all.stream().filter(one -> ReplicaIds.isTransferOf(one, volume.uuid())).count()
            >= Replication.MAX_TRANSFER_SNAPSHOTS) {
      throw refusal(id, "the snapshots of earlier transfers are still in use; try again later");
    }
  }

  static void checkWritable(SnapshotId id, VolumeRecord volume) throws ArrayException {
    if (volume.readOnly()) {
      throw refusal(
          id,
          "the volume was started with --readonly; start it without that option, or copy it with nbdcopy");
    }
  }

  /** Refuses a volume whose members do not hold a raw image of its data. */
  static void checkContent(SnapshotId id, MirrorArray array) throws ArrayException {
    array.incomplete().checkClear("get a new snapshot");
    if (array.redo().isReserved()) {
      throw refusal(
          id,
          "the volume uses atomic writes, whose journal a snapshot cannot replay; " + ALTERNATIVE);
    }
    DamageRecord damage = array.damage().findings();
    if (!damage.damaged().isEmpty()) {
      throw refusal(
          id,
          "the volume has damaged sectors, which mirrorctl check %1$s --list shows; bring back any missing copy, overwrite them, or restore the volume from an earlier snapshot. To salvage the damaged data instead, run mirrorctl repair %1$s --accept"
              .formatted(id.volume()));
    }
    if (!damage.differing().isEmpty()) {
      throw refusal(id, "the members differ; run mirrorctl repair %s first".formatted(id.volume()));
    }
  }

  /** Returns the files from which a copy counts: those that are in sync and have no bad blocks. */
  static List<VolumeFile> sources(List<VolumeFile> files, MemberView members) {
    return files.stream()
        .filter(
            file -> members.isInSync(file) && members.member(file).orElseThrow().badSectors() == 0)
        .toList();
  }

  /** Refuses an available pool that cannot store a copy. */
  static void checkPool(SnapshotId id, PoolState pool) throws ArrayException {
    if (!pool.status().orElseThrow().reflinks()) {
      throw refusal(
          id,
          "%s has no reflinks, which need XFS; move the volume to a pool that mirrorctl setup --pool DISK has formatted, or %s"
              .formatted(pool.pool().label(), ALTERNATIVE));
    }
  }

  /**
   * Predicts whether an available pool admits a copy, which it decides when the copy is complete.
   */
  static void checkSpace(SnapshotId id, PoolState pool, VolumeFile source) throws ArrayException {
    PoolStatus status = pool.status().orElseThrow();
    long added =
        status.file(source.fileName()).map(file -> file.snapshotBytes().orElse(0)).orElse(0L);
    Optional<String> lack = status.space().refusalOfSnapshot(added);
    if (lack.isPresent()) {
      throw refusal(id, pool.pool().label() + " " + lack.get());
    }
  }

  static ArrayException refusal(SnapshotId id, Obstacle obstacle) {
    return refusal(id, describe(obstacle));
  }

  /** Returns the cause of an obstacle, and the advice. */
  public static String describe(Obstacle obstacle) {
    return switch (obstacle) {
      case RESYNC ->
          "the members may differ until a resync has finished; try again when mirrorctl status shows none";
      case TAKEOVER -> "a node has failed or has stopped using the volume; try again";
      case MEMBER ->
          "a member has failed or is unreachable; try again when mirrorctl status shows no change";
      case TIMEOUT ->
          "a node or a disk responded too slowly; try again when the volume is less busy";
      case UNSUPPORTED -> "a node runs a release without snapshots; upgrade every node";
    };
  }

  /** Returns the exception for a snapshot that was not taken, given the cause and the advice. */
  static ArrayException refusal(SnapshotId id, String because) {
    return ArrayException.failed("%s cannot be taken, because %s".formatted(id.label(), because));
  }
}
