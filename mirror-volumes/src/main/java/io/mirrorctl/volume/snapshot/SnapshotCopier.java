package io.mirrorctl.volume.snapshot;

import com.google.common.base.Suppliers;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.ImageFiller;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.snapshot.CopyPlan.Build;
import io.mirrorctl.volume.space.Placement;
import io.mirrorctl.volume.state.BackgroundSteps;
import io.mirrorctl.volume.state.CopyWork;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.RunningVolume;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotInfo.Copy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/**
 * Keeps the copies of snapshots in the pools of their volumes; see docs/protocols/builds.md. The
 * coordinator performs the work that each {@link CopyPlan} calls for, and every node can report it.
 *
 * <p>Threading: any thread, but one call of {@link #requestSteps} at a time. No method blocks.
 */
final class SnapshotCopier {
  /** The most rebuilds and builds that run together. */
  private static final int MAX_COPIES = 2;

  /** A shorter failure is explained by a restart, and needs no operator. */
  private static final Duration BRIEF_FAILURE = Duration.ofMinutes(2);

  private static final Duration RETRY_IF_FAILED = Duration.ofSeconds(5);
  private static final Duration RETRY_IF_IN_USE = Duration.ofMinutes(1);
  private static final Duration RETRY_IF_UNREADABLE = Duration.ofHours(1);

  /** Why work cannot proceed, as a clause. */
  private record Wait(String reason, boolean needsOperator) {}

  private record Failure(String message, long sinceMillis, long lastMillis) {}

  private record Target(SnapshotId id, UUID pool) {}

  private record Postponed(Wait cause, long untilMillis) {}

  /** What the coordinator remembers about an array for as long as it has work. */
  private static final class Progress {
    final Map<Target, Postponed> postponed = new ConcurrentHashMap<>();

    /** For each pool, the latest image all of whose data has been compared. */
    final Map<UUID, SnapshotId> verified = new ConcurrentHashMap<>();

    /**
     * The failures of the latest steps, by the pool of the build, or by the array for a removal.
     */
    final Map<UUID, Failure> failures = new ConcurrentHashMap<>();

    /**
     * For each pool, the snapshot that is built last because it kept failing. There is only one,
     * because each gap in the order of the builds costs shared blocks.
     */
    final Map<UUID, SnapshotId> last = new ConcurrentHashMap<>();

    /** Whether other copies have left no room for the next step. */
    volatile boolean isQueued;

    volatile Optional<Map.Entry<Target, Long>> offset = Optional.empty();
  }

  private final VolumeContext context;
  private final SnapshotRecords records;
  private final SnapshotCatalog catalog;
  private final Supplier<Optional<Duration>> replaceAfter;
  private final SurplusCopies surplus;
  private final Map<UUID, Progress> progress = new ConcurrentHashMap<>();
  private final Map<UUID, Long> unavailableSince = new ConcurrentHashMap<>();

  SnapshotCopier(
      VolumeContext context,
      SnapshotRecords records,
      SnapshotCatalog catalog,
      Supplier<Optional<Duration>> replaceAfter) {
    this.context = context;
    this.records = records;
    this.catalog = catalog;
    this.replaceAfter = replaceAfter;
    this.surplus = new SurplusCopies(context, records, catalog);
  }

  private List<CopyPlan> plans(List<SnapshotInfo> all) {
    VolumeRecords.View volumes = context.records().cached();
    Map<UUID, UUID> volumesBySeries = new HashMap<>();
    volumes.all().stream()
        .filter(VolumeRecord::exists)
        .forEach(one -> volumesBySeries.put(ReplicaIds.seriesOf(one.uuid()), one.uuid()));
    Map<UUID, List<SnapshotInfo>> byArray = new LinkedHashMap<>();
    for (SnapshotInfo one : all) {
      if (one.record().state() == SnapshotRecord.State.READY && !catalog.isUndescribed(one)) {
        UUID array = one.record().array();
        byArray
            .computeIfAbsent(volumesBySeries.getOrDefault(array, array), _ -> new ArrayList<>())
            .add(one);
      }
    }
    var placement =
        new Placement(context.pools().cached(), volumes, context.host().cluster().isPresent());
    return byArray.entrySet().stream()
        .map(series ->
            new CopyPlan(
                series.getValue(),
                volumes.find(series.getKey()).filter(VolumeRecord::exists),
                context.host().running(series.getKey()).map(one -> MemberView.of(one.array())),
                homeOf(series.getValue().getFirst().record()),
                placement,
                this::isLost))
        .toList();
  }

