package io.mirrorctl.core.array.internal.management;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.management.AutomaticReAdd.Outcome;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.DiskReAddConsensus;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.core.readd.FailedDiskMonitor;
import io.mirrorctl.core.readd.ReAddStatus.State;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;

/**
 * The part of {@link AutomaticReAdd} that restores an array's spares. See "Spares" in
 * docs/protocols/array.md. It takes back three kinds of disk:
 *
 * <ul>
 *   <li>A spare that was absent when this node started the array. The other nodes may still have
 *       it, so this node acts alone.
 *   <li>A spare that failed for a transient cause, when all nodes agree.
 *   <li>A member that failed for a transient cause and was replaced, when all nodes agree and the
 *       array provably does not need its data.
 * </ul>
 *
 * <p>Threading: the passes of the loop run one at a time. Any thread may call {@link #missing}.
 */
final class SpareRestorer {
  private static final System.Logger LOG = System.getLogger(SpareRestorer.class.getName());
  private static final Duration SEARCH_INTERVAL = Duration.ofSeconds(5);

  /** Repeated failures do not extend this time, because no client waits for a spare. */
  private static final Duration STABLE_TIME = Duration.ofSeconds(2);

  private final String array;
  private final MemberSetManager members;
  private final ReAddCommands commands;
  private final DiskReAddConsensus consensus;
  private final DamageCheck damage;
  private final ClusterPort cluster;
  private final BooleanSupplier isClosing;
  private final Env env;
  private final Map<UUID, FailedDiskMonitor> monitors = new HashMap<>();
  private volatile ImmutableList<DiskId> missing = ImmutableList.of();
  private volatile boolean foundSpare;
  private long refreshedEvents = -1;

  SpareRestorer(
      String array,
      MemberSetManager members,
      ReAddCommands commands,
      DamageCheck damage,
      ClusterPort cluster,
      BooleanSupplier isClosing,
      Env env) {
    this.array = array;
    this.members = members;
    this.commands = commands;
    this.consensus = members.reAddConsensus();
    this.damage = damage;
    this.cluster = cluster;
    this.isClosing = isClosing;
    this.env = env;
  }

  /** Returns the spares and imminent spares that this node lacks, even as faulty members. */
  ImmutableList<DiskId> missing() {
    MemberSet set = members.current();
    return missing.stream().filter(disk -> !set.has(disk.uuid())).collect(toImmutableList());
  }

  /** Returns whether {@link #reconcile} has work even though the array is unchanged. */
  boolean isBusy() {
    return foundSpare || !monitors.isEmpty();
  }

  /**
   * Keeps looking for a spare that has been absent ever since the record was created. The
   * superblocks show only that a device number is unaccounted for.
   */
  void searchUnrecorded(DiskLocator locator) {
    MemberSet set = members.current();
    Superblock any = set.superblock();
    if (isClosing.getAsBoolean()
        || IntStream.range(0, any.devRoles().length())
            .noneMatch(number ->
                any.roleOf(number) == Superblock.ROLE_SPARE
                    && set.findByNumber(number).isEmpty())) {
      return;
    }
    try {
      for (DiskId disk : locator.findListedSpares()) {
        members
            .failureLog()
            .update(record ->
                record.find(disk.uuid()).isPresent()
                    ? record
                    : record.withDiskInUse(disk, set.events()).withSpare(disk, true));
        foundSpare = true;
      }
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: cannot record a spare: {1}", array, e.getMessage());
    }
    Future<?> _ =
        env.after(SEARCH_INTERVAL, () -> env.ioWhenPossible(() -> searchUnrecorded(locator)));
  }

  /**
   * Updates the superblock of a spare that has missed membership changes, because earlier releases
   * would treat that spare as faulty. A spare that misses this change too waits for the next one.
   */
  void refreshSuperblocks() throws IOException {
    if (members.current().events() != refreshedEvents && hasOutdatedSpare()) {
      refreshedEvents = members.change(set -> set, () -> !hasOutdatedSpare()).events();
    }
  }

  private boolean hasOutdatedSpare() {
    MemberSet set = members.current();
    return !isClosing.getAsBoolean()
        && consensus.isInitiator()
        && set.spares().stream()
            .map(MirrorLeg::member)
            .anyMatch(spare ->
                spare.superblock().events() < set.events() && spare.device().isAvailable());
  }

  /**
   * Takes the next step for each disk that may become a spare, and returns its progress.
   *
   * @param enabled whether failed disks may be re-added automatically
   */
  Map<UUID, Outcome> reconcile(
      MemberSet set, DiskFailureRecord record, DiskLocator locator, boolean enabled)
      throws IOException {
    foundSpare = false;
    List<DiskFailureHistory> candidates =
        record.disks().stream().filter(entry -> isCandidate(entry, set, locator, enabled)).toList();
    monitors.keySet().retainAll(candidates.stream().map(entry -> entry.disk().uuid()).toList());
    var absent = ImmutableList.<DiskId>builder();
    Map<UUID, Outcome> outcomes = new HashMap<>();
    for (DiskFailureHistory entry : candidates) {
      Outcome outcome = advance(entry, locator);
      boolean isImminent =
          outcome.state() == State.WAITING && monitorOf(entry, locator).found().isPresent();
      if (entry.spare() || (isImminent && set.isComplete())) {
        absent.add(entry.disk());
      }
      // While a role is vacant, the operator needs advice on filling it instead.
      if (entry.spare() || !set.hasVacantRole()) {
        outcomes.put(entry.disk().uuid(), outcome);
      }
    }
    missing = absent.build();
    for (DiskFailureHistory entry : record.disks()) {
      Optional<MirrorLeg> leg = members.current().find(entry.disk().uuid());
      if (entry.isDismissedSpare() && leg.filter(MirrorLeg::isSpare).isPresent()) {
        commands.detach(leg.get()); // The operator's command ran while the spare was absent.
      }
    }
    return outcomes;
  }

