package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.member.ClusterViewStore.Attempt;
import io.mirrorctl.dlm.member.ClusterViewStore.Outcome;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.StoreCounts;
import io.mirrorctl.dlm.store.StoreOp;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import java.util.function.UnaryOperator;

/**
 * The state machine of one incarnation of a node. From the join until the incarnation ends, the
 * state machine reacts to changes in the view, in the state of the peers and in the node's own
 * lease. {@link ClusterViewTransitionRules} contains the rules for regroups, and {@link
 * MembershipOperations} implements the operations that callers can request.
 *
 * <p>Threading: confined to the event loop, except for the methods that {@link
 * ThreadSafeMembership} calls from other threads.
 */
final class MembershipStateMachine {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(MembershipStateMachine.class);

  /** The lifecycle phase of this incarnation. */
  enum Phase {
    NEW,
    JOINING,
    MEMBER,
    LEAVING,
    STOPPING,
    ENDED
  }

  private final MemberSettings settings;
  private final MemberPorts ports;
  private final FailStopEventLoop loop;
  private final Lease lease;
  private final IoPauseTracker ioPause;
  private final MembershipOperations operations;

  private final List<Runnable> viewChangeTasks = new ArrayList<>();
  private final List<Runnable> waiters = new ArrayList<>();
  private final CompletableFuture<JoinResult> joined = new CompletableFuture<>();
  private volatile Phase phase = Phase.NEW;
  private volatile String phaseText = "new";
  private volatile Optional<HaltCode> haltCode = Optional.empty();
  private ClusterJoinProcedure joinProcedure;
  private boolean joinTimedOut;
  private Duration joinTimeout = Duration.ZERO;
  private Loop.Timer joinTimer = () -> {};
  private Heartbeat heartbeat;
  private volatile MembershipProtocolParticipant participant;

  MembershipStateMachine(MemberSettings settings, MemberPorts ports) {
    this.settings = settings;
    this.ports = ports;
    this.loop = new FailStopEventLoop(ports.loop(), this::onInternalError);
    this.lease = new Lease(ports.env());
    this.ioPause = new IoPauseTracker(ports.listener());
    this.heartbeat = settings.heartbeat();
    this.operations = new MembershipOperations(this);
  }

  private void onInternalError(Throwable thrown) {
    LOG.log(Level.ERROR, "node %s".formatted(settings.node()), thrown);
    if (participant != null) {
      halt(HaltCode.BUG, thrown.toString());
    }
  }

  // Joining

  CompletableFuture<JoinResult> join(Duration timeout) {
    if (phase == Phase.NEW) {
      phase = Phase.JOINING;
      startJoin(timeout);
      return joined;
    }
    return CompletableFuture.completedFuture(
        phase == Phase.ENDED
            ? new JoinResult.Fault(
                "node %d: this membership has ended (%s); create a new membership to join again"
                    .formatted(settings.node(), phaseText))
            : new JoinResult.Already(
                "node %d is already %s".formatted(settings.node(), describePhase())));
  }

  private void startJoin(Duration timeout) {
    joinTimeout = timeout;
    joinTimer = loop.after(timeout, this::onJoinTimeout);
    joinProcedure = new ClusterJoinProcedure(settings, ports, loop, lease, new SessionListener());
    loop.whenComplete(joinProcedure.entered(), this::onEnteredView);
    loop.whenComplete(
        joinProcedure.failed(),
        result -> {
          if (joinProcedure.hasLostSession()) {
            haltCode = Optional.of(HaltCode.SESSION_LOST);
          }
          failJoin(result);
        });
    joinProcedure.start();
  }

  /** Fails the join because this node was removed from the view before the join completed. */
  private void abortJoin(HaltCode code, String text) {
    haltCode = Optional.of(code);
    failJoin(new JoinResult.Transient(text));
  }

  private void failJoin(JoinResult result) {
    if (!joined.complete(result)) {
      return;
    }
    LOG.log(Level.WARNING, "{0}: {1}", result.status(), result.text());
    joinTimer.cancel();
    if (participant != null && phase != Phase.ENDED) {
      recordIoEndAfter(ioPause.pause(HoldCause.LEAVING));
    }
    joinProcedure.stop();
    terminate("did not join: " + result.text());
    ports.listener().joinFailed(result);
  }