  private Optional<List<UUID>> homeOf(SnapshotRecord snapshot) {
    return context
        .records()
        .replication()
        .replica(snapshot.volume())
        .filter(replica -> replica.series().equals(snapshot.array()))
        .map(replica -> replica.settings().pools())
        .filter(pools -> !pools.isEmpty());
  }

  private boolean isLost(UUID pool) {
    Long since = unavailableSince.get(pool);
    return since != null
        && replaceAfter
            .get()
            .filter(limit -> context.env().millis() - since >= limit.toMillis())
            .isPresent();
  }

  /** Requests a step for each array whose snapshots need one, within the limit for copies. */
  void requestSteps(BackgroundSteps steps, List<SnapshotInfo> all, Predicate<UUID> isRemoved) {
    for (PoolState pool : context.pools().cached().all()) {
      unavailableSince.compute(
          pool.pool().uuid(),
          (_, since) ->
              pool.status().isPresent()
                  ? null
                  : Objects.requireNonNullElse(since, context.env().millis()));
    }
    List<CopyPlan> plans = context.host().isCoordinator() ? plans(all) : List.of();
    Set<UUID> removed =
        plans.stream()
            .flatMap(plan -> plan.series().stream())
            .flatMap(snapshot -> snapshot.copies().stream())
            .map(Copy::pool)
            .distinct()
            .filter(pool -> isRemoved.test(pool) || context.host().isReplaced(pool))
            .collect(Collectors.toSet());
    List<CopyPlan> busy =
        plans.stream()
            .filter(plan -> !plan.builds().isEmpty() || hasSurplus(plan, removed))
            .toList();
    progress.keySet().retainAll(busy.stream().map(CopyPlan::array).toList());
    if (busy.isEmpty()) {
      return;
    }
    long running =
        rebuildingVolumes() + busy.stream().filter(plan -> steps.isRunning(key(plan))).count();
    for (CopyPlan plan : busy) {
      Progress known = progress.computeIfAbsent(plan.array(), _ -> new Progress());
      Optional<Build> build = next(plan, known);
      steps.keep(key(plan));
      // A pool that is away explains its failure, and has a problem of its own.
      known
          .failures
          .keySet()
          .removeIf(key ->
              key.equals(plan.array())
                  ? !hasSurplus(plan, removed)
                  : plan.builds().stream()
                      .noneMatch(one ->
                          one.pool().equals(key)
                              && waitOf(plan, one, known, new LinkedHashMap<>()).isEmpty()));
      known.isQueued = running >= MAX_COPIES && !steps.isRunning(key(plan));
      if (running < MAX_COPIES
          && !steps.isRunning(key(plan))
          && (build.isPresent() || hasSurplus(plan, removed))) {
        steps.request(key(plan), plan.name(), () -> step(plan, build, known, removed));
        running += steps.isRunning(key(plan)) ? 1 : 0;
      }
    }
  }

  private static String key(CopyPlan plan) {
    return "copies " + plan.array();
  }

  private static boolean hasSurplus(CopyPlan plan, Set<UUID> removed) {
    return plan.series().stream()
        .flatMap(snapshot -> plan.surplus(snapshot).stream())
        .anyMatch(copy -> SurplusCopies.isRemovable(copy, removed::contains));
  }

  private long rebuildingVolumes() {
    return context.records().cached().all().stream()
        .flatMap(record -> context.host().running(record.uuid()).stream())
        .filter(running -> MemberView.of(running.array()).isRebuilding())
        .filter(running -> !running.sync().isPaused())
        .count();
  }

  private Optional<Build> next(CopyPlan plan, Progress known) {
    Map<UUID, Optional<Wait>> byPool = new LinkedHashMap<>();
    return plan.builds().stream()
        .sorted(
            Comparator.comparing((Build build) -> known.failures.containsKey(build.pool()))
                .thenComparing(build -> build.id().equals(known.last.get(build.pool()))))
        .filter(build -> waitOf(plan, build, known, byPool).isEmpty())
        .filter(build -> !hasJustFailed(build.pool(), known))
        .findFirst();
  }

  /** The other pools get their turns while one keeps failing. */
  private boolean hasJustFailed(UUID pool, Progress known) {
    Failure failure = known.failures.get(pool);
    return failure != null
        && context.env().millis() - failure.lastMillis() < RETRY_IF_FAILED.toMillis();
  }

