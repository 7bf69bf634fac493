package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.log.DlmLogger;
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
 * This node's participant in the cluster membership protocol. This class renews the node's lease
 * and ejects members that fall behind. It performs the node's part of each stage of a regroup, in
 * which the nodes agree on a new member list (view). It also removes members from the view once
 * they are confirmed dead or have left.
 *
 * <p>Threading: runs on the event loop, except that the methods used by lockspaces may be called
 * from any thread.
 */
final class MembershipProtocolParticipant implements Standing {
  private static final System.Logger LOG = DlmLogger.of(MembershipProtocolParticipant.class);

  private final MembershipStateMachine member;
  private final MemberSettings settings;
  private final FailStopEventLoop loop;
  private final Lease lease;
  private final Incarnation self;
  private final MembershipSession link;
  private final Duration sessionTimeout;
  private final LeaseRenewer renewals;
  private final MembershipChangeStageRunner work;
  private volatile Set<Long> view = Set.of();
  private volatile long nextIncarnation;
  private boolean working;
  private long epoch;
  private Stage stage = Stage.STABLE;

  /**
   * The members that have not completed the current stage of the regroup. Each entry records when
   * this node last saw the member make progress.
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
    link = entered.link();
    // Use the timeout recorded in the view, because a later connection may have a different one.
    sessionTimeout =
        Duration.ofMillis(link.view().view().member(self).orElseThrow().timeoutMillis());
    renewals =
        new LeaseRenewer(
            link.store(),
            loop,
            self,
            lease,
            entered.heartbeat().renewalInterval(sessionTimeout),
            new RenewalListener());
    work =
        new MembershipChangeStageRunner(
            self,
            member.ports().listener(),
            member.gate(),
            loop,
            new TimeLimitedArbiterClient(member.ports().arbiter(), loop, settings),
            this::adoptView,
            member::info);
  }

  Incarnation id() {
    return self;
  }

  MembershipSession link() {
    return link;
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
    renewals.start(entered);
  }

  void stop() {
    renewals.stop();
  }

  /**
   * Returns a future that completes when this node has finished all its work for the {@code SETTLE}
   * stage of a regroup. The future may complete on any thread.
   */
  CompletionStage<Void> settled() {
    return work.settled();
  }

  /** Returns the number of commits that were requested to renew the lease. */
  long renewals() {
    return renewals.requestedCommits();
  }

  void reconnected() {
    long now = now();
    pendingStages.replaceAll((_, debt) -> new PendingStage(now, debt.passed()));
    renewals.renew();
  }

  private long now() {
    return member.ports().env().ticker().read();
  }

  // The lease.

  private final class RenewalListener implements LeaseRenewer.Listener {
    @Override
    public void renewed(DualClockTimestamp sent) {
      if (lease.isValid()) {
        watched(member.gate().release(HoldCause.LEASE));
      }
      ejectLaggingMembers(sent.nanos());
    }

    @Override
    public void leaseExpired() {
      boolean doesIo =
          member.phase() == MembershipStateMachine.Phase.JOINING
              || member.phase() == MembershipStateMachine.Phase.MEMBER;
      if (doesIo && !member.gate().causes().contains(HoldCause.LEASE)) {
        LOG.log(Level.WARNING, "{0}: the lease has expired, so I/O is paused", self);
        watched(member.gate().hold(HoldCause.LEASE));
      }
    }

    @Override
    public void leaseRevoked() {
      member.haltWithRecordedCause(HaltCode.REMOVED, "its lease cannot be renewed");
    }
  }

  /**
   * Ejects the members that are late in renewing their lease or in completing a stage of a regroup.
   * Deadlines are compared not with the current time, but with the time at which this node sent its
   * last successful lease renewal. When ZooKeeper replies to a renewal, this node has already
   * received all events from before the renewal was sent. If this node was paused, more recent
   * events may still be waiting in the event loop's queue.
   */
  private void ejectLaggingMembers(long sent) {
    ClusterView view = link.view().view();
    Optional<MembershipViewEntry> me = view.member(self);
    if (!link.view().isFresh() || me.isEmpty() || !me.get().takesPart()) {
      return;
    }
    for (MembershipViewEntry other : view.members()) {
      if (other.id().equals(self) || other.isOut() || link.peers().isUnableToRenew(other.id())) {
        continue;
      }
      Duration silent = link.peers().sinceRenewal(other.id(), sent);
      Duration limit = Duration.ofMillis(other.timeoutMillis()).plus(settings.ioMargin());
      if (silent.compareTo(limit) > 0) {
        var _ =
            member
                .services()
                .poison(
                    other.id(), "no renewal of its lease in %d ms".formatted(silent.toMillis()));
      } else if (lags(view, other, sent)) {
        var _ =
            member
                .services()
                .poison(
                    other.id(),
                    "it has not completed %s of epoch %d in %d ms"
                        .formatted(view.stage(), view.epoch(), settings.stageLimit().toMillis()));
      }
    }
    if (lags(view, me.get(), sent)) {
      member.halt(
          HaltCode.STALLED,
          "%s of epoch %d was not completed in %d ms"
              .formatted(view.stage(), view.epoch(), settings.stageLimit().toMillis()));
    }
  }