  private boolean isCandidate(
      DiskFailureHistory entry, MemberSet set, DiskLocator locator, boolean enabled) {
    Optional<MirrorLeg> leg = set.find(entry.disk().uuid());
    if (!entry.mayBecomeSpare()
        || leg.filter(one -> !one.isFaulty()).isPresent()
        || (cluster.isShared() && leg.filter(one -> one.member().isUnplugged()).isPresent())) {
      return false;
    }
    return entry.cause() == DiskFailureCause.NONE
        ? !SpareReturnAttempt.isExcluded(entry, set) && !locator.isOmitted(entry.disk().name())
        : enabled;
  }

  private FailedDiskMonitor monitorOf(DiskFailureHistory entry, DiskLocator locator) {
    return monitors.computeIfAbsent(entry.disk().uuid(), _ -> new FailedDiskMonitor(locator, env));
  }

  private Outcome advance(DiskFailureHistory seen, DiskLocator locator) throws IOException {
    FailedDiskMonitor monitor = monitorOf(seen, locator);
    MemberSet set = members.current();
    Optional<MirrorLeg> leg = set.find(seen.disk().uuid());
    if (leg.isEmpty()
        || leg.get().member().isUnplugged()
        || AutomaticReAdd.isIdleAndConnected(leg.get().member().device())) {
      monitor.poll(seen.disk(), STABLE_TIME);
    } else {
      monitor.reset();
    }
    boolean ready = monitor.isStableFor(STABLE_TIME) && isDispensable(seen);
    boolean actsAlone = seen.cause() == DiskFailureCause.NONE;
    DiskFailureHistory history = actsAlone ? seen : consensus.setReady(seen, ready);
    if (ready
        && (actsAlone || (isAllowed(history) && consensus.isInitiator()))
        && monitor.isAttemptDue()) {
      try {
        attempt(monitor.found().orElseThrow(), history, locator);
      } finally {
        monitor.backOffBriefly();
      }
    }
    if (!history.spare() && damage.isDamaged(set)) {
      return new Outcome(
          State.MANUAL,
          "the array has bad blocks, read errors or damaged sectors, so this disk may hold the only good copy of some data",
          DiskRemedy.KEEP);
    }
    if (history.refused()) {
      return new Outcome(
          State.MANUAL,
          "it does not become a spare automatically, because " + history.lastError(),
          DiskRemedy.REMOVE);
    }
    return waiting(
        monitor.found().isEmpty()
            ? "it responds again"
            : !isDispensable(history)
                ? "all copies are in sync"
                : history.lastError().isEmpty()
                    ? "all nodes reach it and have auto-re-add on"
                    : "this error clears: " + history.lastError());
  }

  static Outcome waiting(String condition) {
    return new Outcome(
        State.WAITING, "it will become a spare automatically when " + condition, DiskRemedy.NONE);
  }

  /** Returns whether the disk holds no data that the array might lack. */
  private boolean isDispensable(DiskFailureHistory disk) {
    MemberSet set = members.current();
    return disk.spare() || (damage.isInSync(set) && !damage.isDamaged(set));
  }

  private boolean isAllowed(DiskFailureHistory history) {
    return !isClosing.getAsBoolean()
        && history.mayBecomeSpare()
        && consensus.allReady(history)
        && isDispensable(history);
  }

  private void attempt(DiskId disk, DiskFailureHistory history, DiskLocator locator)
      throws IOException {
    var guard = new SpareReturnAttempt(history, members, cluster, damage, this::isAllowed);
    Optional<MirrorLeg> leg = members.current().find(disk.uuid());
    try {
      if (leg.isPresent() && !leg.get().member().isUnplugged()) {
        commands.makeSpare(leg.get().member().disk(), guard);
      } else {
        if (leg.isPresent()) {
          commands.detach(leg.get());
        }
        locator.open(disk.name(), device -> commands.makeSpare(device, guard));
      }
      LOG.log(Level.INFO, "{0}: {1} has returned and is a spare now", array, disk.name());
    } catch (IOException e) {
      String error = String.valueOf(e.getMessage());
      boolean refused =
          e instanceof ArrayException known && known.reason() == ArrayException.Reason.PROTECTED;
      if (!error.equals(history.lastError())) {
        LOG.log(Level.INFO, "{0}: {1} cannot become a spare yet: {2}", array, disk.name(), error);
      }
      members
          .failureLog()
          .update(record -> record.update(history, entry -> entry.withLastError(error, refused)));
    }
  }
}