  private Optional<Wait> waitOf(
      CopyPlan plan, Build build, Progress known, Map<UUID, Optional<Wait>> byPool) {
    if (build.snapshot().presentCopies().stream()
        .allMatch(one -> one.pool().equals(build.pool()))) {
      return Optional.of(
          new Wait("the other copies of %s are unavailable".formatted(build.id().label()), false));
    }
    return Optional.ofNullable(known.postponed.get(new Target(build.id(), build.pool())))
        .filter(postponed -> context.env().millis() < postponed.untilMillis())
        .map(Postponed::cause)
        .or(() -> byPool.computeIfAbsent(build.pool(), _ -> waitOfPool(plan, build)));
  }

  private Optional<Wait> waitOfPool(CopyPlan plan, Build build) {
    PoolListings pools = context.pools().cached();
    String label = pools.label(build.pool());
    Optional<PoolStatus> status = pools.usable(build.pool());
    if (status.isEmpty()) {
      return Optional.of(new Wait(label + " is unavailable", false));
    }
    Optional<RunningVolume> running = context.host().running(plan.array());
    Optional<VolumeFile> member = plan.memberIn(build.pool());
    if (running.isPresent() && member.isPresent() && plan.members().isPresent()) {
      MemberView members = plan.members().get();
      if (!members.isInUse(member.get())
          && plan.volume()
              .flatMap(record -> record.copy(member.get()))
              .filter(VolumeRecord.Copy::excluded)
              .isPresent()) {
        return Optional.of(
            new Wait(
                "the member in %s is out of use; re-add or replace it".formatted(label), true));
      }
      if (!members.isInSync(member.get()) || members.isRebuilding()) {
        return Optional.of(new Wait("the volume's own copies come first", false));
      }
      if (running.get().sync().isPaused()) {
        return Optional.of(new Wait("the sync of the volume is paused", false));
      }
    }
    return limitBytes(build, status.get()) < ImageFiller.MIN_LIMIT_BYTES
        ? Optional.of(lackOfSpace(label))
        : Optional.empty();
  }

  private static Wait lackOfSpace(String pool) {
    return new Wait(
        pool + " has no space to spare; enlarge it, or move or delete other data in it", true);
  }

  private static long limitBytes(Build build, PoolStatus status) {
    return SnapshotBuilder.limitBytes(status, build.snapshot().record().sizeBytes());
  }

  private boolean step(CopyPlan plan, Optional<Build> build, Progress known, Set<UUID> removed)
      throws IOException {
    UUID key = build.map(Build::pool).orElse(plan.array());
    try {
      List<String> earlier = context.host().earlierNodes();
      if (!earlier.isEmpty()) {
        throw new IOException(
            "release 0.6 still runs on %s; run mirrorctl upgrade there"
                .formatted(String.join(", ", earlier)));
      }
      if (build.isPresent()) {
        build(plan, build.get(), known);
      } else {
        surplus.remove(plan, removed::contains);
      }
      known.failures.remove(key);
      return true;
    } catch (IOException e) {
      long now = context.env().millis();
      known.failures.merge(
          key,
          new Failure(String.valueOf(e.getMessage()), now, now),
          (first, last) -> new Failure(last.message(), first.sinceMillis(), now));
      throw e;
    } finally {
      var _ = context.pools().refresh(); // The next plan must see what this step has done.
    }
  }

  private void build(CopyPlan plan, Build build, Progress known) throws IOException {
    var target = new Target(build.id(), build.pool());
    Optional<SnapshotId> verified = Optional.ofNullable(known.verified.get(build.pool()));
    long limit =
        context
            .pools()
            .refresh(build.pool())
            .usable(build.pool())
            .map(status -> limitBytes(build, status))
            .orElse(0L);
    if (limit < ImageFiller.MIN_LIMIT_BYTES) {
      return;
    }
    try {
      SnapshotBuilder.Outcome outcome =
          new SnapshotBuilder(context, records, catalog, plan, build)
              .run(plan.baseOf(build, verified, context.slots()), limit);
      known.offset = Optional.of(Map.entry(target, outcome.offset()));
      if (outcome.finished() && (outcome.base().isEmpty() || outcome.base().equals(verified))) {
        known.verified.put(build.pool(), build.id());
      }
    } catch (ArrayException e) {
      if (!build.snapshot().intactCopies().isEmpty()) {
        throw giveWay(build, known, e);
      }
      // One snapshot that cannot be read must not keep the others from being copied.
      postpone(target, new Wait(String.valueOf(e.getMessage()), true), RETRY_IF_UNREADABLE, known);
      context.pools().run(build.pool(), pool -> pool.images().builds().discardBuild(build.id()));
    } catch (PoolException e) {
      String label = context.pools().cached().label(build.pool());
      switch (e.reason()) {
        case EXISTS -> {}
        case IN_USE -> {
          if (CopyPlan.copyIn(build.snapshot(), build.pool()).filter(Copy::damaged).isEmpty()) {
            throw giveWay(build, known, e);
          }
          String reason = "a program is reading %s in %s".formatted(build.id().label(), label);
          postpone(target, new Wait(reason, false), RETRY_IF_IN_USE, known);
        }
        case NO_SPACE -> throw new IOException(lackOfSpace(label).reason(), e);
        default -> throw giveWay(build, known, e);
      }
    } catch (IOException e) {
      throw giveWay(build, known, e);
    }
  }