  private void onJoinTimeout() {
    if (phase != Phase.JOINING || joinTimedOut) {
      return;
    }
    joinTimedOut = true;
    if (participant != null) {
      withdrawJoin();
    } else {
      joinProcedure.onTimeout(joinTimeout);
    }
  }

  private void onEnteredView(ClusterJoinProcedure.Entered entered) {
    heartbeat = entered.heartbeat();
    participant = new MembershipProtocolParticipant(this, entered);
    participant.start(entered.sentAt());
    LOG.log(Level.INFO, "{0} is now a member of the cluster", participant.id());
    if (joinTimedOut) {
      withdrawJoin();
    } else {
      onViewChanged(view());
    }
  }

  private void withdrawJoin() {
    withdrawJoin(
        new JoinResult.Timeout(
            "node %d has not joined in %d ms; it waited for: %s"
                .formatted(settings.node(), joinTimeout.toMillis(), describeRegroupWait(view()))));
  }

  /** Leaves the cluster for a reason that a retry would not remove. */
  void refuseMembership(String why) {
    if (phase == Phase.JOINING) {
      withdrawJoin(new JoinResult.Fault("node %d cannot join: %s".formatted(settings.node(), why)));
    } else {
      // A reconnection has delayed the reason until the join was complete.
      halt(HaltCode.REMOVED, why);
    }
  }

  private void withdrawJoin(JoinResult result) {
    if (isSuspended()) {
      failJoin(result);
    } else {
      loop.whenComplete(operations.leave(), _ -> failJoin(result));
      // If I/O cannot be paused in time, the expiry of the lease stops it.
      loop.after(settings.ioMargin(), () -> failJoin(result));
    }
  }

  /**
   * Returns a human-readable description of what the current membership change (regroup) is waiting
   * for.
   */
  private static String describeRegroupWait(ClusterView view) {
    var missing = view.ids(m -> m.isParticipating() && !m.hasCompleted(view.stage()));
    return view.stage() == Stage.PUT_OFF
        ? "%s to be declared dead".formatted(missing)
        : "%s of epoch %d; not completed by %s".formatted(view.stage(), view.epoch(), missing);
  }

  // Events from the session

  private final class SessionListener implements MembershipSession.Listener {
    @Override
    public void onViewChanged(ClusterView view) {
      if (participant != null) {
        MembershipStateMachine.this.onViewChanged(view);
      } else {
        joinProcedure.tryEnter();
      }
    }

    @Override
    public void onRecordUnreadable(String why) {
      if (participant != null) {
        halt(HaltCode.UNREADABLE, why);
      } else {
        joinProcedure.failPermanently(why);
      }
    }

    @Override
    public void onPeersChanged() {
      if (participant != null) {
        participant.removeDepartedMembers(view());
      } else {
        joinProcedure.tryEnter();
      }
    }

    @Override
    public void onSessionEvent(SessionEvent event) {
      MembershipStateMachine.this.onSessionEvent(event);
    }
  }

  private void onSessionEvent(SessionEvent event) {
    switch (event) {
      case SUSPENDED ->
          LOG.log(
              Level.INFO,
              "node {0,number,#}: the ZooKeeper servers are not responding",
              settings.node());
      case RECONNECTED -> {
        LOG.log(
            Level.INFO,
            "node {0,number,#}: the ZooKeeper servers are responding again",
            settings.node());
        if (participant != null) {
          participant.onReconnected();
        }
      }
      case LOST -> {
        if (participant == null) {
          joinProcedure.onSessionLost();
        } else if (phase == Phase.JOINING) {
          abortJoin(
              HaltCode.SESSION_LOST,
              "node %d lost its session while joining".formatted(settings.node()));
        } else if (phase == Phase.MEMBER) {
          halt(HaltCode.SESSION_LOST, "the cluster may have changed in the meantime");
        } else {
          terminate(phaseText);
        }
      }
    }
  }

