package io.mirrorctl.volume.replica;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.SuperblockArrayName;
import io.mirrorctl.volume.space.Placement;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.ReplicaRecord.Settings;
import io.mirrorctl.volume.state.ReplicaRecord.Source;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.ScheduleRecord;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SourceRecord;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** The commands that begin, change and end replications. Threading: any thread. */
record ReplicaSetup(ReplicaContext context, ReplicaSource sources, ReplicaReconciler reconciler) {

  private static final int DEFAULT_COPIES = 2;

  /** Implements {@link Replicas#grant}. */
  VolumeRecord grant(String name) throws IOException {
    context.checkRelease();
    List<SnapshotInfo> all = context.snapshots().refresh();
    return context
        .records()
        .locked(current -> {
          Replication replication = context.records().readReplication();
          if (replication.replica(name).isPresent()
              && current
                  .named(name)
                  .filter(one -> !sources.isOutdated(one, replication, all))
                  .isEmpty()) {
            throw ArrayException.failed(
                "%s is a replica, and cannot be the source of another one; promote it first"
                    .formatted(name));
          }
          VolumeRecord volume = current.ready(name);
          checkHasReflinks(volume);
          if (replication.source(volume.uuid()).isEmpty()) {
            checkBudget(replication.maxSnapshots() + Replication.MAX_TRANSFER_SNAPSHOTS, current);
          }
          // A new grant must not hide that the transfers are late.
          SourceRecord first = SourceRecord.since(context.now());
          context
              .records()
              .updateSource(volume.uuid(), stored -> stored.or(() -> Optional.of(first)));
          return volume;
        });
  }

  private void checkHasReflinks(VolumeRecord volume) throws ArrayException {
    PoolListings pools = context.volumes().pools().cached();
    for (VolumeFile file : volume.memberFiles()) {
      if (pools.usable(file.pool()).filter(status -> !status.reflinks()).isPresent()) {
        throw ArrayException.failed(
            "%s cannot be replicated, because %s has no reflinks, which need XFS; move the volume to a pool that mirrorctl setup --pool DISK has formatted"
                .formatted(volume.name(), pools.label(file.pool())));
      }
    }
  }

  private void checkBudget(int needed, VolumeRecords.View current) throws IOException {
    Map<UUID, ScheduleRecord> schedules = context.records().readSchedules();
    int total =
        needed
            + current.all().stream()
                .filter(VolumeRecord::exists)
                .flatMap(volume -> Stream.ofNullable(schedules.get(volume.uuid())))
                .mapToInt(schedule -> schedule.policy().maxSnapshots())
                .sum();
    if (total > VolumeLimits.MAX_SCHEDULED) {
      throw ArrayException.failed(
          "the schedules and replicas would need up to %d snapshots, but only %d can be automatic ones; choose smaller numbers with mirrorctl snapshot VOLUME --keep POLICY"
              .formatted(total, VolumeLimits.MAX_SCHEDULED));
    }
  }

  /** Implements {@link Replicas#follow}. */
  OptionalLong follow(String name, Replicas.Options options) throws IOException {
    context.checkRelease();
    Optional<ReplicaRecord> before = context.latest().replica(name);
    Source source =
        options
            .source()
            .or(() -> before.map(ReplicaRecord::source))
            .orElseThrow(() ->
                ArrayException.failed(
                    "%1$s is not a replica; to make it one, pass the output of mirrorctl replicate VOLUME --grant at the source to mirrorctl replicate %1$s --from -"
                        .formatted(name)));
    List<SnapshotInfo> all = context.snapshots().refresh();
    Optional<VolumeRecord> volume = context.records().latest().named(name);
    boolean isNew = before.filter(old -> old.source().array().equals(source.array())).isEmpty();
    if (isNew) {
      checkName(name, volume, source);
      if (!options.force()) {
        checkKeepsHistory(name, before.isPresent() ? before : context.history(name, all), source);
      }
    }
    UUID series = seriesOf(name, volume, before, all);
    boolean isPromoted = volume.filter(one -> !context.volumes().isDemoted(one.uuid())).isPresent();
    long dataBytes = options.source().isPresent() ? probe(source, isPromoted) : 0;
    ReplicaView fresh = context.view(name, ReplicaRecord.unknown(series, 0), all);
    boolean isFirst = isNew && fresh.received().isEmpty() && volume.isEmpty();
    List<UUID> pools =
        before.isPresent()
                && options.members().isEmpty()
                && !before.get().settings().pools().isEmpty()
            ? before.get().settings().pools()
            : choosePools(fresh, before, options.members(), isFirst ? dataBytes : 0);
    long time = context.now();
    UnaryOperator<Optional<ReplicaRecord>> change =
        stored -> {
          Optional<ReplicaRecord> active = stored.filter(one -> !one.hasEnded());
          Optional<ReplicaRecord> same =
              active.filter(one ->
                  one.source().array().equals(source.array()) && one.series().equals(series));
          long since =
              stored
                  .filter(one -> one.series().equals(series))
                  .map(one -> one.handover().sinceNumber())
                  .orElse(volume.isPresent() ? fresh.lastNumber() : 0);
          Settings old = stored.map(ReplicaRecord::settings).orElse(Settings.DEFAULT);
          return Optional.of(
              new ReplicaRecord(
                  source,
                  series,
                  new Settings(
                      options.interval().map(Duration::toMillis).orElse(old.intervalMillis()),
                      options.maxBytesPerSecond().orElse(old.maxBytesPerSecond()),
                      old.keep(),
                      pools),
                  same.map(ReplicaRecord::transfers).orElse(ReplicaRecord.Transfers.NONE),
                  same.map(ReplicaRecord::handover)
                      .map(one ->
                          one.withSource(
                              one.following() || options.source().isPresent(),
                              one.sourceWritable()))
                      .orElse(ReplicaRecord.Handover.since(since, time, true))));
        };
    store(name, volume, change);
    before.filter(_ -> isNew).ifPresent(old -> context.discard(name, old.transfers()));
    return isFirst ? OptionalLong.of(dataBytes) : OptionalLong.empty();
  }

