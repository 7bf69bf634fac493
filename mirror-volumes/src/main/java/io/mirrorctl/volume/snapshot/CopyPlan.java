package io.mirrorctl.volume.snapshot;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.ImageBuilds.Base;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.space.Placement;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotInfo.Copy;
import io.mirrorctl.volume.state.SnapshotInfo.CopyState;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * The pools in which the snapshots of one array belong, and the work that gets them there; see
 * docs/protocols/builds.md. An instance is a pure function of one view of the records and listings.
 */
final class CopyPlan {
  /** The number of copies that a snapshot without a volume gets when it must leave a pool. */
  private static final int COPIES = 2;

  /** A copy that is missing or damaged. */
  record Build(SnapshotInfo snapshot, UUID pool) {
    SnapshotId id() {
      return snapshot.record().id();
    }
  }

  /**
   * The pools of a snapshot.
   *
   * @param complete false if it needs a further pool, so that no other copy is surplus
   */
  record Wanted(List<UUID> pools, boolean complete) {}

  private final List<SnapshotInfo> series;
  private final Optional<VolumeRecord> volume;
  private final Optional<MemberView> members;
  private final Optional<List<UUID>> home;
  private final Placement placement;
  private final Predicate<UUID> isLost;
  private final Map<List<UUID>, Wanted> wantedByHolders = new HashMap<>();

  /**
   * Creates a plan.
   *
   * @param series the ready snapshots, the oldest first
   * @param members the state of the volume's array, if it is running on this node
   * @param home the pools that a replica has chosen for these snapshots
   * @param isLost whether a pool has been unavailable for so long that its members are replaced
   */
  CopyPlan(
      List<SnapshotInfo> series,
      Optional<VolumeRecord> volume,
      Optional<MemberView> members,
      Optional<List<UUID>> home,
      Placement placement,
      Predicate<UUID> isLost) {
    this.series = series;
    this.volume = volume;
    this.members = members;
    this.home = home;
    this.placement = placement;
    this.isLost = isLost;
  }

  List<SnapshotInfo> series() {
    return series;
  }

  UUID array() {
    return volume.map(VolumeRecord::uuid).orElse(series.getFirst().record().array());
  }

  String name() {
    return series.getFirst().record().volume();
  }

  Optional<VolumeRecord> volume() {
    return volume;
  }

  Optional<MemberView> members() {
    return members;
  }

  Wanted wanted(SnapshotInfo snapshot) {
    return wantedByHolders.computeIfAbsent(
        snapshot.copies().stream().map(Copy::pool).toList(),
        holders ->
            volume
                .map(this::poolsOfMembers)
                .orElseGet(() -> poolsWithoutVolume(home.orElse(holders))));
  }

  private Wanted poolsOfMembers(VolumeRecord record) {
    List<VolumeFile> staying = stayingFiles(record);
    List<VolumeFile> usable =
        staying.stream().filter(file -> !file.marksVacancy() && canHold(file.pool())).toList();
    return new Wanted(
        usable.stream().map(VolumeFile::pool).distinct().toList(),
        !usable.isEmpty() && usable.size() == staying.size() && hasAllMembers());
  }

  private List<VolumeFile> stayingFiles(VolumeRecord record) {
    return record.files().stream()
        .filter(copy -> copy.replaces().isPresent() || !isSpare(copy.file()))
        .map(VolumeRecord.Copy::file)
        .filter(file -> record.replacementOf(file).isEmpty())
        .toList();
  }

  private boolean isSpare(VolumeFile file) {
    return members.filter(view -> view.isSpare(file) && !view.hasVacantRole()).isPresent();
  }

  /** Returns whether the volume's record lists all its members. An adoption can omit some. */
  private boolean hasAllMembers() {
    return members.filter(view -> !view.status().degraded()).isPresent();
  }

  private boolean canHold(UUID pool) {
    return placement
        .pools()
        .find(pool)
        .filter(state -> !state.drained() && state.status().map(PoolStatus::reflinks).orElse(true))
        .isPresent();
  }

  private Wanted poolsWithoutVolume(List<UUID> holders) {
    List<UUID> chosen =
        new ArrayList<>(
            holders.stream().filter(pool -> canHold(pool) && !isLost.test(pool)).toList());
    boolean isLeaving = chosen.size() < holders.size();
    // The snapshots share their blocks only if they go to the same pools.
    Set<UUID> preferred =
        series.stream().flatMap(one -> one.copies().stream()).map(Copy::pool).collect(toSet());
    while (isLeaving && chosen.size() < home.map(List::size).orElse(COPIES)) {
      Optional<PoolState> next = placement.forSnapshot(chosen, preferred);
      if (next.isEmpty()) {
        return new Wanted(chosen, false);
      }
      chosen.add(next.get().pool().uuid());
    }
    return new Wanted(chosen, true);
  }

