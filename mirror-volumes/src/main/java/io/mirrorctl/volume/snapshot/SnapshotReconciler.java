package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.pool.PoolImage;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.VolumeReconciler;
import io.mirrorctl.volume.state.BackgroundSteps;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotInfo.Copy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Predicate;

/**
 * The part of a {@link VolumeReconciler} pass that concerns snapshots. It compares values in
 * memory, and requests the steps of the {@link SnapshotCleaner}, the {@link SnapshotCopier} and the
 * {@link SnapshotScheduler}.
 */
public record SnapshotReconciler(
    VolumeContext context,
    SnapshotRecords records,
    SnapshotCatalog catalog,
    SnapshotCleaner cleaner,
    SnapshotScheduler scheduler,
    SnapshotCopier copier) {

  /** A step that is complete unless it throws. */
  @FunctionalInterface
  private interface Action {
    void run() throws IOException;
  }

  /**
   * Requests the steps that are due.
   *
   * @param isRemoved whether no host has had a pool for so long that its trash is dropped
   * @return the snapshots
   */
  public List<SnapshotInfo> requestSteps(BackgroundSteps steps, Predicate<UUID> isRemoved)
      throws IOException {
    Map<UUID, SnapshotRecord> current = records.current();
    boolean isCoordinator = context.host().isCoordinator();
    List<SnapshotInfo> all = catalog.combine(current);
    scheduler.requestSteps(steps, all);
    copier.requestSteps(steps, all, isRemoved);
    for (SnapshotInfo snapshot : all) {
      SnapshotRecord record = snapshot.record();
      SnapshotId id = record.id();
      for (Copy copy : snapshot.copies()) {
        if (copy.damaged() && catalog.damage().isUnstored(id.uuid(), copy.pool())) {
          request(
              steps, id, "damage/" + copy.pool(), () -> catalog.damage().store(id, copy.pool()));
        }
      }
      if (catalog.isUndescribed(snapshot)) {
        request(steps, id, "describe", () -> catalog.describe(snapshot));
      } else if (record.state() == State.CREATING
          && !records.isInProgress(record)
          // Only the owner can tell that its command has ended without cleaning up.
          && (isCoordinator || record.owner() == context.host().incarnation())) {
        request(steps, id, "resolve", () -> cleaner.resolve(record));
      } else if (isCoordinator && record.state() == State.DELETED) {
        for (Copy copy : snapshot.copies()) {
          if (isRemoved.test(copy.pool()) || context.host().isReplaced(copy.pool())) {
            request(steps, id, copy.pool(), () -> cleaner.drop(id, copy.pool()));
          } else if (context.pools().cached().usable(copy.pool()).isPresent()) {
            steps.request(key(id, copy.pool()), id.label(), () -> cleaner.collect(id, copy.pool()));
          }
        }
      }
    }
    if (isCoordinator) {
      context.pools().cached().all().forEach(pool -> requestSettling(steps, pool, current));
    }
    return all;
  }

  private void requestSettling(
      BackgroundSteps steps, PoolState pool, Map<UUID, SnapshotRecord> current) {
    UUID holder = pool.pool().uuid();
    for (PoolImage image : pool.status().stream().flatMap(one -> one.images().stream()).toList()) {
      SnapshotRecord record = current.get(image.id().uuid());
      if (image.temporary() && (record == null || record.state() == State.READY)) {
        request(steps, image.id(), holder, () -> cleaner.settleTemporary(image.id(), holder));
      }
    }
  }

  /** Requests a step, which is repeated with a backoff for as long as the listings call for it. */
  private static void request(BackgroundSteps steps, SnapshotId id, Object part, Action action) {
    steps.request(
        key(id, part),
        id.label(),
        () -> {
          action.run();
          return false;
        });
  }

  private static String key(SnapshotId id, Object part) {
    return id.uuid() + "/" + part;
  }
}
