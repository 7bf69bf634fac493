package io.mirrorctl.volume.snapshot;

import com.google.common.collect.Comparators;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import java.time.Instant;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * The decisions of one volume's schedule at one moment; see docs/protocols/schedules.md. All
 * methods are pure functions.
 *
 * @param policy a policy that is not off
 * @param snapshots all snapshots under the volume's name, including those of earlier volumes, the
 *     oldest first
 * @param misdated the snapshots that have been seen with a time in the future. They are older than
 *     their times say, even after the clock has passed those times
 */
record ScheduleRules(
    UUID array,
    SnapshotPolicy policy,
    List<SnapshotInfo> snapshots,
    Set<UUID> misdated,
    Instant now) {
  private static final DateTimeFormatter NAME =
      DateTimeFormatter.ofPattern("'auto-'uuuuMMdd'T'HH'00Z'", Locale.ROOT)
          .withZone(ZoneOffset.UTC);

  /**
   * Returns the rules of a volume, given the {@linkplain Snapshots#list snapshots} of all volumes.
   */
  static ScheduleRules of(
      VolumeRecord volume,
      SnapshotPolicy policy,
      List<SnapshotInfo> all,
      Set<UUID> misdated,
      Instant now) {
    return new ScheduleRules(
        volume.uuid(),
        policy,
        all.stream().filter(one -> one.record().volume().equals(volume.name())).toList(),
        misdated,
        now);
  }

  /** Returns whether the schedule of an array has taken a snapshot, which has not been deleted. */
  static boolean isOwn(SnapshotInfo snapshot, UUID array) {
    SnapshotRecord record = snapshot.record();
    return SnapshotId.isScheduled(record.uuid())
        && ReplicaIds.belongsTo(record.array(), array)
        && record.state() != SnapshotRecord.State.DELETED;
  }

  private static boolean isReady(SnapshotInfo snapshot) {
    return snapshot.record().state() == SnapshotRecord.State.READY;
  }

  private static boolean isReadable(SnapshotInfo snapshot) {
    return !snapshot.intactCopies().isEmpty();
  }

  /** Returns whether every copy is known to be missing or damaged. */
  private static boolean isLost(SnapshotInfo snapshot) {
    return !isReadable(snapshot)
        && snapshot.copies().stream()
            .map(SnapshotInfo.Copy::state)
            .allMatch(state ->
                state == SnapshotInfo.CopyState.MISSING || state == SnapshotInfo.CopyState.PRESENT);
  }

  private boolean fillsItsPeriod(SnapshotInfo snapshot) {
    return isOwn(snapshot, array) && !isLost(snapshot) && !isMisdated(snapshot);
  }

  private boolean isMisdated(SnapshotInfo snapshot) {
    return misdated.contains(snapshot.record().uuid());
  }

  /** Returns whether a current period has no snapshot, not even one that is being taken. */
  boolean isDue() {
    Instant end = policy.nextPeriod(now);
    return snapshots.stream()
        .filter(this::fillsItsPeriod)
        .noneMatch(one -> policy.nextPeriod(one.record().time()).equals(end));
  }

  /**
   * Returns when the next snapshot is due, or since when it has been.
   *
   * @param since when the policy was set
   */
  Instant dueTime(Instant since) {
    Instant end = policy.nextPeriod(now);
    // A policy that was set under a wrong clock must not postpone the alert.
    Instant earliest =
        since.isBefore(end.plus(SnapshotSchedules.MAX_DELAY)) ? since : Instant.EPOCH;
    // Misdated snapshots count here, because this node's clock may be the one that is wrong.
    return snapshots.stream()
        .filter(one -> isOwn(one, array) && !isLost(one) && isReady(one))
        .map(one -> one.record().time())
        .filter(end::isAfter)
        .map(policy::nextPeriod)
        .reduce(earliest, Comparators::max);
  }

  /**
   * Returns the name of the next snapshot. Two nodes choose the same name within an hour, so only
   * one of them succeeds.
   */
  String nextName() {
    Set<String> taken =
        snapshots.stream()
            .filter(
                one -> one.record().state() != SnapshotRecord.State.DELETED && !fillsItsPeriod(one))
            .map(one -> one.record().name())
            .collect(Collectors.toSet());
    String name = NAME.format(now);
    for (int suffix = 2; taken.contains(name); suffix++) {
      name = NAME.format(now) + "-" + suffix;
    }
    return name;
  }

  /** Returns the snapshots that the policy no longer keeps, the oldest first. */
  List<SnapshotRecord> expired() {
    List<SnapshotInfo> candidates =
        snapshots.stream()
            .filter(one -> isOwn(one, array) && isReady(one))
            .filter(one -> !one.record().time().isAfter(now))
            .filter(one -> isReadable(one) || isLost(one))
            .toList();
    // A lost snapshot displaces no readable one, and stays as long as it would have if it were
    // intact.
    Set<UUID> kept = kept(candidates);
    kept.addAll(kept(candidates.stream().filter(ScheduleRules::isReadable).toList()));
    base().ifPresent(kept::add);
    return candidates.stream()
        .map(SnapshotInfo::record)
        .filter(one -> !kept.contains(one.uuid()))
        .toList();
  }

  /**
   * Returns, for each rule, the first snapshot in each of the newest periods that have one. A
   * period keeps its first misdated snapshot too, which must not displace the correct one.
   */
  private Set<UUID> kept(List<SnapshotInfo> candidates) {
    Set<UUID> kept = new HashSet<>();
    policy
        .counts()
        .forEach((period, count) -> {
          Map<Instant, Map<Boolean, UUID>> first = new TreeMap<>(Comparator.reverseOrder());
          for (SnapshotInfo one : candidates) {
            first
                .computeIfAbsent(period.start(one.record().time()), _ -> new HashMap<>())
                .putIfAbsent(isMisdated(one), one.record().uuid());
          }
          first.values().stream().limit(count).map(Map::values).forEach(kept::addAll);
        });
    return kept;
  }

  /** Returns the received snapshot on which the next transfer builds, in either direction. */
  private Optional<UUID> base() {
    return snapshots.stream()
        .filter(one -> isOwn(one, array) && ReplicaIds.isReceived(one.record()))
        .map(SnapshotInfo::record)
        .max(Comparator.comparingLong(ReplicaIds::numberOf))
        .map(SnapshotRecord::uuid);
  }
}
