package io.mirrorctl.volume.restore;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.volume.snapshot.SnapshotCatalog;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.RollbackRecord;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/** The conditions under which a volume can be rolled back, and their refusals. No method blocks. */
final class RollbackRules {
  static final String SPACE_ADVICE = "delete snapshots, trim other volumes, or enlarge the pool";

  private static final DateTimeFormatter TIME =
      DateTimeFormatter.ofPattern("uuuuMMdd'T'HHmmss'Z'", Locale.ROOT).withZone(ZoneOffset.UTC);

  private RollbackRules() {}

  /** Refuses a snapshot that does not fit a volume, and otherwise chooses the procedure. */
  static Rollbacks.Plan plan(
      VolumeContext context, VolumeRecord volume, SnapshotDescription target, boolean noUndo)
      throws ArrayException {
    if (volume.readOnly()) {
      throw refusal(volume, "it was started with --readonly; start it without that option");
    }
    MirrorArray array = context.running(volume).array();
    long size = MemberView.of(array).sizeBytes();
    String label = target.id().label();
    String alternative =
        "; restore the snapshot as a new volume with mirrorctl create NAME --from " + label;
    if (!ReplicaIds.belongsTo(target.array(), volume.uuid())) {
      throw refusal(
          volume, label + " belongs to another volume that had the same name" + alternative);
    }
    if (target.sectorBytes() != array.sectorBytes()) {
      throw refusal(volume, label + " has another sector size" + alternative);
    }
    if (array.redo().isReserved()) {
      throw refusal(
          volume,
          "it uses atomic writes, whose journal could overwrite the restored data" + alternative);
    }
    if (target.sizeBytes() > size) {
      throw refusal(volume, label + " is larger than the volume" + alternative);
    }
    boolean incomplete = array.incomplete().isSet();
    return new Rollbacks.Plan(target, size, incomplete, !noUndo && !incomplete);
  }

  /** Returns a free name for the snapshot that undoes a rollback. */
  static String undoName(VolumeContext context, VolumeRecord volume, List<SnapshotInfo> all) {
    String stem = "before-rollback-" + TIME.format(context.env().wallClock().instant());
    String name = stem;
    for (int number = 2; !SnapshotCatalog.named(all, volume.name(), name).isEmpty(); number++) {
      name = stem + "-" + number;
    }
    return name;
  }

  /** Returns the undo snapshot of a rollback, unless it has been deleted since. */
  static Optional<String> existingUndo(RollbackRecord rollback, List<SnapshotInfo> all) {
    return rollback
        .undo()
        .filter(label ->
            all.stream()
                .map(SnapshotInfo::record)
                .anyMatch(
                    one -> one.state() == SnapshotRecord.State.READY && one.label().equals(label)));
  }

  /** What is known about the blocks that a rollback overwrites. */
  enum Overwritten {
    /** A new undo snapshot keeps all of them. */
    KEPT,
    /** The undo snapshot of an interrupted rollback keeps all that it has not reached. */
    KEPT_EARLIER,
    /** They may be those that were written since the last snapshot, which need no new space. */
    UNKNOWN
  }

  /** Returns what is known about the blocks that the rollback with this record overwrites. */
  static Overwritten overwritten(Rollbacks.Plan plan, RollbackRecord record) {
    if (plan.takesUndo()) {
      return Overwritten.KEPT;
    }
    // Undoing an interrupted rollback overwrites only what that rollback has written.
    return record.forOperators().undo().isPresent()
        ? Overwritten.KEPT_EARLIER
        : Overwritten.UNKNOWN;
  }

  /** Refuses a rollback whose data does not fit into the free space of a member's pool. */
  static void checkSpace(
      VolumeRecord volume,
      MemberView members,
      PoolListings pools,
      long dataBytes,
      Overwritten overwritten)
      throws ArrayException {
    Map<UUID, Long> neededByPool = new HashMap<>();
    for (VolumeFile file : volume.memberFiles()) {
      Optional<PoolStatus> status = pools.usable(file.pool()).filter(_ -> members.isInUse(file));
      if (status.isEmpty()) {
        continue;
      }
      PoolSpace space = status.get().space();
      if (overwritten != Overwritten.KEPT && space.backsPromises(status.get().files(), 0)) {
        continue;
      }
      long unshared =
          overwritten == Overwritten.UNKNOWN
              ? pools.listed(file).map(one -> one.snapshotBytes().orElse(0)).orElse(0L)
              : 0;
      long needed = neededByPool.merge(file.pool(), Math.max(0, dataBytes - unshared), Long::sum);
      long room = space.roomForRollbackBytes();
      if (needed > Math.max(0, room)) {
        throw refusal(
            volume,
            "%s lacks %s for the restored data; %s"
                .formatted(pools.label(file.pool()), ByteSize.format(needed - room), SPACE_ADVICE));
      }
    }
  }

  /** Returns the refusal for a volume whose current data cannot be kept. */
  static ArrayException withoutUndo(VolumeRecord volume, ArrayException cause) {
    return ArrayException.failed(
            "%s cannot be rolled back, because its current data cannot be kept: %s. To discard that data instead, use --no-undo"
                .formatted(volume.name(), cause.getMessage()),
            cause)
        .offering(ArrayException.Option.NO_UNDO);
  }

  static ArrayException refusal(VolumeRecord volume, String because) {
    return ArrayException.failed(
        "%s cannot be rolled back, because %s".formatted(volume.name(), because));
  }
}
