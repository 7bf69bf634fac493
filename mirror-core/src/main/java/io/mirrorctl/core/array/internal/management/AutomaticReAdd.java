package io.mirrorctl.core.array.internal.management;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import com.google.common.collect.Sets;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.array.SyncSpace;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.DiskFailureRecorder;
import io.mirrorctl.core.array.internal.membership.DiskReAddConsensus;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.core.readd.FailedDiskMonitor;
import io.mirrorctl.core.readd.ReAddStatus;
import io.mirrorctl.core.readd.ReAddStatus.State;
import io.mirrorctl.core.readd.UnusedDisk;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/**
 * The reconciliation loop that restores an array's redundancy when a failed or missing disk
 * returns. Once a second, the loop compares the members with the {@link DiskFailureRecord} and
 * probes the disks whose failure was transient. The loop does no I/O while the array has all its
 * members and spares and is unchanged. {@link SpareRestorer} handles the disks that return as
 * spares.
 *
 * <p>The loop runs on every node of a shared array, and re-adds a disk only when the nodes agree
 * ({@link DiskReAddConsensus}).
 *
 * <p>Threading: one pass at a time, on {@link Env#io}. Any thread may call the public methods.
 */
public final class AutomaticReAdd {
  private static final System.Logger LOG = System.getLogger(AutomaticReAdd.class.getName());
  private static final Duration INTERVAL = Duration.ofSeconds(1);

  /**
   * The grace period for the other nodes to report that they are ready to re-add a returning disk.
   */
  private static final Duration PEER_GRACE_PERIOD = Duration.ofSeconds(10);

  private static final String PREVENTED_BY_PEER =
      "a node runs an earlier release or has auto-re-add off";

  private record FailureKey(UUID device, long events) {
    static FailureKey of(DiskFailureHistory history) {
      return new FailureKey(history.disk().uuid(), history.failure().before());
    }
  }

  /** The progress of one disk. */
  record Outcome(State state, String explanation, DiskRemedy remedy) {}

  /** The unused disks that a pass found, and the disks that were members at that time. */
  private record PassResult(ImmutableList<UnusedDisk> unused, ImmutableSet<String> members) {}

  private final String array;
  private final MemberSetManager members;
  private final ReAddCommands commands;
  private final DiskFailureRecorder recorder;
  private final DiskFailureRecordUpdater recordUpdater;
  private final ClusterPort cluster;
  private final DiskReAddConsensus consensus;
  private final SpareRestorer spares;
  private final DamageCheck damage;
  private final BooleanSupplier isClosing;
  private final Env env;
  private final Map<FailureKey, FailedDiskMonitor> monitors = new HashMap<>();
  private volatile PassResult lastPass = new PassResult(ImmutableList.of(), ImmutableSet.of());
  private volatile boolean enabled;
  private volatile SyncSpace space = SyncSpace.UNLIMITED;
  private long reconciledEvents = -1;
  private long lastAgreedMillis;
  private boolean lackedData;
  private String lastProblem = "";

  public AutomaticReAdd(
      String array,
      MemberSetManager members,
      ReAddCommands commands,
      DiskFailureRecordUpdater recordUpdater,
      DamageCheck damage,
      ClusterPort cluster,
      BooleanSupplier isClosing,
      Env env) {
    this.array = array;
    this.members = members;
    this.commands = commands;
    this.recorder = members.failureLog();
    this.recordUpdater = recordUpdater;
    this.cluster = cluster;
    this.consensus = members.reAddConsensus();
    this.spares = new SpareRestorer(array, members, commands, damage, cluster, isClosing, env);
    this.damage = damage;
    this.isClosing = isClosing;
    this.env = env;
  }

  /**
   * Starts the loop, which runs until the array is closed. Call this at most once, and only for a
   * writable array that has a {@link ClusterPort#failureRecording}.
   *
   * @param enabled if false, failures are still recorded, but no disk is re-added
   */
  public void start(DiskLocator locator, boolean enabled) {
    this.enabled = enabled;
    lastAgreedMillis = env.millis();
    members
        .spareAssigner()
        .setPolicy(
            enabled
                ? Optional.of(new SpareHoldPolicy(array, recordUpdater, env))
                : Optional.empty());
    env.ioWhenPossible(() -> run(locator));
    env.ioWhenPossible(() -> spares.searchUnrecorded(locator));
  }

