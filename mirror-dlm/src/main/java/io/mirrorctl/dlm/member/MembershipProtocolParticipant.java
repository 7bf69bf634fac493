package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.member.ClusterViewStore.Outcome;
import io.mirrorctl.dlm.store.StoreOp;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletionStage;
import java.util.stream.Collectors;

/**
 * This node's side of the cluster membership protocol. This class renews the node's lease and
 * ejects members that fall behind. It performs the node's part of each stage of a regroup, the
 * protocol by which the nodes agree on a new member list (view). It also removes members from the
 * view once they are confirmed dead or have left.
 *
 * <p>Threading: runs on the event loop, except that the methods used by lockspaces may be called
 * from any thread.
 */
final class MembershipProtocolParticipant implements Standing {
  private static final System.Logger LOG =
      Slf4jLoggerBridge.of(MembershipProtocolParticipant.class);

  private final MembershipStateMachine member;
  private final MemberSettings settings;
  private final FailStopEventLoop loop;
  private final Lease lease;
  private final Incarnation self;
  private final MembershipSession session;
  private final Duration sessionTimeout;
  private final LeaseRenewer renewer;
  private final MembershipChangeStageRunner stageRunner;
  private final OldReleaseRefusal oldReleases;
  private volatile Set<Long> view = Set.of();
  private volatile long nextIncarnation;
  private boolean stageRunning;
  private long epoch;
  private Stage stage = Stage.STABLE;

  /**
   * The members that have not completed the current stage of the regroup. Each entry records the
   * time at which this node last saw the member make progress.
   */
  private final Map<Incarnation, PendingStage> pendingStages = new HashMap<>();

  private boolean removing;

  private record PendingStage(long since, Optional<Stage> passed) {}

  MembershipProtocolParticipant(
      MembershipStateMachine member, ClusterJoinProcedure.Entered entered) {
    this.member = member;
    settings = member.settings();
    loop = member.loop();
    lease = member.lease();
    self = entered.id();
    oldReleases = new OldReleaseRefusal(member);
    session = entered.session();
    // Use the timeout recorded in the view, because a later connection may have a different one.
    sessionTimeout =
        Duration.ofMillis(session.viewStore().view().member(self).orElseThrow().timeoutMillis());
    renewer =
        new LeaseRenewer(
            session.store(),
            loop,
            self,
            lease,
            entered.heartbeat().renewalInterval(sessionTimeout),
            new RenewalListener());
    stageRunner =
        new MembershipChangeStageRunner(
            self,
            member.ports().listener(),
            member.ioPause(),
            loop,
            new TimeLimitedArbiterClient(member.ports().arbiter(), loop, settings),
            this::adoptView,
            member::info);
  }

  Incarnation id() {
    return self;
  }

  MembershipSession session() {
    return session;
  }

  Duration sessionTimeout() {
    return sessionTimeout;
  }

  /**
   * Starts renewing the lease.
   *
   * @param entered the time at which the commit that made this node a member was sent
   */
  void start(DualClockTimestamp entered) {
    lease.setLength(MembershipViewEntry.leaseLength(sessionTimeout.toMillis()));
    renewer.start(entered);
  }

  void stop() {
    renewer.stop();
  }

  /**
   * Returns a future that completes when this node has finished all its work for the {@code SETTLE}
   * stage of a regroup. The future may complete on any thread.
   */
  CompletionStage<Void> whenSettled() {
    return stageRunner.whenSettled();
  }

  /** Returns how many lease renewals have been attempted. */
  long renewalCount() {
    return renewer.requestedCommits();
  }

  void onReconnected() {
    long now = now();
    pendingStages.replaceAll((_, pending) -> new PendingStage(now, pending.passed()));
    renewer.renew();
  }

  private long now() {
    return member.ports().env().ticker().read();
  }

  // The lease.

  private final class RenewalListener implements LeaseRenewer.Listener {
    @Override
    public void onRenewed(DualClockTimestamp sent) {
      if (lease.isValid()) {
        haltOnFailure(member.ioPause().release(HoldCause.LEASE));
      }
      ejectLaggingMembers(sent.nanos());
    }