  private long probe(Source source, boolean isPromoted) throws IOException {
    try {
      return context.probe(source, isPromoted).dataBytes();
    } catch (IOException e) {
      throw ArrayException.failed("%s cannot be followed: %s".formatted(source, e.getMessage()), e);
    }
  }

  private void store(
      String name, Optional<VolumeRecord> volume, UnaryOperator<Optional<ReplicaRecord>> change)
      throws IOException {
    boolean _ =
        context
            .records()
            .locked(current -> {
              if (!current
                  .named(name)
                  .map(VolumeRecord::uuid)
                  .equals(volume.map(VolumeRecord::uuid))) {
                throw ArrayException.failed(
                    "another command has just changed %s; try again".formatted(name));
              }
              Replication before = context.records().readReplication();
              Optional<ReplicaRecord> stored = Optional.ofNullable(before.replicas().get(name));
              int needed = before.with(name, change.apply(stored).orElseThrow()).maxSnapshots();
              if (needed > before.maxSnapshots()) {
                checkBudget(needed, current);
              }
              context.records().updateReplica(name, change);
              return true;
            });
  }

  private void checkName(String name, Optional<VolumeRecord> volume, Source source)
      throws IOException {
    if (context.records().cached().find(source.array()).filter(VolumeRecord::exists).isPresent()) {
      throw ArrayException.failed(
          "the grant is for a volume of this site; run mirrorctl replicate %s --from at the other site"
              .formatted(name));
    }
    Optional<String> invalid = SuperblockArrayName.validationError(name);
    if (invalid.isPresent()) {
      throw ArrayException.failed(invalid.get());
    }
    if (volume.isEmpty()) {
      context.volumes().host().checkNewVolume(name);
    } else if (!context.volumes().running(volume.get()).array().incomplete().isDemoted()) {
      throw ArrayException.refused(
          "%1$s is a volume that is in use at this site; use another name, or if it should follow the other site, first run mirrorctl demote %1$s"
              .formatted(name));
    }
  }

  private static void checkKeepsHistory(String name, Optional<ReplicaRecord> known, Source source)
      throws ArrayException {
    if (known.isEmpty() || known.get().source().array().equals(source.array())) {
      return;
    }
    ReplicaRecord old = known.get();
    throw ArrayException.refused(
            old.source().equals(Source.NONE)
                ? "the record of %1$s was lost, so it is unknown whether its snapshots are from %2$s. They will expire under the policy %3$s, unless you first run mirrorctl snapshot %1$s --keep POLICY; to continue, add --force"
                    .formatted(name, source, old.settings().keep())
                : "%s %s another volume, %s, whose snapshots would expire as new ones arrive; use another name, or add --force"
                    .formatted(name, old.hasEnded() ? "has followed" : "follows", old.source()))
        .offering(ArrayException.Option.FORCE);
  }

  /** Continues the history under a name, even if its record has been lost. */
  private UUID seriesOf(
      String name,
      Optional<VolumeRecord> volume,
      Optional<ReplicaRecord> before,
      List<SnapshotInfo> all) {
    return volume
        .map(one -> ReplicaIds.seriesOf(one.uuid()))
        .or(() -> before.map(ReplicaRecord::series))
        .or(() -> Replicas.newestReceived(name, all).map(one -> one.record().array()))
        .orElseGet(() -> ReplicaIds.seriesOf(context.volumes().env().randomUuid()));
  }