  // Regroups

  private void onViewChanged(ClusterView view) {
    if (phase == Phase.ENDED) {
      return;
    }
    Optional<MembershipViewEntry> me = view.member(participant.id());
    if (me.isEmpty() || me.get().hasDeparted()) {
      if (phase != Phase.LEAVING) {
        halt(HaltCode.REMOVED, "epoch %d: %s".formatted(view.epoch(), view.cause()));
      }
    } else if (me.get().state() == MembershipViewEntry.State.QUIET) {
      haltWithRecordedCause(
          HaltCode.REMOVED, "the other nodes are continuing without this node: " + view.cause());
    } else if (ClusterViewTransitionRules.allLostArbitration(view)
        || ClusterViewTransitionRules.hasLostArbitration(view, participant.id())) {
      halt(HaltCode.ARBITRATION_LOST, "epoch %d: %s".formatted(view.epoch(), view.cause()));
    } else {
      participant.onViewChanged(view);
      if (view.isStable()) {
        onRegroupComplete(view, me.get());
      }
    }
  }

  void onCallbackFailed(Throwable failure) {
    Throwable cause =
        failure instanceof CompletionException && failure.getCause() != null
            ? failure.getCause()
            : failure;
    LOG.log(Level.ERROR, "%s: a membership callback failed".formatted(participant.id()), cause);
    halt(HaltCode.CALLBACK_FAILED, cause.toString());
  }

  private void onRegroupComplete(ClusterView view, MembershipViewEntry me) {
    if (phase == Phase.JOINING && me.state() == MembershipViewEntry.State.UP && !joinTimedOut) {
      phase = Phase.MEMBER;
      joinTimer.cancel();
      LOG.log(Level.INFO, "{0} has joined, epoch {1,number,#}", participant.id(), view.epoch());
      joined.complete(
          new JoinResult.Joined(participant.id(), info(view), participant.sessionTimeout()));
    }
    wakeWaiters();
  }

  private void wakeWaiters() {
    List<Runnable> woken = List.copyOf(waiters);
    waiters.clear();
    woken.forEach(Runnable::run);
  }

  // Termination

  /** Handles the ejection of this node by another member. */
  void onEjected(String why) {
    if (phase == Phase.JOINING) {
      abortJoin(
          HaltCode.EJECTED,
          "node %d was ejected while joining: %s".formatted(settings.node(), why));
    } else {
      halt(HaltCode.EJECTED, why);
    }
  }

  /**
   * Ends this incarnation after the node has lost its membership. This method reads the node's own
   * membership entry to determine whether the node was ejected.
   */
  void haltWithRecordedCause(HaltCode code, String detail) {
    if (phase == Phase.ENDED || participant == null) {
      return;
    }
    // The lease is no longer valid, whatever the cause.
    lease.end();
    Incarnation self = participant.id();
    loop.whenComplete(
        participant.session().store().read(MembershipZnodes.node(self)),
        (entry, failure) -> {
          if (failure != null || phase == Phase.ENDED) {
            return;
          }
          Optional<String> ejectionReason =
              entry.flatMap(
                  e -> PeerLivenessTracker.ejectionReason(MembershipZnodes.node(self), e));
          if (ejectionReason.isPresent()) {
            onEjected(ejectionReason.get());
          } else if (phase == Phase.JOINING) {
            abortJoin(code, self + " could not remain in the view: " + detail);
          } else {
            halt(code, detail);
          }
        });
  }

