package io.mirrorctl.volume.replica;

import com.google.common.base.Ascii;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.volume.snapshot.SnapshotScheduler;
import io.mirrorctl.volume.space.Placement;
import io.mirrorctl.volume.state.BackgroundSteps;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaLink;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.ReplicaRecord.Pending;
import io.mirrorctl.volume.state.ReplicaRecord.Transfers;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.time.Duration;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The part of a reconciliation pass that concerns replications. The coordinator performs all steps,
 * so they fail over with that role.
 *
 * <p>Threading: one call of {@link #requestSteps} at a time, which does not block.
 */
final class ReplicaReconciler {

  /** The limit for each transfer, because a restored store can revive a shorter policy. */
  private static final int MAX_DELETIONS = 4;

  /** How long a transfer waits for its pools before it begins again in another one. */
  private static final Duration POOL_WAIT = VolumeLimits.DEFAULT_REPLACE_AFTER;

  /** How long a source that cannot be reached still counts as being in use. */
  private static final Duration CONFLICT_TIME = Duration.ofMinutes(10);

  private static final int MAX_FAILURE_LENGTH = 1000;

  private final ReplicaContext context;
  private final ReplicaSource source;
  private final SnapshotScheduler scheduler;
  private final Map<String, Long> waitingSince = new ConcurrentHashMap<>();
  private final Map<String, Long> silentSince = new ConcurrentHashMap<>();

  ReplicaReconciler(ReplicaContext context, ReplicaSource source, SnapshotScheduler scheduler) {
    this.context = context;
    this.source = source;
    this.scheduler = scheduler;
  }

  void requestSteps(BackgroundSteps steps, List<SnapshotInfo> all) {
    Replication replication = context.records().replication();
    if (!context.volumes().host().isCoordinator()) {
      return;
    }
    replication
        .replicas()
        .forEach((name, record) -> {
          if (!record.hasEnded()) {
            requestStep(steps, context.view(name, record, all));
          }
        });
    Set<UUID> sending =
        all.stream()
            .map(SnapshotInfo::record)
            .filter(one -> ReplicaIds.isTransferOf(one, one.array()))
            .map(SnapshotRecord::array)
            .collect(Collectors.toSet());
    for (VolumeRecord volume : context.records().cached().all()) {
      UUID array = volume.uuid();
      if (volume.state() == VolumeRecord.State.DELETED && replication.source(array).isPresent()) {
        steps.request(
            "source " + array,
            volume.name(),
            () -> {
              context.records().updateSource(array, _ -> Optional.empty());
              return true;
            });
      } else if (volume.exists()
          && sending.contains(array)
          && mustRelease(volume, replication, all)) {
        steps.request("source " + array, volume.name(), () -> release(volume, all));
      }
    }
  }

  /** Returns whether a volume cannot afford its transfer snapshots, or no longer needs them. */
  private boolean mustRelease(
      VolumeRecord volume, Replication replication, List<SnapshotInfo> all) {
    return source.lackOfSpace(volume).isPresent()
        || source.isOutdated(volume, replication, all)
        || (replication.source(volume.uuid()).isEmpty()
            && replication.replica(volume.name()).isEmpty());
  }

  private boolean release(VolumeRecord volume, List<SnapshotInfo> all) throws IOException {
    if (mustRelease(volume, context.latest(), all)) {
      Optional<String> lack = source.lackOfSpace(volume);
      source.change(volume.uuid(), now -> lack.map(now::withRefusal).orElse(now));
      source.deleteTransfers(volume.uuid(), all, Set.of());
    }
    return false;
  }

  private void requestStep(BackgroundSteps steps, ReplicaView replica) {
    String name = replica.name();
    switch (replica.role()) {
      case FOLLOWING -> {
        if (replica.isDue(context.now())) {
          steps.request("transfer " + name, name, () -> recording(name, this::transfer));
        }
      }
      case WAITING, PROMOTED ->
          steps.request("probe " + name + replica.role(), name, () -> recording(name, this::probe));
      case UNKNOWN, DISPLACED -> {}
    }
  }

  @FunctionalInterface
  private interface Step {
    boolean run(ReplicaView replica) throws IOException;
  }

  /** Runs a step with a current view, and stores its failure, which every node reports. */
  private boolean recording(String name, Step step) throws IOException {
    Optional<ReplicaView> replica = context.refresh(name);
    try {
      return replica.isPresent() && step.run(replica.get());
    } catch (IOException e) {
      Optional<String> failure =
          Optional.of(Ascii.truncate(String.valueOf(e.getMessage()), MAX_FAILURE_LENGTH, "..."));
      context.change(replica.orElseThrow(), now -> now.with(now.transfers().withFailure(failure)));
      throw e;
    }
  }

  /** Finds out whether the other site is in use. The backoff of the step sets the interval. */
  private boolean probe(ReplicaView replica) throws IOException {
    boolean isPromoted = replica.role() == ReplicaView.Role.PROMOTED;
    if (!isPromoted && replica.role() != ReplicaView.Role.WAITING) {
      return false;
    }
    if (replica.record().transfers().pending().isPresent()) {
      abandon(replica);
    }
    boolean isWritable = isSourceWritable(replica, isPromoted);
    context.change(
        replica,
        now -> {
          ReplicaRecord.Handover handover = now.handover();
          if (handover.sinceMillis() != replica.record().handover().sinceMillis()) {
            return now; // The volume has been demoted since the view.
          }
          return now.with(now.transfers().withFailure(Optional.empty()))
              .with(
                  isPromoted
                      ? handover.withSource(handover.following(), isWritable)
                      : handover.withSource(handover.following() || isWritable, false));
        });
    return false;
  }

  private boolean isSourceWritable(ReplicaView replica, boolean isPromoted) throws IOException {
    try {
      boolean isDemoted = context.probe(replica.record().source(), isPromoted).demoted();
      silentSince.remove(replica.name());
      return !isDemoted;
    } catch (IOException e) {
      long time = context.volumes().env().millis();
      if (time - silentSince.computeIfAbsent(replica.name(), _ -> time)
          >= CONFLICT_TIME.toMillis()) {
        context.change(
            replica, now -> now.with(now.handover().withSource(now.handover().following(), false)));
      }
      throw e;
    }
  }

  private void abandon(ReplicaView replica) throws IOException {
    Transfers old = replica.record().transfers();
    context.discard(replica.name(), old);
    context.change(
        replica,
        now ->
            now.transfers().number() == old.number()
                ? now.with(now.transfers().withPending(Optional.empty()))
                : now);
  }

  private boolean transfer(ReplicaView replica) throws IOException {
    if (replica.role() != ReplicaView.Role.FOLLOWING || !replica.isDue(context.now())) {
      return false;
    }
    context.checkRelease();
    checkNoUnclaimedFiles(replica.name());
    UUID pool = choosePool(replica);
    Optional<Pending> pending = replica.record().transfers().pending();
    try (ReplicaLink link = context.volumes().host().connect(replica.record().source().grant())) {
      ReplicaView begun =
          pending.map(Pending::pool).equals(Optional.of(pool)) ? replica : begin(replica, pool);
      try {
        new IncomingTransfer(context, link, begun).run();
      } catch (IOException e) {
        if (context.latest().replica(replica.name()).filter(replica::isSameReplica).isEmpty()) {
          context.discard(replica.name(), begun.record().transfers());
        }
        throw e;
      }
    }
    prune(replica.name());
    return true;
  }

  private void checkNoUnclaimedFiles(String name) throws IOException {
    if (context.records().cached().named(name).isEmpty()
        && context.volumes().pools().cached().unclaimedMembers(context.records().cached()).stream()
            .anyMatch(file -> file.fileName().volume().equals(name))) {
      throw ArrayException.failed(
          "the pools hold unclaimed files of a volume named %1$s, which may have been promoted; adopt them with mirrorctl assemble %1$s --remember, or delete them"
              .formatted(name));
    }
  }

  /** Records a new transfer, and returns the view that includes it. */
  private ReplicaView begin(ReplicaView replica, UUID pool) throws IOException {
    context.discard(replica.name(), replica.record().transfers());
    long number = Math.max(replica.lastNumber() + 1, replica.record().handover().wantedNumber());
    var pending =
        new Pending(context.volumes().env().random().nextLong(), pool, context.now(), 0, 0);
    ReplicaRecord record =
        context
            .change(
                replica,
                now ->
                    now.transfers().number() >= number
                        ? now
                        : now.with(
                            new Transfers(
                                number,
                                Optional.of(pending),
                                now.transfers().cycleMillis(),
                                now.transfers().failure())))
            .filter(now -> now.transfers().pending().equals(Optional.of(pending)))
            .orElseThrow(() -> new IOException("the replica has just changed"));
    return context.view(replica.name(), record, replica.snapshots());
  }

  /** Prefers the pool of the pending transfer, and then the one with the best base. */
  private UUID choosePool(ReplicaView replica) throws IOException {
    PoolListings listings = context.volumes().pools().cached();
    Optional<UUID> begun = replica.record().transfers().pending().map(Pending::pool);
    List<UUID> candidates =
        Stream.of(
                begun.stream(),
                replica.bases().stream()
                    .flatMap(one -> one.intactCopies().stream())
                    .map(SnapshotInfo.Copy::pool),
                replica.pools().stream())
            .flatMap(Function.identity())
            .distinct()
            .filter(pool -> listings.find(pool).filter(state -> !state.drained()).isPresent())
            .toList();
    Optional<UUID> usable =
        candidates.stream().filter(pool -> listings.usable(pool).isPresent()).findFirst();
    if (candidates.isEmpty()
        || usable.equals(Optional.of(candidates.getFirst()))
        || (usable.isPresent() && begun.isEmpty())) {
      waitingSince.remove(replica.name());
    } else {
      long now = context.volumes().env().millis();
      if (now - waitingSince.computeIfAbsent(replica.name(), _ -> now) < POOL_WAIT.toMillis()) {
        throw ArrayException.failed(listings.label(candidates.getFirst()) + " is unavailable");
      }
    }
    return usable
        .or(() ->
            new Placement(
                    listings,
                    context.records().cached(),
                    context.volumes().host().cluster().isPresent())
                .forSnapshot(List.of(), Set.of())
                .map(state -> state.pool().uuid()))
        .orElseThrow(() ->
            ArrayException.failed(
                "no available pool can hold snapshots; add one with mirrorctl setup --pool DISK"));
  }

  /** Returns the snapshots that a policy no longer keeps, the oldest first. */
  List<SnapshotRecord> expired(ReplicaView replica, SnapshotPolicy policy) {
    Optional<SnapshotRecord> safest =
        replica.received().stream()
            .max(
                Comparator.comparingInt((SnapshotInfo one) -> one.intactCopies().size())
                    .thenComparingLong(one -> ReplicaIds.numberOf(one.record())))
            .map(SnapshotInfo::record);
    return scheduler.expired(replica.record().series(), policy, replica.snapshots()).stream()
        .filter(one -> !safest.equals(Optional.of(one)))
        .toList();
  }

  private SnapshotPolicy policyOf(ReplicaView replica) {
    return replica
        .schedule(context.records().schedules())
        .orElse(replica.record().settings().policy());
  }

  /** Decides again before each deletion, because the policy and the pools can change meanwhile. */
  private void prune(String name) throws IOException {
    Set<UUID> tried = new HashSet<>();
    for (int deleted = 0; deleted < MAX_DELETIONS; ) {
      Optional<SnapshotRecord> next =
          context.refresh(name).stream()
              .filter(replica -> replica.role() == ReplicaView.Role.FOLLOWING)
              .flatMap(replica -> expired(replica, policyOf(replica)).stream())
              .filter(one -> !tried.contains(one.uuid()))
              .findFirst();
      if (next.isEmpty()) {
        return;
      }
      tried.add(next.get().uuid());
      deleted += context.tryDelete(next.get()) ? 1 : 0;
    }
  }
}