  /**
   * Works like {@link #start(DiskLocator, boolean)} for an array that has started without a store.
   * A crash before the loop's first pass loses the causes of the failures so far.
   */
  public void start(DiskFailureRecordStore store, DiskLocator locator, boolean enabled) {
    recorder.open(store);
    start(locator, enabled);
  }

  /** Makes a disk wait until it has space for the writes that it has missed. */
  public void setSpace(SyncSpace next) {
    space = next;
  }

  /**
   * Returns whether automatic re-add is supported and enabled on all nodes of the array. Does not
   * block.
   */
  public boolean isActive() {
    return enabled && consensus.allEnabled();
  }

  /**
   * Returns the faulty and missing members that the re-add loop saw in its last pass. Does not
   * block.
   */
  public ImmutableList<ReAddStatus> status() {
    return unusedDisks().stream().map(UnusedDisk::toStatus).collect(toImmutableList());
  }

  /** Works like {@link #status}, but returns the remedies as values. */
  public ImmutableList<UnusedDisk> unusedDisks() {
    PassResult pass = lastPass;
    MemberSet set = members.current();
    ImmutableSet<String> inUse = disksOf(set.notFaulty());
    Set<String> removed = Sets.difference(pass.members(), disksOf(set.legs()));
    return pass.unused().stream()
        .filter(disk -> !inUse.contains(disk.disk()))
        .filter(disk -> disk.remedy() != DiskRemedy.REMOVE || !removed.contains(disk.disk()))
        .map(this::withCurrentRemedy)
        .collect(toImmutableList());
  }

  private static ImmutableSet<String> disksOf(List<MirrorLeg> legs) {
    return legs.stream().map(leg -> leg.member().disk()).collect(toImmutableSet());
  }

  /** Withdraws the advice to re-add a disk if read errors have occurred since the last pass. */
  private UnusedDisk withCurrentRemedy(UnusedDisk disk) {
    if (disk.remedy() != DiskRemedy.RE_ADD
        || !recordUpdater.hasUncorrectedErrors(members.current())) {
      return disk;
    }
    Outcome keep =
        manual(DiskFailureCause.SOURCE_ERRORS.description(), DiskRemedy.KEEP_AND_ADD_NEW);
    return new UnusedDisk(
        disk.disk(),
        disk.cause(),
        keep.state(),
        keep.explanation(),
        keep.remedy(),
        keep.remedy().command(array, disk.disk()));
  }

  /**
   * Returns whether all in-sync disks have been unplugged. No re-add can reopen them, so the array
   * works again only after a restart.
   */
  public boolean needsRestart() {
    List<MirrorLeg> sources = members.readable();
    return !sources.isEmpty() && sources.stream().allMatch(leg -> leg.member().isUnplugged());
  }

  /** Returns the spares that were absent when this node started the array. Does not block. */
  public ImmutableList<DiskId> missingSpares() {
    return spares.missing();
  }

  /** Returns whether a member is in use again after a transient failure. This method may block. */
  public boolean hasReturned(String disk) throws IOException {
    Optional<Member> member =
        members.current().writable().stream()
            .map(MirrorLeg::member)
            .filter(one -> one.disk().equals(disk))
            .findFirst();
    return member.isPresent()
        && recorder
            .read()
            .find(member.get().uuid())
            .filter(entry -> entry.returned() || entry.cause().isTransient())
            .isPresent();
  }

  /**
   * Returns whether a former member may hold the only readable copy of some data. A re-add would
   * discard that copy, because the rebuild marks a sector that it cannot read as bad on the
   * returning disk. This method may block.
   */
  public boolean mayDiscardOnlyCopy() throws IOException {
    MemberSet set = members.current();
    return set.hasVacantRole()
        && (recordUpdater.mayLackData(set)
            || recorder.read().disks().stream()
                .anyMatch(entry -> entry.cause() == DiskFailureCause.SOURCE_ERRORS));
  }

  /**
   * Treats the I/O errors of a failed disk as an outage, so that the loop re-adds the disk after
   * its usual checks. The caller limits how often it does so. This method may block.
   */
  public void beginRetry(String disk) throws IOException {
    changeFailure(
        disk, entry -> entry.cause() == DiskFailureCause.DISK_ERROR, DiskFailureHistory::asOutage);
  }

