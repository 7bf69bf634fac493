package io.mirrorctl.volume.replica;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.Iterables;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.ScheduleRecord;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * One node's view of a replica at one moment, and what follows from it. All methods are pure.
 *
 * @param volume the volume that has the replica's name
 * @param demoted whether that volume is demoted, if it is running on this node
 * @param snapshots all snapshots under the name, the oldest first
 */
record ReplicaView(
    String name,
    ReplicaRecord record,
    Optional<VolumeRecord> volume,
    Optional<Boolean> demoted,
    List<SnapshotInfo> snapshots) {

  /** What a replica does. The flag in the superblocks decides, and never a record. */
  enum Role {
    /** It receives snapshots. */
    FOLLOWING,
    /** Its volume has been demoted, and the other site has not taken over yet. */
    WAITING,
    /** Its volume is in use. */
    PROMOTED,
    /** Its volume is not running on this node. */
    UNKNOWN,
    /** An unrelated volume has its name. */
    DISPLACED
  }

  Role role() {
    if (volume.isEmpty()) {
      return Role.FOLLOWING;
    } else if (!ReplicaIds.belongsTo(record.series(), volume.get().uuid())) {
      return Role.DISPLACED;
    } else if (demoted.isEmpty()) {
      return Role.UNKNOWN;
    } else if (!demoted.get()) {
      return Role.PROMOTED;
    }
    return record.handover().following() ? Role.FOLLOWING : Role.WAITING;
  }

  boolean isSameReplica(ReplicaRecord other) {
    return !other.hasEnded()
        && other.source().array().equals(record.source().array())
        && other.series().equals(record.series());
  }

  /** Returns the finished snapshots of the series, the newest first. */
  List<SnapshotInfo> received() {
    return snapshots.stream()
        .filter(one -> isReady(one) && one.record().array().equals(record.series()))
        .sorted(Comparator.comparingLong(one -> -ReplicaIds.numberOf(one.record())))
        .toList();
  }

  private static boolean isReady(SnapshotInfo snapshot) {
    return snapshot.record().state() == SnapshotRecord.State.READY;
  }

  /** Returns the newest snapshot, unless the data of the volume is newer. */
  Optional<SnapshotInfo> newest() {
    long since = volume.isPresent() ? record.handover().sinceNumber() : 0;
    return received().stream().findFirst().filter(one -> ReplicaIds.numberOf(one.record()) > since);
  }

  /** Returns whether a demoted volume has older data than the replica. */
  boolean isOutdated() {
    return demoted.orElse(false) && newest().isPresent();
  }

  /** Returns a number that no later transfer has had, even if the record has been restored. */
  long lastNumber() {
    return snapshots.stream()
        .mapToLong(one -> ReplicaIds.numberOf(one.record()))
        .reduce(record.transfers().number(), Math::max);
  }

  /** Returns the snapshots that the source may have too, the most similar one first. */
  List<SnapshotInfo> bases() {
    List<SnapshotInfo> sent =
        snapshots.reversed().stream()
            .filter(one ->
                isReady(one)
                    && volume
                        .filter(own -> ReplicaIds.isTransferOf(one.record(), own.uuid()))
                        .isPresent())
            .toList();
    return ImmutableList.copyOf(
        newest().isPresent()
            ? Iterables.concat(received(), sent)
            : Iterables.concat(sent, received()));
  }

  /** Returns the {@link #bases} that a pool has without known damage. */
  List<SnapshotInfo> basesIn(UUID pool) {
    return bases().stream()
        .filter(one -> one.intactCopies().stream().anyMatch(copy -> copy.pool().equals(pool)))
        .limit(ReplicaMessages.MAX_BASES)
        .toList();
  }

  /** Returns the pools in which the snapshots belong. */
  List<UUID> pools() {
    return volume
        .map(own -> own.memberFiles().stream().map(VolumeFile::pool).distinct().toList())
        .orElse(record.settings().pools());
  }

  /**
   * Returns the policy of the volume's schedule, unless that is off. It replaces the replica's own
   * policy, so that a switch between the sites changes nothing about what is kept.
   */
  Optional<SnapshotPolicy> schedule(Map<UUID, ScheduleRecord> schedules) {
    return volume
        .map(own -> schedules.get(own.uuid()))
        .map(ScheduleRecord::policy)
        .filter(policy -> !policy.isOff());
  }

  /** Returns the interval, which is longer than the chosen one if the source needs that. */
  long intervalMillis() {
    return Math.max(record.settings().intervalMillis(), record.transfers().cycleMillis());
  }

  boolean isDue(long nowMillis) {
    return record.transfers().pending().isPresent()
        || record.handover().wantedNumber() > record.transfers().number()
        || newest()
            .map(one -> nowMillis - one.record().timeMillis())
            .filter(age -> age >= 0 && age < intervalMillis())
            .isEmpty();
  }
}