  /** Ends this incarnation and notifies the membership listener. */
  void halt(HaltCode code, String why) {
    if (phase == Phase.ENDED || phase == Phase.LEAVING || participant == null) {
      return;
    }
    String text = "%s halts: %s (%s)".formatted(participant.id(), code.text(), why);
    if (phase == Phase.STOPPING) {
      // The node was already shutting down.
      terminate(text);
      return;
    }
    if (phase == Phase.JOINING) {
      abortJoin(code, text);
      return;
    }
    LOG.log(Level.ERROR, "{0}: {1}", code, text);
    haltCode = Optional.of(code);
    lease.end();
    participant.stop();
    phase = Phase.ENDED;
    phaseText = text;
    wakeWaiters();
    operations.onIncarnationEnded();
    MembershipSession session = participant.session();
    CompletionStage<Void> ioEnded = notifyHalted(code, text);
    recordIoEndAfter(ioEnded);
    runOnViewChange();
    loop.whenCompleteOnLoop(
        ioEnded,
        (_, failure) -> {
          if (failure == null && code != HaltCode.SESSION_LOST) {
            // Wait for the I/O margin, because a disk may still execute a request that failed when
            // its path broke.
            loop.after(settings.ioMargin(), () -> operations.recordHaltAndClose(session));
          } else {
            session.close();
          }
        });
  }

  /**
   * Once this incarnation's last I/O has completed, records that the incarnation has stopped
   * writing. The caller is responsible for ending the lease. This method does not block. When the
   * node rejoins, it uses the recorded information to confirm that its previous incarnation no
   * longer writes. The end of the I/O is recorded even if this incarnation's event loop has already
   * been closed.
   */
  private void recordIoEndAfter(CompletionStage<Void> ioEnded) {
    CompletableFuture<Void> end =
        ports.past().beginDrain(participant.id(), participant.session().store().sessionId());
    var _ = ioEnded.thenAcceptBoth(participant.whenSettled(), (_, _) -> end.complete(null));
  }