  /**
   * Reverts any node's {@link #beginRetry} for a disk that has not returned. This method may block.
   */
  public void cancelRetry(String disk) throws IOException {
    changeFailure(
        disk,
        entry -> entry.isRetry() && entry.cause() == DiskFailureCause.UNREACHABLE,
        entry -> entry.withCause(DiskFailureCause.DISK_ERROR));
  }

  private void changeFailure(
      String disk, Predicate<DiskFailureHistory> applies, UnaryOperator<DiskFailureHistory> change)
      throws IOException {
    for (DiskFailureHistory seen : recorder.read().disks()) {
      if (seen.disk().name().equals(disk) && applies.test(seen) && !seen.refused()) {
        recorder.update(record -> record.update(seen, change));
      }
    }
  }

  /** Returns the current record of why disks have failed. This method may block. */
  public DiskFailureRecord failureRecord() throws IOException {
    return recorder.read();
  }

  /**
   * Returns whether the members provably hold all data, so that no former member is needed: all of
   * them are in sync, without bad blocks or damaged sectors. This method may block.
   */
  public boolean holdsAllData() throws IOException {
    damage.refresh();
    MemberSet set = members.current();
    return damage.isInSync(set) && !damage.isDamaged(set);
  }

  private void run(DiskLocator locator) {
    if (isClosing.getAsBoolean()) {
      return;
    }
    try {
      reconcile(locator);
      lastProblem = "";
    } catch (IOException e) {
      if (!isClosing.getAsBoolean() && !e.toString().equals(lastProblem)) {
        LOG.log(
            Level.WARNING,
            "{0}: cannot check whether failed disks can be re-added; will retry: {1}",
            array,
            e.getMessage());
      }
      lastProblem = e.toString();
    } finally {
      Future<?> _ = env.after(INTERVAL, () -> env.ioWhenPossible(() -> run(locator)));
    }
  }

  private void reconcile(DiskLocator locator) throws IOException {
    if (enabled) {
      consensus.register();
    }
    if (isActive()) {
      lastAgreedMillis = env.millis();
    }
    spares.refreshSuperblocks();
    MemberSet set = members.current();
    recordUpdater.sampleReadErrors(set);
    // The remedy for an unused disk depends on the bad blocks, which can change without an event.
    boolean mayLackData = recordUpdater.mayLackData(set);
    if (set.isComplete()
        && set.events() == reconciledEvents
        && mayLackData == lackedData
        && !spares.isBusy()) {
      return;
    }
    DiskFailureRecord record = recordUpdater.update(set, locator);
    monitors.keySet().retainAll(record.disks().stream().map(FailureKey::of).toList());
    // Earlier releases show a baseline as an error, so a cluster stores one only if it is needed.
    if (enabled && !set.isComplete() && (!cluster.isShared() || hasSurplus(set, record))) {
      record = recordUpdater.recordBaselines(set);
    }
    Map<UUID, Outcome> futureSpares = spares.reconcile(set, record, locator, enabled);
    var next = ImmutableList.<UnusedDisk>builder();
    for (DiskId disk : findUnused(set, record)) {
      Optional<DiskFailureHistory> history = record.find(disk.uuid());
      DiskFailureCause cause =
          history
              .map(DiskFailureHistory::cause)
              .orElse(DiskFailureCause.NONE)
              .combinedWith(DiskFailureCause.UNKNOWN);
      Outcome outcome;
      if (futureSpares.containsKey(disk.uuid())) {
        outcome = futureSpares.get(disk.uuid());
      } else if (!set.hasVacantRole()) {
        outcome = withoutRole(set, cause);
      } else if (mayHoldOnlyCopy(set, cause)) {
        outcome = manual(DiskFailureCause.SOURCE_ERRORS.description(), DiskRemedy.KEEP_AND_ADD_NEW);
      } else if (!cause.isTransient()) {
        outcome = manual(cause.description(), cause.remedy());
      } else if (!enabled) {
        outcome = manual("auto-re-add is off", DiskRemedy.RE_ADD);
      } else if (cluster.isShared() && isUnplugged(set, disk)) {
        outcome = manual("it was unplugged from this host", DiskRemedy.REOPEN);
      } else {
        outcome = advance(disk, history.orElseThrow(), locator);
      }
      next.add(
          new UnusedDisk(
              disk.name(),
              cause,
              outcome.state(),
              outcome.explanation(),
              outcome.remedy(),
              outcome.remedy().command(array, disk.isIdentified() ? disk.name() : "DISK")));
    }
    publish(next.build(), set);
    removeSuperseded(set);
    reconciledEvents = set.events();
    lackedData = mayLackData;
  }