  /** Lets the pool's other builds pass one that keeps failing, and returns the given cause. */
  private IOException giveWay(Build build, Progress known, IOException cause) {
    Failure failure = known.failures.get(build.pool());
    if (failure != null
        && context.env().millis() - failure.sinceMillis() >= BRIEF_FAILURE.toMillis()) {
      known.last.put(build.pool(), build.id());
    }
    return cause;
  }

  private void postpone(Target target, Wait cause, Duration time, Progress known) {
    known.postponed.put(target, new Postponed(cause, context.env().millis() + time.toMillis()));
  }

  /** Returns the unfinished work for the given snapshots. */
  List<CopyWork> report(List<SnapshotInfo> all) {
    Supplier<Long> rebuilds = Suppliers.memoize(this::rebuildingVolumes);
    return context.records().isLoaded() && context.host().mayAct()
        ? plans(all).stream().flatMap(plan -> report(plan, rebuilds).stream()).toList()
        : List.of();
  }

  private Optional<CopyWork> report(CopyPlan plan, Supplier<Long> rebuilds) {
    List<String> lacking =
        plan.series().stream().filter(plan::lacksCopy).map(one -> one.record().label()).toList();
    List<String> leaving =
        plan.series().stream()
            .flatMap(snapshot -> plan.leaving(snapshot).stream())
            .filter(copy -> copy.state() == SnapshotInfo.CopyState.PRESENT)
            .map(Copy::label)
            .distinct()
            .toList();
    List<Build> builds = plan.builds();
    if (lacking.isEmpty() && leaving.isEmpty() && builds.isEmpty()) {
      return Optional.empty();
    }
    Wait state = stateOf(plan, builds, lacking.isEmpty(), rebuilds.get());
    // Every transfer would otherwise raise and end a problem.
    if (!state.needsOperator()
        && leaving.isEmpty()
        && !builds.isEmpty()
        && builds.stream().allMatch(build -> plan.isLatestReceived(build.snapshot()))) {
      return Optional.empty();
    }
    return Optional.of(
        new CopyWork(plan.name(), lacking, leaving, state.reason(), state.needsOperator()));
  }

  private Wait stateOf(CopyPlan plan, List<Build> builds, boolean hasAllCopies, long rebuilds) {
    Progress known = progress.getOrDefault(plan.array(), new Progress());
    Optional<Failure> failure =
        known.failures.values().stream().min(Comparator.comparingLong(Failure::sinceMillis));
    if (failure.isPresent()) {
      long age = context.env().millis() - failure.get().sinceMillis();
      return new Wait(failure.get().message(), age >= BRIEF_FAILURE.toMillis());
    }
    if (builds.isEmpty()) {
      return hasAllCopies
          ? new Wait("the remaining copies are verified before the old ones are removed", false)
          : new Wait(
              plan.volume().isPresent()
                  ? "the volume needs another copy in a pool on XFS with reflinks"
                  : "no other pool can hold snapshots; add one with mirrorctl setup --pool DISK",
              true);
    }
    Optional<Build> next = next(plan, known);
    if (next.isEmpty()) {
      return waitOf(plan, builds.getFirst(), known, new LinkedHashMap<>())
          .orElse(new Wait("the copying is about to continue", false));
    }
    // Only the coordinator knows which builds are running.
    if (known.isQueued || rebuilds >= MAX_COPIES) {
      return new Wait("the copies of other volumes come first", false);
    }
    Build build = next.get();
    return new Wait(
        "%s is copied to %s%s"
            .formatted(
                build.id().label(),
                context.pools().cached().label(build.pool()),
                known
                    .offset
                    .filter(last -> last.getKey().equals(new Target(build.id(), build.pool())))
                    .map(last ->
                        " (%d%%)"
                            .formatted(
                                100 * last.getValue() / build.snapshot().record().sizeBytes()))
                    .orElse("")),
        false);
  }
}
