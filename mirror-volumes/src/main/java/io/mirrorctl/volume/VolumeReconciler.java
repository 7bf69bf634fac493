package io.mirrorctl.volume;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.volume.lifecycle.FileAdopter;
import io.mirrorctl.volume.lifecycle.VolumeCreator;
import io.mirrorctl.volume.lifecycle.VolumeDeleter;
import io.mirrorctl.volume.lifecycle.VolumeGrower;
import io.mirrorctl.volume.replacement.MemberReplacer;
import io.mirrorctl.volume.replacement.TrashCollector;
import io.mirrorctl.volume.replica.Replicas;
import io.mirrorctl.volume.snapshot.SnapshotReconciler;
import io.mirrorctl.volume.state.BackgroundSteps;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.PoolSurvey;
import io.mirrorctl.volume.state.RunningVolume;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeHost;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Reason;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The loop that finishes interrupted work, replaces lost copies and empties the trash. Every node
 * runs it to keep its view current. A volume's {@linkplain VolumeContext#isMaintainer maintainer}
 * performs the steps that need the running array, and the {@linkplain VolumeHost#isCoordinator
 * coordinator} all others. A pass only compares values in memory, and leaves all I/O to {@link
 * BackgroundSteps}.
 *
 * <p>Threading: one pass at a time, on {@link Env#io}.
 */
public final class VolumeReconciler {
  private static final System.Logger LOG = System.getLogger(VolumeReconciler.class.getName());

  /** The interval between passes while the records are changing. */
  private static final Duration BUSY_INTERVAL = Duration.ofMillis(200);

  private static final Duration BUSY_TIME = Duration.ofSeconds(3);
  private static final Duration IDLE_INTERVAL = Duration.ofSeconds(1);
  private static final Duration LISTING_INTERVAL = Duration.ofSeconds(5);

  /** How long no host must have had a pool before it counts as removed. */
  private static final Duration POOL_REMOVAL_TIME = Duration.ofMinutes(1);

  /** How long a forgotten volume's record remains, because a missing record stops no array. */
  private static final Duration FORGOTTEN_TIME = Duration.ofMinutes(1);

  private final VolumeContext context;
  private final VolumeRecords records;
  private final VolumeCreator creator;
  private final VolumeDeleter deleter;
  private final VolumeGrower grower;
  private final FileAdopter adopter;
  private final MemberReplacer replacer;
  private final TrashCollector collector;
  private final SnapshotReconciler snapshots;
  private final Replicas replicas;
  private final BackgroundSteps steps;
  private final ReentrantLock passLock = new ReentrantLock();
  private Map<UUID, Long> unknownSince = Map.of();
  private final Map<UUID, Long> forgottenSince = new HashMap<>();
  private long seenChanges = -1;
  private long listedMillis;
  private volatile long changedMillis;
  private volatile boolean started;
  private volatile boolean closed;

  VolumeReconciler(
      VolumeContext context,
      VolumeCreator creator,
      VolumeDeleter deleter,
      VolumeGrower grower,
      FileAdopter adopter,
      MemberReplacer replacer,
      TrashCollector collector,
      SnapshotReconciler snapshots,
      Replicas replicas) {
    this.context = context;
    this.records = context.records();
    this.creator = creator;
    this.deleter = deleter;
    this.grower = grower;
    this.adopter = adopter;
    this.replacer = replacer;
    this.collector = collector;
    this.snapshots = snapshots;
    this.replicas = replicas;
    this.steps = new BackgroundSteps(context.env());
  }

  void start() {
    changedMillis = context.env().millis();
    started = true;
    repeat();
  }

  private void repeat() {
    if (!closed) {
      wake();
      boolean isBusy = context.env().millis() - changedMillis < BUSY_TIME.toMillis();
      Future<?> _ = context.env().after(isBusy ? BUSY_INTERVAL : IDLE_INTERVAL, this::repeat);
    }
  }

  /** Starts a pass, unless one is running. */
  void wake() {
    if (started) {
      context.env().ioWhenPossible(this::runPass);
    }
  }

  void close() {
    closed = true;
  }

  /** Returns why the last step for a volume failed on this node. */
  Optional<String> failure(VolumeRecord record) {
    return steps.failure(record.uuid().toString());
  }

  private void runPass() {
    if (closed || !passLock.tryLock()) {
      return;
    }
    try {
      pass();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot read the records of the volumes; will retry", e);
    } finally {
      passLock.unlock();
    }
  }

  private void pass() throws IOException {
    VolumeRecords.View current = refresh();
    boolean isCoordinator = context.host().isCoordinator();
    forgottenSince
        .keySet()
        .removeIf(
            array -> current.find(array).filter(one -> one.state() == State.FORGOTTEN).isEmpty());
    PoolListings pools = context.pools().cached();
    List<VolumeFile> lost = new ArrayList<>();
    for (VolumeRecord record : current.all()) {
      Optional<RunningVolume> running =
          record.state() == State.READY ? context.host().running(record.uuid()) : Optional.empty();
      Optional<MemberView> members = running.map(volume -> MemberView.of(volume.array()));
      members.ifPresent(snapshot ->
          record.memberFiles().stream().filter(file -> !snapshot.isInUse(file)).forEach(lost::add));
      members.ifPresent(snapshot -> replacer.observe(record, snapshot, pools));
      if (records.isBusy(record)) {
        steps.keep(record.uuid().toString());
      } else if (members.isPresent() && record.owner() == VolumeRecord.NO_OWNER) {
        if (!replacer.rules(members.get()).isSettled(record)
            && context.isMaintainer(record.uuid())) {
          request(record, () -> reconcileRunning(record, running.orElseThrow(), pools));
        }
        // A node that started later than the maintainer can have members that the maintainer lacks.
        if (!replacer.leftovers(record, members.get()).isEmpty()) {
          steps.request(
              "leftovers " + record.uuid(),
              record.name(),
              () -> replacer.removeLeftovers(record.uuid(), running.orElseThrow()));
        }
      } else if (isCoordinator) {
        requestStep(record, current);
      } else if (record.owner() == context.host().incarnation()) {
        request(record, () -> whileOwning(record, _ -> {}));
      }
    }
    replacer.setLost(lost);
    replacer.retain(current);
    if (isCoordinator && !VolumeDeleter.orphans(pools, current).isEmpty()) {
      steps.request("orphans", "the files of interrupted creates", deleter::discardOrphans);
    }
    requestTrashSteps(current, pools, isCoordinator);
    steps.endPass();
  }

  /** Reads the records if they have changed, and keeps the listings of the pools current. */
  private VolumeRecords.View refresh() throws IOException {
    long now = context.env().millis();
    long changes = records.changeCount();
    boolean hasChanged = changes != seenChanges;
    boolean isDue = hasChanged || now - listedMillis >= LISTING_INTERVAL.toMillis();
    if (hasChanged) {
      changedMillis = now;
    }
    seenChanges = changes;
    try {
      VolumeRecords.View current = records.current();
      if (isDue && (hasChanged || !context.host().pools().isEmpty())) {
        records.readDrainedPools();
        records.readFills(current);
      }
      return current;
    } finally {
      if (isDue) {
        listedMillis = now;
        context.pools().poll();
      }
    }
  }

  private void requestStep(VolumeRecord record, VolumeRecords.View current) {
    if (record.state() == State.CREATING) {
      request(record, () -> whileOwning(record, creator::resolve));
    } else if (record.owner() != VolumeRecord.NO_OWNER) {
      request(record, () -> whileOwning(record, _ -> {}));
    } else if (record.state() == State.DELETED) {
      if (record.equals(current.byKey().get(record.name()))) {
        request(
            record,
            () -> {
              deleter.releaseKey(record);
              return true;
            });
      } else if (record.trash().isEmpty()) {
        request(record, () -> collector.finishDelete(record));
      }
    } else if (record.state() == State.FORGOTTEN && record.trash().isEmpty()) {
      long now = context.env().millis();
      long since = forgottenSince.computeIfAbsent(record.uuid(), _ -> now);
      if (now - since >= FORGOTTEN_TIME.toMillis()) {
        request(record, () -> collector.finishDelete(record));
      }
    }
  }

  private void request(VolumeRecord record, BackgroundSteps.Step step) {
    steps.request(record.uuid().toString(), record.name(), step);
  }

  /** An operation that needs the ownership of a volume. */
  @FunctionalInterface
  private interface Owned {
    void run(VolumeRecords.Ownership ownership) throws IOException;
  }

  private boolean whileOwning(VolumeRecord record, Owned operation) throws IOException {
    Optional<VolumeRecords.Ownership> acquired = records.tryOwn(record.uuid());
    if (acquired.isPresent()) {
      try (var ownership = acquired.get()) {
        operation.run(ownership);
      }
    }
    return true;
  }

  private boolean reconcileRunning(VolumeRecord seen, RunningVolume running, PoolListings pools)
      throws IOException {
    VolumeRecord record = seen;
    if (pools.unclaimedMembers(records.cached()).stream()
        .anyMatch(file -> file.fileName().array().equals(seen.uuid()))) {
      record = adopter.claimUnlisted(record, PoolSurvey.take(context));
    }
    record = adopter.finishRenames(record);
    if (running.array().isReadOnly() || record.state() != State.READY) {
      return true;
    }
    replacer.reconcile(record, running);
    MemberView members = MemberView.of(running.array());
    if (record.sizeBytes() <= members.sizeBytes()
        || members.status().degraded()
        || running.array().incomplete().isSet()) {
      return true;
    }
    return whileOwning(
        record,
        ownership -> {
          long size = ownership.record().sizeBytes();
          if (size > MemberView.of(running.array()).sizeBytes()) {
            grower.grow(ownership, size);
          }
        });
  }

  private void requestTrashSteps(
      VolumeRecords.View current, PoolListings pools, boolean isCoordinator) throws IOException {
    collector.retain(current);
    Map<UUID, Long> unknown = new HashMap<>();
    Map<UUID, List<Trash>> unconditional = new TreeMap<>();
    for (VolumeRecord record : current.all()) {
      for (Trash entry : records.isBusy(record) ? List.<Trash>of() : record.trash()) {
        VolumeFile file = entry.file();
        boolean mayCollect = isCoordinator && pools.usable(file.pool()).isPresent();
        if (entry.reason() == Reason.REPLACED && pools.listed(file).isPresent()) {
          // The key changes when the volume recovers, which ends the backoff.
          String key = file.name() + collector.lackOfCopies(entry).orElse("");
          if (context.isMaintainer(record.uuid())) {
            steps.request(key, record.name(), () -> collector.collect(entry));
          } else {
            steps.request(key, record.name(), () -> explain(entry));
          }
          if (mayCollect && collector.lackOfCopies(entry).isPresent()) {
            UUID pool = file.pool();
            steps.request("fence " + pool, pools.label(pool), () -> fenceDeparted(pool));
          }
        } else if ((isCoordinator && isRemoved(file.pool(), pools, unknown))
            || hasLeftWithItsPool(entry, record)) {
          steps.request(
              file.name(),
              record.name(),
              () -> {
                collector.drop(entry);
                return true;
              });
        } else if (mayCollect && TrashCollector.isUnconditional(entry.reason())) {
          unconditional.computeIfAbsent(file.pool(), _ -> new ArrayList<>()).add(entry);
        } else if (mayCollect && pools.listed(file).isEmpty()) {
          steps.request(file.name(), record.name(), () -> collector.collect(entry));
        }
      }
    }
    unconditional.forEach((pool, entries) ->
        steps.request(pool.toString(), pools.label(pool), () -> collectAll(entries)));
    for (UUID pool : isCoordinator ? records.drainedPools() : Set.<UUID>of()) {
      if (isRemoved(pool, pools, unknown)) {
        steps.request(
            pool.toString(),
            pool.toString(),
            () -> {
              records.setDrained(pool, false);
              return true;
            });
      }
    }
    List<SnapshotInfo> all = snapshots.requestSteps(steps, pool -> isRemoved(pool, pools, unknown));
    replicas.requestSteps(steps, all);
    unknownSince = unknown;
  }

  /** The entry of such a file is dropped at once, so that nothing erases a disk that returns. */
  private boolean hasLeftWithItsPool(Trash entry, VolumeRecord record) {
    return !TrashCollector.isUnconditional(entry.reason())
        && context.host().isReplaced(entry.file().pool())
        && !entry.file().marksVacancy()
        && context.isMaintainer(record.uuid())
        && (entry.reason() == Reason.KEPT
            || context
                .host()
                .running(record.uuid())
                .flatMap(running -> MemberView.of(running.array()).knownDisk(entry.file()))
                .isEmpty());
  }

  private boolean explain(Trash entry) {
    collector.explain(entry);
    return false;
  }

  /**
   * Protects a kept file from the late removal of an expelled node, which has no ticket if that
   * node or the pool's server runs an earlier release. Returns false, because more nodes can
   * depart.
   */
  private boolean fenceDeparted(UUID pool) throws IOException {
    try {
      context.pools().run(pool, _ -> {}); // Every operation starts with the fence.
    } catch (PoolException e) {
      if (e.reason() != PoolException.Reason.UNAVAILABLE) {
        throw e;
      }
    }
    return false;
  }

  private boolean isRemoved(UUID pool, PoolListings pools, Map<UUID, Long> unknown) {
    if (pools.find(pool).isPresent()) {
      return false;
    }
    long now = context.env().millis();
    long since = unknownSince.getOrDefault(pool, now);
    unknown.put(pool, since);
    return now - since >= POOL_REMOVAL_TIME.toMillis();
  }

  /** Removes files from one pool. A file that is still open is tried again in the next pass. */
  private boolean collectAll(List<Trash> entries) throws IOException {
    Set<UUID> open = new HashSet<>();
    PoolException failure = null;
    for (Trash entry : entries) {
      UUID array = entry.file().fileName().array();
      try {
        // The later names of an array wait, because a rename may still move the file to them.
        if (!open.contains(array) && !collector.collect(entry)) {
          open.add(array);
        }
      } catch (PoolException e) {
        if (e.reason() != PoolException.Reason.FAILED) {
          throw e;
        }
        open.add(array);
        failure = e;
      }
    }
    if (failure != null) {
      throw failure;
    }
    return true;
  }
}