    @Override
    public void onLeaseExpired() {
      boolean doesIo =
          member.phase() == MembershipStateMachine.Phase.JOINING
              || member.phase() == MembershipStateMachine.Phase.MEMBER;
      if (doesIo && !member.ioPause().causes().contains(HoldCause.LEASE)) {
        LOG.log(Level.WARNING, "{0}: the lease has expired, so I/O is paused", self);
        haltOnFailure(member.ioPause().pause(HoldCause.LEASE));
      }
    }

    @Override
    public void onLeaseRevoked() {
      member.haltWithRecordedCause(HaltCode.REMOVED, "its lease cannot be renewed");
    }
  }

  /**
   * Ejects the members that are late in renewing their lease or in completing a stage of a regroup.
   * The deadlines are compared with the moment at which this node sent its last successful renewal,
   * not with the current time. ZooKeeper's reply to that renewal guarantees that this node has seen
   * all events that occurred before the renewal was sent. Using the current time could eject a
   * healthy node, because newer events may still be queued after a process pause.
   */
  private void ejectLaggingMembers(long sent) {
    ClusterView view = session.viewStore().view();
    Optional<MembershipViewEntry> me = view.member(self);
    if (!session.viewStore().isFresh() || me.isEmpty() || !me.get().isParticipating()) {
      return;
    }
    for (MembershipViewEntry other : view.members()) {
      if (other.id().equals(self)
          || other.hasDeparted()
          || session.peers().isUnableToRenew(other.id())) {
        continue;
      }
      Duration silence = session.peers().sinceRenewal(other.id(), sent);
      Duration limit = Duration.ofMillis(other.timeoutMillis()).plus(settings.ioMargin());
      if (silence.compareTo(limit) > 0) {
        var _ =
            member
                .operations()
                .markEjected(
                    other.id(), "no renewal of its lease in %d ms".formatted(silence.toMillis()));
      } else if (isLagging(view, other, sent)) {
        var _ =
            member
                .operations()
                .markEjected(
                    other.id(),
                    "it has not completed %s of epoch %d in %d ms"
                        .formatted(view.stage(), view.epoch(), settings.stageLimit().toMillis()));
      }
    }
    if (isLagging(view, me.get(), sent)) {
      member.halt(
          HaltCode.STALLED,
          "%s of epoch %d was not completed in %d ms"
              .formatted(view.stage(), view.epoch(), settings.stageLimit().toMillis()));
    }
  }

  private boolean isLagging(ClusterView view, MembershipViewEntry other, long at) {
    PendingStage pending = pendingStages.get(other.id());
    return pending != null && at - pending.since() > stageTimeout(view).toNanos();
  }

  /**
   * Updates the recorded progress of each member through the stages of a membership change
   * (regroup). A stalled node's timeout keeps running even if the regroup restarts.
   */
  private void recordProgress(ClusterView newer, boolean sameEpoch) {
    long now = now();
    Map<Incarnation, PendingStage> before = Map.copyOf(pendingStages);
    pendingStages.clear();
    for (MembershipViewEntry other : newer.members()) {
      if (!newer.isStable() && other.isParticipating() && !other.hasCompleted(newer.stage())) {
        PendingStage pending = before.get(other.id());
        boolean stuck =
            pending != null
                && (sameEpoch
                    ? other.completedStage().equals(pending.passed())
                    : other.completedStage().isEmpty());
        pendingStages.put(
            other.id(), new PendingStage(stuck ? pending.since() : now, other.completedStage()));
      }
    }
  }

  private Duration stageTimeout(ClusterView view) {
    return view.stage() == Stage.HOLD && view.arbitrate()
        ? settings.stageLimit().plus(settings.arbitrationTimeout())
        : settings.stageLimit();
  }

  private boolean hasEnded() {
    return member.phase() == MembershipStateMachine.Phase.ENDED;
  }

  private void haltOnFailure(CompletionStage<Void> callback) {
    loop.whenCompleteOnLoop(
        callback,
        (_, failure) -> {
          if (failure != null && !hasEnded()) {
            member.onCallbackFailed(failure);
          }
        });
  }

  // Regroups.