  /**
   * Notifies the listener of the halt. An exception from the listener must not prevent the
   * lockspaces from closing.
   */
  private CompletionStage<Void> notifyHalted(HaltCode code, String text) {
    try {
      return ports.listener().halted(code, text);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "%s: the halt callback failed".formatted(participant.id()), e);
      return CompletableFuture.failedFuture(e);
    }
  }

  /** Ends this node's membership without reporting a halt to the listener. */
  void terminate(String text) {
    lease.end();
    phase = Phase.ENDED;
    phaseText = text;
    if (participant != null) {
      participant.stop();
      participant.session().close();
    }
    wakeWaiters();
    operations.onIncarnationEnded();
    if (participant != null) {
      runOnViewChange();
    }
    if (joinProcedure != null && !joined.isDone() && !joinTimedOut) {
      // The node was asked to leave before it had joined.
      failJoin(new JoinResult.Transient(text));
    }
  }

  // Methods used by the services

  Phase phase() {
    return phase;
  }

  /**
   * Returns whether this node is leaving or stopping. A leaving or stopping node must not start
   * anything that other nodes would wait for.
   */
  boolean isLeavingOrStopping() {
    return phase == Phase.LEAVING || phase == Phase.STOPPING;
  }

  void phase(Phase next, String text) {
    phase = next;
    phaseText = text;
  }

  /** Returns the phase as text that completes a message such as "node 3 is joining". */
  String describePhase() {
    return switch (phase) {
      case NEW -> "new";
      case JOINING -> "joining";
      case MEMBER -> "up";
      case LEAVING -> "leaving";
      case STOPPING -> "stopping";
      case ENDED -> "over: " + phaseText;
    };
  }

  /** Returns the reason for the halt, if any. May be called from any thread. */
  Optional<HaltCode> haltCode() {
    return haltCode;
  }

  /** Returns why this incarnation ended, or empty if it has not ended. */
  Optional<String> endReason() {
    return phase == Phase.ENDED ? Optional.of(phaseText) : Optional.empty();
  }

  Optional<Incarnation> self() {
    return Optional.ofNullable(participant).map(MembershipProtocolParticipant::id);
  }

  /** Returns the session. Must not be called until this node has entered the view. */
  MembershipSession session() {
    return participant.session();
  }

  FailStopEventLoop loop() {
    return loop;
  }

  MemberSettings settings() {
    return settings;
  }

  MemberPorts ports() {
    return ports;
  }

  MembershipOperations operations() {
    return operations;
  }

  /** Returns the lease. May be called from any thread. */
  Lease lease() {
    return lease;
  }

  /**
   * Returns the component that runs the membership protocol for this node. May be called from any
   * thread.
   */
  MembershipProtocolParticipant participant() {
    Invariant.check(participant != null, "node %d is not in the view yet", settings.node());
    return participant;
  }

  void onViewChange(Runnable task) {
    viewChangeTasks.add(task);
  }

  void runOnViewChange() {
    List.copyOf(viewChangeTasks).forEach(Runnable::run);
  }

  IoPauseTracker ioPause() {
    return ioPause;
  }

  /**
   * Returns the number of store operations that the session has performed. All counts are zero
   * until this node has a ZooKeeper session.
   */
  StoreCounts storeCounts() {
    return participant == null ? StoreCounts.NONE : participant.session().store().counts();
  }

  /** Returns how many of the session's commits were lease renewals. */
  long renewalCount() {
    return participant == null ? 0 : participant.renewalCount();
  }

  boolean isSuspended() {
    return (participant == null
            ? Optional.ofNullable(joinProcedure).flatMap(ClusterJoinProcedure::session)
            : Optional.of(participant.session()))
        .map(MembershipSession::isSuspended)
        .orElse(false);
  }

  Optional<String> describeJoinWait() {
    return participant == null
        ? Optional.ofNullable(joinProcedure).map(ClusterJoinProcedure::waitingFor)
        : Optional.empty();
  }

  Duration sessionTimeout() {
    return participant == null ? Duration.ZERO : participant.sessionTimeout();
  }

  ClusterView view() {
    return participant == null ? ClusterView.EMPTY : participant.session().viewStore().view();
  }

  ClusterInfo info(ClusterView view) {
    return new ClusterInfo(
        view.epoch(),
        view.stage(),
        view.active(),
        heartbeat,
        view.arbitrationWinner(),
        view.owner());
  }

  /**
   * Runs the task as soon as no membership change (regroup) is in progress. The task also runs if
   * this incarnation ends first.
   */
  void whenStable(Runnable task) {
    if (phase == Phase.ENDED || view().isStable()) {
      task.run();
    } else {
      waiters.add(task);
    }
  }

  /**
   * Returns a future that completes when this node has seen all earlier cluster changes; see {@link
   * MembershipSession#catchUp}. If the ZooKeeper servers are not responding, the returned future
   * completes immediately instead.
   */
  CompletableFuture<Void> catchUp() {
    return phase == Phase.MEMBER && !isSuspended()
        ? participant.session().catchUp()
        : CompletableFuture.completedFuture(null);
  }

  /** Changes the view, on the condition that this node is still a member. */
  CompletableFuture<Outcome<Long>> changeView(UnaryOperator<ClusterView> change) {
    return attemptViewChange(now -> {
      ClusterView next = change.apply(now);
      return new Attempt<>(next, next.epoch());
    });
  }

  <R> CompletableFuture<Outcome<R>> attemptViewChange(Function<ClusterView, Attempt<R>> change) {
    StoreOp.Check membershipCheck = participant.check();
    return participant
        .session()
        .viewStore()
        .change(now -> {
          Attempt<R> attempt = change.apply(now);
          List<StoreOp> guards = new ArrayList<>(List.of(membershipCheck));
          guards.addAll(attempt.guards());
          return new Attempt<>(attempt.next(), guards, attempt.answer());
        })
        .thenApply(outcome -> {
          if (outcome instanceof Outcome.Refused<R>(StoreOp guard)
              && guard.equals(membershipCheck)) {
            haltWithRecordedCause(HaltCode.REMOVED, "this node can no longer change the view");
          }
          return outcome;
        });
  }

  /** Ends the session without leaving the cluster. */
  void close() {
    lease.end();
    if (phase == Phase.JOINING) {
      failJoin(new JoinResult.Transient("node " + settings.node() + " was closed"));
    } else if (phase != Phase.ENDED) {
      terminate("closed");
    } else if (participant != null) {
      // The node has halted and may be about to report that its I/O has ended. If the I/O hangs,
      // the node is treated as dead.
      loop.after(settings.ioMargin().multipliedBy(2), participant.session()::close);
    }
  }
}