  private List<UUID> choosePools(
      ReplicaView replica, Optional<ReplicaRecord> before, OptionalInt members, long dataBytes)
      throws IOException {
    if (replica.volume().isPresent()) {
      checkHasReflinks(replica.volume().get());
      return replica.pools();
    }
    PoolListings listings = context.volumes().pools().cached();
    var placement =
        new Placement(
            new PoolListings(
                listings.all().stream()
                    .filter(pool ->
                        pool.status().filter(one -> one.space().canPromise(dataBytes)).isPresent())
                    .toList()),
            context.records().cached(),
            context.volumes().host().cluster().isPresent());
    Set<UUID> preferred =
        Stream.concat(
                before.stream().flatMap(old -> old.settings().pools().stream()),
                replica.received().stream()
                    .flatMap(one -> one.copies().stream())
                    .map(SnapshotInfo.Copy::pool))
            .collect(Collectors.toSet());
    List<UUID> chosen = new ArrayList<>();
    for (int count = members.orElse(DEFAULT_COPIES); count > 0; count--) {
      placement.forSnapshot(chosen, preferred).ifPresent(pool -> chosen.add(pool.pool().uuid()));
    }
    if (chosen.size() < members.orElse(1)) {
      throw ArrayException.failed(
          "%s needs %s on XFS with reflinks%s, but %s; add a pool with mirrorctl setup --pool DISK, or free space in one"
              .formatted(
                  replica.name(),
                  members.orElse(1) == 1 ? "a pool" : members.getAsInt() + " separate pools",
                  dataBytes == 0
                      ? ""
                      : " and %s of unpromised space".formatted(ByteSize.format(dataBytes)),
                  chosen.isEmpty()
                      ? "none is available"
                      : "only %d can take a copy".formatted(chosen.size())));
    }
    return chosen;
  }

  /** Implements {@link Replicas#keep}. */
  Optional<List<SnapshotRecord>> keep(String name, SnapshotPolicy policy, boolean dryRun)
      throws IOException {
    Optional<ReplicaView> found =
        context
            .refreshHistory(name)
            .filter(one ->
                one.volume().isEmpty()
                    || (one.demoted().orElse(false) && !one.record().hasEnded()));
    if (found.isEmpty()) {
      return Optional.empty();
    }
    if (policy.isOff()) {
      throw ArrayException.failed(
          "the replica %1$s needs a policy, because it would fill its pools; to end the transfers, run mirrorctl replicate %1$s --forget"
              .formatted(name));
    }
    if (!dryRun) {
      store(
          name,
          found.get().volume(),
          stored ->
              stored
                  .or(() -> found.map(ReplicaView::record))
                  .map(now -> now.with(now.settings().with(policy))));
      replaceSchedule(found.get(), policy);
    }
    return Optional.of(reconciler.expired(found.get(), policy));
  }

  /** The schedule of a demoted volume takes precedence, so it must not keep the old policy. */
  private void replaceSchedule(ReplicaView replica, SnapshotPolicy policy) throws IOException {
    var schedule = new ScheduleRecord(policy.toString(), context.now());
    boolean _ =
        context
            .records()
            .locked(_ -> {
              if (replica.schedule(context.records().readSchedules()).isPresent()) {
                context
                    .records()
                    .setSchedule(replica.volume().orElseThrow().uuid(), Optional.of(schedule));
              }
              return true;
            });
  }

  /** Implements {@link Replicas#forget}. */
  void forget(String name) throws IOException {
    List<SnapshotInfo> all = context.snapshots().refresh();
    Replication before = context.latest();
    Optional<ReplicaRecord> history = context.history(name, all);
    Set<UUID> arrays =
        Stream.concat(
                context.records().latest().named(name).stream().map(VolumeRecord::uuid),
                all.stream()
                    .map(SnapshotInfo::record)
                    .filter(one -> one.volume().equals(name) && ReplicaIds.isTransfer(one.id()))
                    .map(SnapshotRecord::array))
            .collect(Collectors.toCollection(TreeSet::new));
    if (!before.replicas().containsKey(name)
        && history.isEmpty()
        && arrays.stream()
            .noneMatch(array ->
                before.source(array).isPresent()
                    || all.stream()
                        .anyMatch(one -> ReplicaIds.isTransferOf(one.record(), array)))) {
      throw ArrayException.failed(
          "%s is neither a replica nor the source of one; mirrorctl status lists them"
              .formatted(name));
    }
    context
        .records()
        .updateReplica(name, stored -> history.map(known -> stored.orElse(known).ended()));
    before.replica(name).ifPresent(old -> context.discard(name, old.transfers()));
    for (UUID array : arrays) {
      context.records().updateSource(array, _ -> Optional.empty());
      sources.deleteTransfers(array, all, Set.of());
    }
  }
}