  /** Returns whether more disks may return than the array has vacant roles. */
  private static boolean hasSurplus(MemberSet set, DiskFailureRecord record) {
    return record.disks().stream().filter(entry -> entry.cause().isTransient()).count()
        > set.vacantRoles().size();
  }

  private Outcome withoutRole(MemberSet set, DiskFailureCause cause) {
    if (cause == DiskFailureCause.SOURCE_ERRORS || recordUpdater.mayLackData(set)) {
      return new Outcome(
          State.MANUAL,
          "an in-sync disk had read errors or has bad blocks, so this one may hold the only readable copy of some data",
          DiskRemedy.KEEP);
    }
    return enabled && cause.isTransient()
        ? SpareRestorer.waiting("all copies are in sync")
        : new Outcome(State.MANUAL, "the array has no vacant role for it", DiskRemedy.REMOVE);
  }

  /**
   * Returns whether a disk that failed for this cause may hold data that the array cannot read. For
   * a transient cause, the failure record decides, so that all nodes agree.
   */
  private boolean mayHoldOnlyCopy(MemberSet set, DiskFailureCause cause) {
    return cause == DiskFailureCause.SOURCE_ERRORS
        || (!cause.isTransient() && recordUpdater.mayLackData(set));
  }

  /**
   * Returns whether the disk is a member that was unplugged. In a shared array, the nodes must
   * remove an unplugged member before they can reopen the disk.
   */
  private static boolean isUnplugged(MemberSet set, DiskId disk) {
    return set.find(disk.uuid()).filter(leg -> leg.member().isUnplugged()).isPresent();
  }

  /** Returns the faulty members, and the missing members that could fill a vacant role. */
  private static List<DiskId> findUnused(MemberSet set, DiskFailureRecord record) {
    Stream<DiskId> missing =
        record.disks().stream()
            .filter(entry ->
                entry.cause() != DiskFailureCause.NONE
                    && entry.cause() != DiskFailureCause.REMOVED
                    && !entry.spare())
            .map(DiskFailureHistory::disk)
            .filter(disk -> set.hasVacantRole() && !set.has(disk.uuid()));
    return Stream.concat(
            set.legs().stream().filter(MirrorLeg::isFaulty).map(leg -> leg.member().id()), missing)
        .toList();
  }

  /**
   * Removes each faulty member whose address now belongs to another member. Two members can have
   * the same address if a node that never opened the old disk added a new disk at that address.
   */
  private void removeSuperseded(MemberSet set) throws IOException {
    for (MirrorLeg leg : set.legs()) {
      if (leg.isFaulty()
          && set.notFaulty().stream()
              .anyMatch(other -> other.member().disk().equals(leg.member().disk()))) {
        commands.detach(leg);
      }
    }
  }

  private void publish(ImmutableList<UnusedDisk> next, MemberSet set) {
    for (UnusedDisk disk : next) {
      if (!lastPass.unused().contains(disk)) {
        boolean alert =
            disk.cause() == DiskFailureCause.FLAPPING
                || disk.remedy() == DiskRemedy.KEEP_AND_ADD_NEW
                || disk.remedy() == DiskRemedy.KEEP;
        LOG.log(
            alert ? Level.WARNING : Level.INFO,
            "{0}: {1}: {2}",
            array,
            disk.disk(),
            disk.toStatus().reason());
      }
    }
    lastPass = new PassResult(next, disksOf(set.legs()));
  }

