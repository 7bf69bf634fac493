package io.mirrorctl.volume.replica;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.volume.replica.ReplicaReport.State;
import io.mirrorctl.volume.space.Placement;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SourceRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeSizes;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;

/** Derives the {@link ReplicaReport}s from what a node has in memory. */
record ReplicaReporter(ReplicaContext context) {

  private static final int LATE_INTERVALS = 3;
  private static final Duration MIN_LATE = Duration.ofMinutes(30);

  /** How far the clock of another node may be ahead. */
  private static final Duration MAX_CLOCK_SKEW = Duration.ofMinutes(5);

  List<ReplicaReport> report(List<SnapshotInfo> all) {
    List<ReplicaReport> reports = new ArrayList<>();
    if (!context.records().isLoaded()) {
      return reports;
    }
    Replication replication = context.records().replication();
    replication
        .replicas()
        .forEach((name, record) -> {
          if (!record.hasEnded()) {
            reports.add(ofReplica(context.view(name, record, all)));
          }
        });
    for (VolumeRecord volume : context.records().cached().all()) {
      replication
          .source(volume.uuid())
          .filter(_ -> volume.exists() && !isDormant(volume, replication))
          .ifPresent(record -> reports.add(ofSource(volume, record)));
    }
    all.stream()
        .map(SnapshotInfo::record)
        .filter(one -> ReplicaIds.isReceived(one) && one.state() == SnapshotRecord.State.READY)
        .map(SnapshotRecord::volume)
        .distinct()
        .filter(name -> !replication.replicas().containsKey(name) && !isInUse(name))
        .forEach(
            name -> reports.add(lost(Replicas.newestReceived(name, all).orElseThrow().record())));
    reports.sort(Comparator.comparing(ReplicaReport::volume));
    return reports;
  }

  /** A volume that follows the other site sends nothing. */
  private boolean isDormant(VolumeRecord volume, Replication replication) {
    return context.volumes().isDemoted(volume.uuid())
        && replication.replica(volume.name()).filter(one -> one.handover().following()).isPresent();
  }

  private boolean isInUse(String name) {
    return context
        .records()
        .cached()
        .named(name)
        .filter(one -> !context.volumes().isDemoted(one.uuid()))
        .isPresent();
  }

  private static ReplicaReport lost(SnapshotRecord newest) {
    return new ReplicaReport(
        newest.volume(),
        false,
        State.LOST,
        Optional.empty(),
        Optional.of(newest.label()),
        Optional.of(newest.time()),
        Duration.ZERO,
        OptionalInt.empty(),
        Optional.empty(),
        Optional.empty());
  }

  private ReplicaReport ofReplica(ReplicaView replica) {
    ReplicaRecord record = replica.record();
    Optional<SnapshotRecord> newest =
        replica
            .newest()
            .map(SnapshotInfo::record)
            .filter(_ -> replica.role() != ReplicaView.Role.PROMOTED);
    Optional<ReplicaRecord.Pending> pending = record.transfers().pending();
    long advanced = pending.map(ReplicaRecord.Pending::advancedMillis).orElse(0L);
    State state =
        switch (replica.role()) {
          case PROMOTED ->
              record.handover().sourceWritable() ? State.BOTH_PROMOTED : State.PROMOTED;
          case DISPLACED -> State.LATE;
          // A volume that is not running has a problem of its own.
          case UNKNOWN -> State.STARTING;
          case FOLLOWING, WAITING ->
              stateOf(
                  newest.map(SnapshotRecord::timeMillis),
                  Math.max(record.handover().sinceMillis(), advanced),
                  record.settings().intervalMillis());
        };
    return new ReplicaReport(
        replica.name(),
        false,
        state,
        Optional.of(record.source().toString()),
        newest.map(SnapshotRecord::label),
        newest.map(SnapshotRecord::time),
        Duration.ofMillis(replica.intervalMillis()),
        pending.stream().mapToInt(ReplicaRecord.Pending::percent).findAny(),
        causeOf(replica),
        replica.newest().filter(_ -> replica.volume().isEmpty()).flatMap(this::lackOfSpace));
  }

  private static Optional<String> causeOf(ReplicaView replica) {
    ReplicaRecord record = replica.record();
    if (replica.role() == ReplicaView.Role.DISPLACED) {
      return Optional.of("an unrelated volume has the replica's name");
    }
    return record
        .transfers()
        .failure()
        .or(() ->
            Optional.of("%s has not been promoted".formatted(record.source()))
                .filter(_ -> replica.role() == ReplicaView.Role.WAITING))
        .or(() ->
            Optional.of("the source's snapshots take so long that it has stretched the interval")
                .filter(_ -> replica.intervalMillis() > record.settings().intervalMillis()));
  }

  private Optional<String> lackOfSpace(SnapshotInfo newest) {
    SnapshotRecord record = newest.record();
    var placement =
        new Placement(
            context.volumes().pools().cached(),
            context.records().cached(),
            context.volumes().host().cluster().isPresent());
    Optional<String> lack = Optional.empty();
    for (SnapshotInfo.Copy copy : newest.intactCopies()) {
      try {
        long bytes = VolumeSizes.ofFile(record.sizeBytes(), context.volumes().slots()).bytes();
        var _ =
            placement.named(
                copy.label(),
                new Placement.Need(bytes, record.sectorBytes(), _ -> Optional.empty()));
        return Optional.empty();
      } catch (ArrayException e) {
        lack = Optional.ofNullable(e.getMessage());
      }
    }
    return lack;
  }

  private ReplicaReport ofSource(VolumeRecord volume, SourceRecord record) {
    Optional<Long> last = Optional.of(record.lastMillis()).filter(millis -> millis > 0);
    State state;
    if (record.peerPromoted()) {
      boolean isInUse =
          context
              .volumes()
              .host()
              .running(volume.uuid())
              .filter(one -> !one.array().incomplete().isDemoted())
              .isPresent();
      state = isInUse ? State.BOTH_PROMOTED : State.PROMOTED;
    } else if (record.refusal().isPresent()) {
      state = State.LATE;
    } else {
      state =
          stateOf(
              last, Math.max(record.sinceMillis(), record.sentMillis()), record.intervalMillis());
    }
    return new ReplicaReport(
        volume.name(),
        true,
        state,
        Optional.empty(),
        Optional.empty(),
        last.map(Instant::ofEpochMilli),
        Duration.ofMillis(record.intervalMillis()),
        OptionalInt.empty(),
        record.refusal(),
        Optional.empty());
  }

  /** A first transfer may take days, so it counts as late only when it has stopped advancing. */
  private State stateOf(Optional<Long> lastMillis, long activeMillis, long intervalMillis) {
    long age = context.now() - lastMillis.orElse(activeMillis);
    if (age > Math.max(LATE_INTERVALS * intervalMillis, MIN_LATE.toMillis())
        || age < -MAX_CLOCK_SKEW.toMillis()) {
      return State.LATE;
    }
    return lastMillis.isPresent() ? State.CURRENT : State.STARTING;
  }
}
