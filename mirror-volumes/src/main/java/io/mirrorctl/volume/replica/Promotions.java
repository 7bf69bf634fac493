package io.mirrorctl.volume.replica;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.IncompleteFlag;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.volume.lifecycle.VolumeGrower;
import io.mirrorctl.volume.restore.Rollbacks;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.ReplicaRecord.Handover;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.ScheduleRecord;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SourceRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.Waits;
import io.mirrorctl.volume.state.WorkState;
import java.io.Closeable;
import java.io.IOException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The commands that move the use of a volume between two sites. Only they change the demoted flag.
 *
 * <p>Threading: any thread.
 */
record Promotions(
    ReplicaContext context, ReplicaSource sources, Rollbacks rollbacks, VolumeGrower grower) {

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /** How long a command waits for a transfer whose attempts fail. */
  private static final Duration FAILURE_TIME = Duration.ofMinutes(1);

  /** How long a promotion waits for the copies of its snapshot, which become its members. */
  private static final Duration COPY_TIME = Duration.ofMinutes(1);

  private static final int MAX_LAST_TRANSFERS = 3;

  /** Implements {@link Replicas#checkDemotion}. */
  VolumeRecord checkDemotion(String name, boolean force) throws IOException {
    context.checkRelease();
    VolumeRecord volume = context.records().latest().ready(name);
    context.volumes().running(volume).array().incomplete().checkClear("be demoted");
    Replication replication = context.latest();
    if (!force
        && !context.volumes().isDemoted(volume.uuid())
        && replication.source(volume.uuid()).isEmpty()
        && replication.replica(name).isEmpty()) {
      throw ArrayException.refused(
              "%1$s has no replica that could take over; set one up with mirrorctl replicate %1$s --grant, or add --force"
                  .formatted(name))
          .offering(ArrayException.Option.FORCE);
    }
    return volume;
  }

  /** Implements {@link Replicas#demote}. */
  void demote(String name, boolean force, Rollbacks.ClientBar clients)
      throws IOException, InterruptedException {
    VolumeRecord volume = checkDemotion(name, force);
    try (var ownership = context.records().own(volume, VolumeRecords.COMMAND_TIMEOUT)) {
      IncompleteFlag flag = context.volumes().running(volume).array().incomplete();
      if (flag.isDemoted()) {
        flag.setDemoted(true); // An interrupted attempt may have missed some members.
        return;
      }
      try (Closeable _ = clients.hold(name, volume.uuid())) {
        List<SnapshotInfo> all = context.snapshots().refresh();
        long time = context.now();
        context
            .records()
            .updateReplica(
                name,
                stored ->
                    stored.map(now ->
                        now.with(
                            Handover.since(
                                context.view(name, now, all).lastNumber(), time, false))));
        ownership.check();
        flag.setDemoted(true);
      }
    }
  }

  /** Implements {@link Replicas#promote}. */
  Replicas.Promoted promote(
      String name,
      Optional<String> chosen,
      boolean force,
      boolean noUndo,
      VolumeCopies.Progress progress)
      throws IOException, InterruptedException {
    Optional<ReplicaView> replica = context.refresh(name);
    Optional<VolumeRecord> volume = context.records().latest().named(name);
    if (volume.isPresent() && !isDemoted(volume.get())) {
      if (chosen.isPresent() || !wasReplicated(volume.get(), replica)) {
        throw ArrayException.failed(
            "%s is a volume that is in use, so it needs no promotion; mirrorctl rollback returns it to a snapshot"
                .formatted(name));
      }
      if (replica
          .filter(one ->
              one.role() == ReplicaView.Role.PROMOTED
                  && one.received().size() == one.snapshots().size())
          .isPresent()) {
        continuePolicy(volume.get()); // The promotion may have been interrupted.
      }
      return new Replicas.Promoted(volume.get(), false, Optional.empty(), Optional.empty());
    }
    Optional<SnapshotInfo> newest =
        replica.isPresent()
            ? replica.get().newest()
            : newestWithoutSource(name, volume, chosen.isPresent());
    if (volume.isEmpty() && replica.isEmpty() && newest.isEmpty()) {
      throw ArrayException.failed(
          "%s is not a replica; mirrorctl status lists the replicas".formatted(name));
    }
    if (chosen.isPresent()) {
      newest = Optional.of(findChosen(name, chosen.get(), force));
    } else if (!force) {
      newest = Optional.of(pullLast(name, replica, newest, part(progress, 0, 50)));
    }
    return volume.isPresent()
        ? restore(volume.get(), newest, noUndo, progress)
        : create(
            replica,
            newest.orElseThrow(() ->
                ArrayException.failed(
                    "%s cannot be promoted, because its first transfer has not finished"
                        .formatted(name))),
            part(progress, 50, 100));
  }

  /** Only a record tells whether a received snapshot is newer than a demoted volume. */
  private Optional<SnapshotInfo> newestWithoutSource(
      String name, Optional<VolumeRecord> volume, boolean isChosen) throws IOException {
    List<SnapshotInfo> all = context.snapshots().list();
    Optional<SnapshotInfo> newest = Replicas.newestReceived(name, all);
    if (volume.isEmpty() || newest.isEmpty() || isChosen) {
      return newest;
    }
    ReplicaRecord ended = context.latest().replicas().get(name);
    if (ended == null) {
      throw ArrayException.refused(
          "the record of %1$s was lost, so it is unknown whether the volume or %2$s is newer; run mirrorctl promote %3$s --force, or to keep the volume's data, first run mirrorctl replicate %1$s --forget"
              .formatted(name, describe(newest.get()), newest.get().record().label()));
    }
    return context.view(name, ended, all).newest();
  }

  /** Reports the progress of one step as a range of percentages. */
  private static VolumeCopies.Progress part(VolumeCopies.Progress whole, int from, int to) {
    return (done, total) -> whole.report(from + (to - from) * done / Math.max(1, total), 100);
  }

  private boolean isDemoted(VolumeRecord volume) throws IOException {
    return context.volumes().running(volume).array().incomplete().isDemoted();
  }

  private boolean wasReplicated(VolumeRecord volume, Optional<ReplicaView> replica)
      throws IOException {
    return replica.filter(one -> one.role() == ReplicaView.Role.PROMOTED).isPresent()
        || context.latest().source(volume.uuid()).isPresent();
  }

  private SnapshotInfo findChosen(String name, String chosen, boolean force) throws IOException {
    SnapshotInfo snapshot = context.snapshots().ready(name, chosen);
    String label = snapshot.record().label();
    if (!ReplicaIds.isReceived(snapshot.record())) {
      throw ArrayException.failed(
          "%s was not received from another site; choose a snapshot whose name begins with replica-"
              .formatted(label));
    }
    if (!force) {
      throw needsForce("writes after %s would be missing".formatted(describe(snapshot)));
    }
    return snapshot;
  }

  private static String describe(SnapshotInfo snapshot) {
    return "%s (%s)"
        .formatted(
            snapshot.record().label(), snapshot.record().time().truncatedTo(ChronoUnit.SECONDS));
  }

  private static ArrayException needsForce(String text) {
    return ArrayException.refused(text + "; to continue, add --force")
        .offering(ArrayException.Option.FORCE);
  }

  /** Returns a snapshot that was taken after this call, while the source was demoted. */
  private SnapshotInfo pullLast(
      String name,
      Optional<ReplicaView> found,
      Optional<SnapshotInfo> newest,
      VolumeCopies.Progress progress)
      throws IOException {
    String loss =
        newest
            .map(one -> "Writes after %s would be missing".formatted(describe(one)))
            .orElse("Any writes at the other site would be missing");
    ReplicaView replica =
        found.orElseThrow(() ->
            needsForce(
                "%s follows no source, so it is unknown whether another site is using it. %s"
                    .formatted(name, loss)));
    ReplicaRecord.Source source = replica.record().source();
    checkIsDemoted(source, loss);
    if (replica.role() == ReplicaView.Role.WAITING) {
      throw ArrayException.refused(
              "%s has not been seen in use since this site was demoted, so this site may have the newer data. To use this site's data, add --force; to use that of the other site, first repeat mirrorctl replicate %s --from with a new grant"
                  .formatted(source, name))
          .offering(ArrayException.Option.FORCE);
    }
    // A transfer that another coordinator has finished does not count as the last one.
    for (int attempt = 0; attempt < MAX_LAST_TRANSFERS; attempt++) {
      ReplicaView after = awaitTransfer(replica, progress);
      Optional<SnapshotInfo> last =
          after
              .newest()
              .filter(one ->
                  ReplicaIds.numberOf(one.record()) == after.record().handover().finalNumber());
      if (last.isPresent()) {
        return last.get();
      }
      checkIsDemoted(source, loss);
    }
    throw ArrayException.failed(
        "%s has sent no snapshot of its demoted volume; try again".formatted(source));
  }

  private void checkIsDemoted(ReplicaRecord.Source source, String loss) throws ArrayException {
    boolean isDemoted;
    try {
      isDemoted = context.probe(source, false).demoted();
    } catch (IOException e) {
      throw needsForce("%s cannot be reached: %s. %s".formatted(source, e.getMessage(), loss));
    }
    if (!isDemoted) {
      throw ArrayException.refused(
              "%s is still in use; first run mirrorctl demote %s there. To use both sites at once, add --force"
                  .formatted(source, source.volume()))
          .offering(ArrayException.Option.FORCE);
    }
  }

  /** Requests a transfer that begins after this call, and returns the view after it. */
  ReplicaView awaitTransfer(ReplicaView replica, VolumeCopies.Progress progress)
      throws IOException {
    String name = replica.name();
    long known = replica.lastNumber();
    long wanted =
        context
            .change(
                replica,
                now ->
                    now.with(now.transfers().withFailure(Optional.empty()))
                        .with(
                            now.handover()
                                .withNumbers(
                                    Math.max(known, now.transfers().number()) + 1,
                                    now.handover().finalNumber())))
            .orElseThrow(() -> ended(name))
            .handover()
            .wantedNumber();
    context.wake().run();
    Env env = context.volumes().env();
    for (long workingMillis = env.millis(); ; Waits.sleep(POLL_INTERVAL, env)) {
      var _ = context.records().current();
      ReplicaRecord record =
          context
              .records()
              .replication()
              .replica(name)
              .filter(replica::isSameReplica)
              .orElseThrow(() -> ended(name));
      ReplicaRecord.Transfers transfers = record.transfers();
      if (transfers.number() - (transfers.pending().isPresent() ? 1 : 0) >= wanted) {
        ReplicaView after = context.refresh(name).orElseThrow(() -> ended(name));
        if (after.newest().filter(one -> ReplicaIds.numberOf(one.record()) >= wanted).isPresent()) {
          return after;
        }
      }
      Optional<String> obstacle =
          context.view(name, record, List.of()).role() == ReplicaView.Role.FOLLOWING
              ? transfers.failure()
              : Optional.of("it does not follow its source, which has not been promoted");
      if (obstacle.isEmpty()) {
        workingMillis = env.millis();
      } else if (env.millis() - workingMillis >= FAILURE_TIME.toMillis()) {
        throw ArrayException.failed(
            "%s has received no new snapshot: %s".formatted(name, obstacle.get()));
      }
      progress.report(transfers.pending().map(ReplicaRecord.Pending::percent).orElse(0), 100);
    }
  }

  private static ArrayException ended(String name) {
    return ArrayException.failed("another command has ended the replication of " + name);
  }

  private Replicas.Promoted create(
      Optional<ReplicaView> replica, SnapshotInfo target, VolumeCopies.Progress progress)
      throws IOException {
    SnapshotInfo snapshot =
        awaitCopies(target, replica.map(ReplicaView::pools).orElse(List.of()), progress);
    int members = replica.map(one -> one.pools().size()).orElse(snapshot.copies().size());
    VolumeRecord volume =
        context.copies().continueSeries(snapshot, Math.max(1, members), progress).record();
    WorkState.CONTINUES.ifFails(() -> continuePolicy(volume));
    return new Replicas.Promoted(volume, true, Optional.of(snapshot.record()), Optional.empty());
  }

  /**
   * Gives a volume without a schedule the policy of its replica. If that policy was lost, nothing
   * expires until the operator sets one.
   */
  @CanIgnoreReturnValue
  private boolean continuePolicy(VolumeRecord volume) throws IOException {
    return context
        .records()
        .locked(_ -> {
          ReplicaRecord replica = context.records().readReplication().replicas().get(volume.name());
          if (replica != null
              && !replica.source().equals(ReplicaRecord.Source.NONE)
              && !context.records().readSchedules().containsKey(volume.uuid())) {
            var schedule = new ScheduleRecord(replica.settings().keep(), context.now());
            context.records().setSchedule(volume.uuid(), Optional.of(schedule));
          }
          return true;
        });
  }

  private SnapshotInfo awaitCopies(
      SnapshotInfo target, List<UUID> pools, VolumeCopies.Progress progress) throws IOException {
    Env env = context.volumes().env();
    long deadline = env.millis() + COPY_TIME.toMillis();
    while (true) {
      SnapshotInfo snapshot =
          context.snapshots().ready(target.record().volume(), target.record().uuid().toString());
      PoolListings listings = context.volumes().pools().cached();
      if (env.millis() >= deadline
          || snapshot.intactCopies().size()
              >= pools.stream().filter(pool -> listings.usable(pool).isPresent()).count()) {
        return snapshot;
      }
      progress.report(0, 100);
      Waits.sleep(POLL_INTERVAL.multipliedBy(5), env);
    }
  }

  /** Gives a demoted volume the data of a snapshot, if there is a newer one, and admits clients. */
  private Replicas.Promoted restore(
      VolumeRecord volume,
      Optional<SnapshotInfo> target,
      boolean noUndo,
      VolumeCopies.Progress progress)
      throws IOException, InterruptedException {
    Optional<SnapshotRecord> snapshot = target.map(SnapshotInfo::record);
    Optional<String> undo = Optional.empty();
    if (snapshot.isPresent()) {
      SnapshotRecord record = snapshot.get();
      if (record.sizeBytes()
          > MemberView.of(context.volumes().running(volume).array()).sizeBytes()) {
        long _ =
            grower.grow(context.records().latest().ready(volume.name()), record.sizeBytes(), false);
      }
      undo =
          rollbacks
              .run(
                  new VolumeCopies.Source(volume.name(), record.uuid().toString(), ""),
                  noUndo,
                  (_, _) -> barredByFlag(volume),
                  (phase, done, total) ->
                      (phase == Rollbacks.Phase.WRITING
                              ? part(progress, 75, 100)
                              : part(progress, 50, 75))
                          .report(done, total))
              .snapshots()
              .undo();
    }
    try (var ownership = context.records().own(volume, VolumeRecords.COMMAND_TIMEOUT)) {
      SourceRecord fresh = SourceRecord.since(context.now());
      sources.change(volume.uuid(), now -> fresh.withTransfer(now.intervalMillis()));
      ownership.check();
      context.volumes().running(volume).array().incomplete().setDemoted(false);
    }
    return new Replicas.Promoted(volume, false, snapshot, undo);
  }

  private Closeable barredByFlag(VolumeRecord volume) throws IOException {
    if (!isDemoted(volume)) {
      throw ArrayException.failed("another command has just promoted " + volume.name());
    }
    return () -> {};
  }
}