  /** Takes the next step towards re-adding a disk whose failure was transient. */
  private Outcome advance(DiskId disk, DiskFailureHistory seen, DiskLocator locator)
      throws IOException {
    FailedDiskMonitor monitor =
        monitors.computeIfAbsent(FailureKey.of(seen), _ -> new FailedDiskMonitor(locator, env));
    Optional<MirrorLeg> leg = members.current().find(disk.uuid());
    if (leg.isEmpty()
        || needsReopening(leg.get())
        || isIdleAndConnected(leg.get().member().device())) {
      monitor.poll(disk, seen.requiredStableTime());
    } else {
      monitor.reset();
    }
    Optional<DiskId> found = monitor.found();
    if (found.isPresent() && !disk.isIdentified()) {
      recorder.update(record -> record.withIdentity(found.get()));
    }
    boolean ready = monitor.isStableFor(seen.requiredStableTime()) && hasRebuildSource();
    DiskFailureHistory history = consensus.setReady(seen, ready);
    if (found.isEmpty()) {
      // A node that has just started the array needs a moment to register.
      return isActive() || env.millis() - lastAgreedMillis < PEER_GRACE_PERIOD.toMillis()
          ? waiting("it responds again")
          : manual(PREVENTED_BY_PEER, DiskRemedy.FIX_CONNECTION);
    }
    if (!hasRebuildSource()) {
      return waiting("an in-sync disk is available to rebuild it from");
    }
    if (!consensus.allReady(history)
        && monitor.isStableFor(history.requiredStableTime().plus(PEER_GRACE_PERIOD))) {
      return isActive()
          ? waiting("all nodes reach it")
          : manual(PREVENTED_BY_PEER, DiskRemedy.RE_ADD);
    }
    if (ready && isAllowed(history) && consensus.isInitiator() && monitor.isAttemptDue()) {
      try {
        attempt(found.get(), history, locator);
      } finally {
        monitor.backOff(history.cause());
      }
    }
    if (history.lastError().isEmpty()) {
      return new Outcome(
          State.RETURNING,
          "it responds again and is about to be re-added automatically",
          DiskRemedy.NONE);
    }
    return history.refused()
        ? manual(history.lastError(), ReAddAttempt.remedyFor(history.lastError()))
        : waiting("this error clears: " + history.lastError());
  }

  static boolean isIdleAndConnected(AbandonableDevice device) {
    return device.isConnected()
        && device.pendingWritesError().isEmpty()
        && device.trouble().isEmpty();
  }

  /**
   * Returns whether the member must be reopened. After a local disk is unplugged, the old file
   * descriptor never works again.
   */
  private boolean needsReopening(MirrorLeg leg) {
    return !cluster.isShared() && leg.member().isUnplugged();
  }

  private boolean hasRebuildSource() {
    return members.readable().stream()
        .map(leg -> leg.member().device())
        .anyMatch(device -> device.isConnected() && !device.isAbandoned());
  }

  private boolean isAllowed(DiskFailureHistory history) {
    return !isClosing.getAsBoolean()
        && consensus.allReady(history)
        && !recordUpdater.hasUncorrectedErrors(members.current());
  }

  private void attempt(DiskId disk, DiskFailureHistory history, DiskLocator locator)
      throws IOException {
    var guard = new ReAddAttempt(history, members, cluster, this::isAllowed);
    Optional<MirrorLeg> leg = members.current().find(disk.uuid());
    try {
      space.checkReAdd(disk.name(), history.cause() == DiskFailureCause.NO_SPACE);
      if (leg.isPresent() && !needsReopening(leg.get())) {
        commands.reAdd(leg.get().member().disk(), guard);
      } else {
        if (leg.isPresent()) {
          commands.detach(leg.get());
        }
        locator.open(disk.name(), device -> commands.reAdd(device, SearchTime.limited(env), guard));
      }
      LOG.log(Level.INFO, "{0}: {1} was re-added automatically", array, disk.name());
    } catch (IOException e) {
      boolean refused =
          e instanceof ArrayException known && known.reason() == ArrayException.Reason.PROTECTED;
      recorder.update(record ->
          record.update(
              history, entry -> entry.withLastError(String.valueOf(e.getMessage()), refused)));
    }
  }

  private static Outcome waiting(String condition) {
    return new Outcome(
        State.WAITING, "it will be re-added automatically when " + condition, DiskRemedy.WAIT);
  }

  private static Outcome manual(String reason, DiskRemedy remedy) {
    return new Outcome(State.MANUAL, "it is not re-added automatically, because " + reason, remedy);
  }
}
