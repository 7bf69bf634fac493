package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.node.daemon.CheckedSnapshot;
import io.mirrorctl.node.daemon.SnapshotCopying;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotDetail.Copy;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import io.mirrorctl.node.daemon.pools.PoolView;
import io.mirrorctl.volume.restore.SnapshotChecker;
import io.mirrorctl.volume.snapshot.SnapshotSchedules;
import io.mirrorctl.volume.state.CopyWork;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** Converts what the volume logic knows about snapshots into the form that clients receive. */
final class SnapshotDetails {
  private final Map<String, String> hostsByPool = new HashMap<>();

  /** Whether an unknown pool has been removed, rather than not been read from ZooKeeper yet. */
  private final boolean knowsAllPools;

  /** Creates a converter for the pools that exist now. */
  SnapshotDetails(PoolCatalog pools) {
    knowsAllPools = pools.isLoaded();
    for (PoolView pool : pools.pools()) {
      hostsByPool.put(pool.label(), pool.node());
    }
  }

  /** Converts snapshots, and sorts them by age, the oldest first. */
  List<SnapshotDetail> of(List<SnapshotInfo> snapshots) {
    return snapshots.stream()
        .map(this::of)
        .sorted(Comparator.comparing(SnapshotDetail::time).thenComparing(SnapshotDetail::name))
        .toList();
  }

  SnapshotDetail of(SnapshotInfo snapshot) {
    SnapshotRecord record = snapshot.record();
    List<Copy> copies = snapshot.copies().stream().map(this::copy).toList();
    return new SnapshotDetail(
        record.label(),
        record.volume(),
        record.uuid(),
        Instant.ofEpochMilli(record.timeMillis()),
        record.sizeBytes(),
        record.sectorBytes(),
        switch (record.state()) {
          case CREATING -> SnapshotDetail.CREATING;
          case READY -> stateOfFinished(copies);
          case DELETED -> SnapshotDetail.DELETING;
        },
        snapshot.recorded(),
        copies);
  }

  static SnapshotSchedule schedule(SnapshotSchedules.Status status) {
    String inForce = status.missed() ? SnapshotSchedule.MISSED : SnapshotSchedule.ACTIVE;
    return new SnapshotSchedule(
        status.volume(),
        status.policy().map(SnapshotPolicy::toString),
        status
            .policy()
            .map(policy -> policy.isOff() ? SnapshotSchedule.OFF : inForce)
            .orElse(SnapshotSchedule.LOST),
        status.due().map(time -> time.truncatedTo(ChronoUnit.SECONDS)),
        status.failure());
  }

  static SnapshotCopying copying(CopyWork work) {
    return new SnapshotCopying(
        work.volume(), work.lacking(), work.leaving(), work.state(), work.blocked());
  }

  private static String stateOfFinished(List<Copy> copies) {
    if (copies.stream().allMatch(Copy::missing)) {
      return SnapshotDetail.LOST;
    }
    return copies.stream().anyMatch(copy -> copy.present() || copy.state().equals(Copy.PENDING))
        ? SnapshotDetail.READY
        : SnapshotDetail.UNAVAILABLE;
  }

  private Copy copy(SnapshotInfo.Copy copy) {
    return new Copy(
        copy.label(),
        Optional.ofNullable(hostsByPool.get(copy.label())),
        copy.path(),
        switch (copy.state()) {
          case PRESENT -> Copy.PRESENT;
          case PENDING -> Copy.PENDING;
          case UNAVAILABLE -> Copy.UNAVAILABLE;
          case MISSING -> Copy.MISSING;
          case POOL_REMOVED -> knowsAllPools ? Copy.MISSING : Copy.UNAVAILABLE;
        },
        copy.addedBytes(),
        copy.damaged());
  }

  static CheckedSnapshot checked(SnapshotChecker.Result result) {
    return new CheckedSnapshot(
        result.id().label(),
        result.id().uuid(),
        result.verdict().readable(),
        result.verdict().checkedBytes(),
        result.copies().stream().map(SnapshotDetails::checkedCopy).toList());
  }

  private static CheckedSnapshot.Copy checkedCopy(SnapshotChecker.CopyResult copy) {
    return new CheckedSnapshot.Copy(
        copy.pool(),
        switch (copy.outcome()) {
          case INTACT -> CheckedSnapshot.INTACT;
          case DAMAGED -> CheckedSnapshot.DAMAGED;
          case UNCHECKED -> CheckedSnapshot.UNCHECKED;
        },
        copy.fault().map(CopyFault::describe));
  }
}