  void onViewChanged(ClusterView newer) {
    boolean sameEpoch = newer.epoch() == epoch;
    recordProgress(newer, sameEpoch);
    if (!sameEpoch || newer.stage() != stage) {
      epoch = newer.epoch();
      stage = newer.stage();
      LOG.log(Level.DEBUG, "{0}: epoch {1,number,#}, {2}: {3}", self, epoch, stage, newer.cause());
    }
    if (stageRunning && !sameEpoch) {
      try {
        member.ports().listener().regroupRestarted(epoch);
      } catch (RuntimeException e) {
        member.onCallbackFailed(e);
        return;
      }
    }
    stageRunner.onViewChanged(newer);
    runCurrentStage(newer);
    removeDepartedMembers(newer);
  }

  /**
   * Performs this node's part of the current regroup stage, unless that part is already running or
   * complete.
   */
  private void runCurrentStage(ClusterView now) {
    Optional<MembershipViewEntry> me = now.member(self);
    if (stageRunning
        || now.isStable()
        || me.isEmpty()
        || !me.get().isParticipating()
        || me.get().hasCompleted(now.stage())
        || (now.stage() == Stage.SETTLE && member.isLeavingOrStopping())) {
      return;
    }
    stageRunning = true;
    try {
      loop.whenCompleteOnLoop(
          stageRunner.run(now), (vote, failure) -> onStageFinished(now, vote, failure));
    } catch (RuntimeException e) {
      onStageFinished(now, null, e);
    }
  }

  private void onStageFinished(ClusterView at, MembershipViewEntry.Vote vote, Throwable failure) {
    if (hasEnded()) {
      return;
    }
    // The outcome of a stage that has since been restarted is irrelevant.
    if (failure != null && at.epoch() == epoch) {
      member.onCallbackFailed(failure);
      return;
    }
    loop.whenComplete(
        member.changeView(now ->
            ClusterViewTransitionRules.completeStage(now, self, at.epoch(), at.stage(), vote)),
        outcome -> {
          // Any other outcome means that this node's membership has ended. Other nodes may know
          // that this node has completed the stage, so this node does no more work.
          if (outcome instanceof Outcome.Done) {
            stageRunning = false;
            if (!hasEnded()) {
              runCurrentStage(session.viewStore().view());
            }
          }
        });
  }

  /**
   * Updates the view to exclude the members that are confirmed dead, have left or are unreachable,
   * and refuses old releases.
   */
  void removeDepartedMembers(ClusterView now) {
    Optional<String> ejectionReason = session.peers().ejectionReason(self);
    if (ejectionReason.isPresent() && !hasEnded()) {
      member.onEjected(ejectionReason.get());
      return;
    }
    if (!hasEnded()) {
      oldReleases.check(self, now);
    }
    if (removing
        || hasEnded()
        || !now.member(self).map(MembershipViewEntry::isParticipating).orElse(false)) {
      return;
    }
    if (!session.deathDetector().nextView(now).equals(now)) {
      removing = true;
      loop.whenComplete(
          member.changeView(newest -> session.deathDetector().nextView(newest)),
          outcome -> {
            removing = false;
            if (outcome instanceof Outcome.Done && !hasEnded()) {
              // Handle the changes that arrived in the meantime.
              removeDepartedMembers(session.viewStore().view());
            }
          });
    }
  }

  private void adoptView(ClusterView newer) {
    Set<Long> incarnations =
        newer.active().stream().map(Incarnation::number).collect(Collectors.toUnmodifiableSet());
    boolean differs = !incarnations.equals(view);
    view = incarnations;
    nextIncarnation = newer.nextIncarnation();
    if (differs) {
      member.runOnViewChange();
    }
  }

  // Methods for the lockspaces.

  @Override
  public int node() {
    return self.node();
  }

  @Override
  public long incarnation() {
    return self.number();
  }

  @Override
  public StoreOp.Check check() {
    return new StoreOp.Check(MembershipZnodes.node(self), 0);
  }

  @Override
  public Set<Long> view() {
    return view;
  }

  @Override
  public long nextIncarnation() {
    return nextIncarnation;
  }

  @Override
  public Optional<String> end() {
    return member.endReason();
  }

  @Override
  public boolean hasLease() {
    return lease.isValid();
  }

  @Override
  public void membershipRevoked(String found) {
    loop.hop(() -> member.haltWithRecordedCause(HaltCode.OVERTURNED, found));
  }

  @Override
  public void lockspaceFailed(String why) {
    loop.hop(() -> member.halt(HaltCode.CALLBACK_FAILED, why));
  }
}
