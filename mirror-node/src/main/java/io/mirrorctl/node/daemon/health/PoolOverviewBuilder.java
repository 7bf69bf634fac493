package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.PoolOverview.Obstacle;
import io.mirrorctl.node.daemon.PoolOverview.UnusedFile;
import io.mirrorctl.node.daemon.volumes.NodeVolumes;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeReport;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.util.Comparator;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.stream.LongStream;

/** Converts the report of the volume logic into the form that displays use. */
record PoolOverviewBuilder(VolumeReport report) {
  static PoolOverview build(NodeVolumes.Report known) {
    return new PoolOverviewBuilder(known.volumes()).overview(known);
  }

  private PoolOverview overview(NodeVolumes.Report known) {
    return new PoolOverview(
        report.pools().stream().map(PoolOverviewBuilder::pool).toList(),
        report.volumes().stream().map(this::volume).toList(),
        report.strayFiles().stream().map(this::file).toList(),
        known.snapshots(),
        known.schedules(),
        known.copying(),
        known.replicas());
  }

  private static PoolOverview.Pool pool(PoolState state) {
    return new PoolOverview.Pool(
        state.pool().label(),
        state.pool().uuid(),
        state
            .status()
            .map(PoolStatus::space)
            .map(space ->
                new PoolOverview.Space(
                    space.capacityBytes(),
                    space.usedBytes(),
                    space.promisedBytes(),
                    space.promiseLimitBytes(),
                    LongStream.of(space.shortfallBytes()).filter(bytes -> bytes > 0).findAny())),
        state.failure(),
        state.drained(),
        state.duplicate(),
        state.lasting(),
        state.unreachable());
  }

  private Optional<PoolState> poolOf(VolumeFile file) {
    return report.pools().stream()
        .filter(state -> state.pool().uuid().equals(file.pool()))
        .min(Comparator.comparing(state -> state.status().isEmpty()));
  }

  private PoolOverview.Volume volume(VolumeReport.Volume volume) {
    return new PoolOverview.Volume(
        volume.record().name(),
        volume.record().memberFiles().stream().flatMap(file -> member(file).stream()).toList(),
        volume.waits().stream()
            .filter(wait -> wait.file().filter(volume.awaitingRetry()::contains).isEmpty())
            .flatMap(wait -> obstacle(wait).stream())
            .min(Comparator.comparing(Obstacle::kind)),
        volume.waits().stream()
            .map(VolumeReport.Wait::kind)
            .anyMatch(kind ->
                kind == VolumeReport.WaitKind.REBUILDING
                    || kind == VolumeReport.WaitKind.REPLACEMENT_QUEUED),
        volume.flawed(),
        volume.claim());
  }

  /** Returns a member, unless its pool has been removed. */
  private Optional<PoolOverview.Member> member(VolumeFile file) {
    return poolOf(file)
        .map(PoolState::pool)
        .map(pool ->
            new PoolOverview.Member(
                pool.label(),
                pool.pool().location(file.fileName()),
                listed(file).map(PoolFile::snapshotBytes).orElse(OptionalLong.empty())));
  }

  private Optional<PoolFile> listed(VolumeFile file) {
    return poolOf(file).flatMap(PoolState::status).flatMap(status -> status.file(file.fileName()));
  }

  private static Optional<Obstacle> obstacle(VolumeReport.Wait wait) {
    Optional<Obstacle.Kind> kind =
        switch (wait.kind()) {
          case UNCLAIMED_NAMESAKE -> Optional.of(Obstacle.Kind.NAMESAKE);
          case CREATE_INTERRUPTED -> Optional.of(Obstacle.Kind.CREATE);
          case NO_ELIGIBLE_POOL -> Optional.of(Obstacle.Kind.NO_POOL);
          case GROW_INTERRUPTED -> Optional.of(Obstacle.Kind.GROW);
          case OPERATOR_NEEDED -> Optional.of(Obstacle.Kind.OPERATOR);
          case STEP_FAILED -> Optional.of(Obstacle.Kind.FAILED_STEP);
          case REPLACEMENT_DUE, REPLACEMENT_QUEUED, REBUILDING -> Optional.empty();
        };
    return kind.map(known -> new Obstacle(known, wait.detail()));
  }

  private UnusedFile file(VolumeReport.StrayFile stray) {
    VolumeFile file = stray.file();
    return new UnusedFile(
        stray.pool(),
        file.name(),
        file.fileName().volume(),
        listed(file).map(PoolFile::allocatedBytes).orElse(0L),
        switch (stray.kind()) {
          case UNCLAIMED -> UnusedFile.UNCLAIMED;
          case KEPT -> UnusedFile.KEPT;
          case PENDING_REMOVAL -> UnusedFile.TRASH;
        },
        stray.reason());
  }
}