  private boolean lags(ClusterView view, MembershipViewEntry other, long at) {
    PendingStage debt = pendingStages.get(other.id());
    return debt != null && at - debt.since() > stageLimit(view).toNanos();
  }

  /**
   * Updates the recorded progress of each member through the stages of a membership change
   * (regroup). If the regroup restarts, a member that has made no progress does not get a new
   * timeout.
   */
  private void noteProgress(ClusterView newer, boolean sameEpoch) {
    long now = now();
    Map<Incarnation, PendingStage> before = Map.copyOf(pendingStages);
    pendingStages.clear();
    for (MembershipViewEntry other : newer.members()) {
      if (!newer.stable() && other.takesPart() && !other.hasPassed(newer.stage())) {
        PendingStage debt = before.get(other.id());
        boolean stuck =
            debt != null
                && (sameEpoch ? other.passed().equals(debt.passed()) : other.passed().isEmpty());
        pendingStages.put(other.id(), new PendingStage(stuck ? debt.since() : now, other.passed()));
      }
    }
  }

  private Duration stageLimit(ClusterView view) {
    return view.stage() == Stage.HOLD && view.arbitrate()
        ? settings.stageLimit().plus(settings.arbitrationTimeout())
        : settings.stageLimit();
  }

  private boolean isOver() {
    return member.phase() == MembershipStateMachine.Phase.OVER;
  }

  private void watched(CompletionStage<Void> callback) {
    loop.then(
        callback,
        (_, failure) -> {
          if (failure != null && !isOver()) {
            member.callbackFailed(failure);
          }
        });
  }

  // Regroups.

  void viewChanged(ClusterView newer) {
    boolean sameEpoch = newer.epoch() == epoch;
    noteProgress(newer, sameEpoch);
    if (!sameEpoch || newer.stage() != stage) {
      epoch = newer.epoch();
      stage = newer.stage();
      LOG.log(Level.DEBUG, "{0}: epoch {1,number,#}, {2}: {3}", self, epoch, stage, newer.cause());
    }
    if (working && !sameEpoch) {
      try {
        member.ports().listener().regroupRestarted(epoch);
      } catch (RuntimeException e) {
        member.callbackFailed(e);
        return;
      }
    }
    work.viewChanged(newer);
    drive(newer);
    act(newer);
  }

  /**
   * Performs this node's part of the current regroup stage, unless that part is already running or
   * complete.
   */
  private void drive(ClusterView now) {
    Optional<MembershipViewEntry> me = now.member(self);
    if (working
        || now.stable()
        || me.isEmpty()
        || !me.get().takesPart()
        || me.get().hasPassed(now.stage())
        || (now.stage() == Stage.SETTLE && member.isLeavingOrStopping())) {
      return;
    }
    working = true;
    try {
      loop.then(work.run(now), (vote, failure) -> onStageFinished(now, vote, failure));
    } catch (RuntimeException e) {
      onStageFinished(now, null, e);
    }
  }

  private void onStageFinished(ClusterView at, MembershipViewEntry.Vote vote, Throwable failure) {
    if (isOver()) {
      return;
    }
    // The outcome of a stage that has since been restarted is irrelevant.
    if (failure != null && at.epoch() == epoch) {
      member.callbackFailed(failure);
      return;
    }
    loop.when(
        member.change(
            now -> ClusterViewTransitionRules.passed(now, self, at.epoch(), at.stage(), vote)),
        outcome -> {
          // Any other outcome means that this node's membership has ended. Other nodes may know
          // that this node has completed the stage, so this node does no more work.
          if (outcome instanceof Outcome.Done) {
            working = false;
            if (!isOver()) {
              drive(link.view().view());
            }
          }
        });
  }

  /**
   * Updates the view to exclude the members that are confirmed dead, have left or are unreachable.
   */
  void act(ClusterView now) {
    Optional<String> poison = link.peers().poison(self);
    if (poison.isPresent() && !isOver()) {
      member.ejected(poison.get());
      return;
    }
    if (removing
        || isOver()
        || !now.member(self).map(MembershipViewEntry::takesPart).orElse(false)) {
      return;
    }
    if (!link.deaths().nextView(now).equals(now)) {
      removing = true;
      loop.when(
          member.change(newest -> link.deaths().nextView(newest)),
          outcome -> {
            removing = false;
            if (outcome instanceof Outcome.Done && !isOver()) {
              // Handle the changes that arrived in the meantime.
              act(link.view().view());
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
    return member.end();
  }

  @Override
  public boolean hasLease() {
    return lease.isValid();
  }

  @Override
  public Optional<String> awareness(int node, long incarnation) {
    return Optional.of(MembershipZnodes.aware(new Incarnation(node, incarnation)));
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