  static Optional<Copy> copyIn(SnapshotInfo snapshot, UUID pool) {
    return snapshot.copies().stream().filter(copy -> copy.pool().equals(pool)).findFirst();
  }

  static boolean isIntactIn(SnapshotInfo snapshot, UUID pool) {
    return snapshot.intactCopies().stream().anyMatch(copy -> copy.pool().equals(pool));
  }

  private static boolean isGone(Copy copy) {
    return copy.state() == CopyState.MISSING || copy.state() == CopyState.POOL_REMOVED;
  }

  private boolean isMissingIn(SnapshotInfo snapshot, UUID pool) {
    // Without a record, only a listing shows which pools have a snapshot.
    return copyIn(snapshot, pool)
        .map(CopyPlan::isGone)
        .orElseGet(() -> snapshot.recorded() || placement.pools().usable(pool).isPresent());
  }

  /** Returns whether a snapshot that is not lost has fewer copies than it should, or other ones. */
  boolean lacksCopy(SnapshotInfo snapshot) {
    Wanted wanted = wanted(snapshot);
    long copies = snapshot.copies().stream().filter(copy -> !isGone(copy)).count();
    int needed =
        volume
            .map(record -> stayingFiles(record).size())
            .or(() -> home.map(List::size))
            .orElse(Math.min(COPIES, snapshot.copies().size()));
    return copies > 0
        && ((!wanted.complete() && snapshot.recorded() && copies < needed)
            || wanted.pools().stream().anyMatch(pool -> isMissingIn(snapshot, pool)));
  }

  /** Returns whether a snapshot has only just arrived in its first pool. */
  boolean isLatestReceived(SnapshotInfo snapshot) {
    return ReplicaIds.isReceived(snapshot.record()) && snapshot.equals(series.getLast());
  }

  /**
   * Returns the missing and damaged copies, the newest first. A replica begins with the oldest,
   * because each arrival would otherwise interrupt a long build.
   */
  List<Build> builds() {
    List<Build> builds = new ArrayList<>();
    for (SnapshotInfo snapshot : isLatestReceived(series.getLast()) ? series : series.reversed()) {
      for (UUID pool : wanted(snapshot).pools()) {
        boolean hasOther =
            snapshot.copies().stream().anyMatch(one -> !one.pool().equals(pool) && !isGone(one));
        if (hasOther
            && (isMissingIn(snapshot, pool)
                || copyIn(snapshot, pool).filter(Copy::damaged).isPresent())) {
          builds.add(new Build(snapshot, pool));
        }
      }
    }
    return builds;
  }

  /** Returns the member file in a pool. */
  Optional<VolumeFile> memberIn(UUID pool) {
    return volume.stream()
        .flatMap(record -> stayingFiles(record).stream())
        .filter(file -> file.pool().equals(pool) && !file.marksVacancy())
        .findFirst();
  }

  /**
   * Chooses the file whose blocks a build shares.
   *
   * @param verified the image of the pool all of whose data has just been compared, if any
   */
  Base baseOf(Build build, Optional<SnapshotId> verified, int slots) {
    int index = series.indexOf(build.snapshot());
    List<SnapshotInfo> newer = series.subList(index + 1, series.size());
    if (copyIn(build.snapshot(), build.pool()).filter(Copy::damaged).isPresent()) {
      // Any other neighbour may share the damage, although no reader has found it there yet.
      return new Base.Image(
          newer.stream()
              .limit(1)
              .filter(one -> isIntactIn(one, build.pool()))
              .map(one -> one.record().id())
              .filter(id -> verified.equals(Optional.of(id)))
              .findFirst()
              .orElse(build.id()));
    }
    return Stream.concat(newer.stream(), series.subList(0, index).reversed().stream())
        .filter(one -> isIntactIn(one, build.pool()))
        .findFirst()
        .<Base>map(one -> new Base.Image(one.record().id()))
        .or(() ->
            memberIn(build.pool())
                .filter(file -> placement.pools().listed(file).isPresent())
                .map(file ->
                    new Base.Member(
                        file.fileName(),
                        new VolumeLayout(VolumeLayout.MIN_BYTES, slots).dataOffsetBytes())))
        .orElse(new Base.None());
  }

  /** Returns the copies outside a snapshot's pools, provided that it will have enough others. */
  List<Copy> leaving(SnapshotInfo snapshot) {
    Wanted wanted = wanted(snapshot);
    return snapshot.copies().stream()
        .filter(copy -> wanted.complete() && !wanted.pools().contains(copy.pool()))
        .toList();
  }

  /** Returns the {@link #leaving} copies of a snapshot whose other copies all seem intact. */
  List<Copy> surplus(SnapshotInfo snapshot) {
    return wanted(snapshot).pools().stream().allMatch(pool -> isIntactIn(snapshot, pool))
        ? leaving(snapshot)
        : List.of();
  }
}
