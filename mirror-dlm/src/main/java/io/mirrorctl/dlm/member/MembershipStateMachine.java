package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.log.DlmLogger;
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
 * The state machine of one incarnation of a node. It reacts to changes of the view,
 * the peers and the node's own lease, from the join until the incarnation ends. {@link
 * ClusterViewTransitionRules} contains the rules for regroups, and {@link MembershipOperations}
 * implements the operations that callers can request.
 *
 * <p>Threading: confined to the event loop, except for the methods that {@link
 * ThreadSafeMembership} calls from other threads.
 */
final class MembershipStateMachine {
  private static final System.Logger LOG = DlmLogger.of(MembershipStateMachine.class);

  /** The lifecycle phase of this incarnation. */
  enum Phase {
    NEW,
    JOINING,
    MEMBER,
    LEAVING,
    STOPPING,
    OVER
  }

  private final MemberSettings settings;
  private final MemberPorts ports;
  private final FailStopEventLoop loop;
  private final Lease lease;
  private final IoPauseTracker gate;
  private final MembershipOperations services;

  private final List<Runnable> onViewChange = new ArrayList<>();
  private final List<Runnable> waiters = new ArrayList<>();
  private final CompletableFuture<JoinResult> joined = new CompletableFuture<>();
  private volatile Phase phase = Phase.NEW;
  private volatile String phaseText = "new";
  private volatile Optional<HaltCode> haltCode = Optional.empty();
  private ClusterJoinProcedure joining;
  private boolean joinTimedOut;
  private Duration joinLimit = Duration.ZERO;
  private Loop.Timer joinTimer = () -> {};
  private Heartbeat heartbeat;
  private volatile MembershipProtocolParticipant membership;

  MembershipStateMachine(MemberSettings settings, MemberPorts ports) {
    this.settings = settings;
    this.ports = ports;
    this.loop = new FailStopEventLoop(ports.loop(), this::bug);
    this.lease = new Lease(ports.env());
    this.gate = new IoPauseTracker(ports.listener());
    this.heartbeat = settings.heartbeat();
    this.services = new MembershipOperations(this);
  }

  private void bug(Throwable thrown) {
    LOG.log(Level.ERROR, "node %s".formatted(settings.node()), thrown);
    if (membership != null) {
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
        phase == Phase.OVER
            ? new JoinResult.Fault(
                "node %d: this membership has ended (%s); create a new membership to join again"
                    .formatted(settings.node(), phaseText))
            : new JoinResult.Already("node %d is already %s".formatted(settings.node(), word())));
  }

  private void startJoin(Duration timeout) {
    joinLimit = timeout;
    joinTimer = loop.after(timeout, this::onJoinTimeout);
    joining = new ClusterJoinProcedure(settings, ports, loop, lease, new LinkEvents());
    loop.when(joining.entered(), this::entered);
    loop.when(
        joining.failed(),
        result -> {
          if (joining.hasLostSession()) {
            haltCode = Optional.of(HaltCode.SESSION_LOST);
          }
          joinFailed(result);
        });
    joining.start();
  }

  /** Fails the join because this node was removed from the view before the join completed. */
  private void abortJoin(HaltCode code, String text) {
    haltCode = Optional.of(code);
    joinFailed(new JoinResult.Transient(text));
  }

  private void joinFailed(JoinResult result) {
    if (!joined.complete(result)) {
      return;
    }
    LOG.log(Level.WARNING, "{0}: {1}", result.status(), result.text());
    joinTimer.cancel();
    if (membership != null && phase != Phase.OVER) {
      vouchAfter(gate.hold(HoldCause.LEAVING));
    }
    joining.stop();
    terminate("did not join: " + result.text());
    ports.listener().joinFailed(result);
  }

  private void onJoinTimeout() {
    if (phase != Phase.JOINING || joinTimedOut) {
      return;
    }
    joinTimedOut = true;
    if (membership != null) {
      withdraw();
    } else {
      joining.timeout(joinLimit);
    }
  }

  private void entered(ClusterJoinProcedure.Entered entered) {
    heartbeat = entered.heartbeat();
    membership = new MembershipProtocolParticipant(this, entered);
    membership.start(entered.sent());
    LOG.log(Level.INFO, "{0} is now a member of the cluster", membership.id());
    if (joinTimedOut) {
      withdraw();
    } else {
      viewChanged(view());
    }
  }

  private void withdraw() {
    JoinResult result =
        new JoinResult.Timeout(
            "node %d has not joined in %d ms; it waited for: %s"
                .formatted(settings.node(), joinLimit.toMillis(), describeRegroupWait(view())));
    if (isSuspended()) {
      joinFailed(result);
    } else {
      loop.when(services.leave(), _ -> joinFailed(result));
      // If I/O cannot be paused in time, the expiry of the lease stops it.
      loop.after(settings.ioMargin(), () -> joinFailed(result));
    }
  }

  /**
   * Returns a human-readable description of what the current membership change (regroup) is waiting
   * for.
   */
  private static String describeRegroupWait(ClusterView view) {
    var missing = view.ids(m -> m.takesPart() && !m.hasPassed(view.stage()));
    return view.stage() == Stage.PUT_OFF
        ? "%s to be declared dead".formatted(missing)
        : "%s of epoch %d; not completed by %s".formatted(view.stage(), view.epoch(), missing);
  }

  // Events from the session

  private final class LinkEvents implements MembershipSession.Events {
    @Override
    public void viewChanged(ClusterView view) {
      if (membership != null) {
        MembershipStateMachine.this.viewChanged(view);
      } else {
        joining.progress();
      }
    }

    @Override
    public void viewBroken(String why) {
      if (membership != null) {
        halt(HaltCode.UNREADABLE, why);
      } else {
        joining.fault(why);
      }
    }

    @Override
    public void peersChanged() {
      if (membership != null) {
        membership.act(view());
      } else {
        joining.progress();
      }
    }

    @Override
    public void session(SessionEvent event) {
      MembershipStateMachine.this.session(event);
    }
  }

  private void session(SessionEvent event) {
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
        if (membership != null) {
          membership.reconnected();
        }
      }
      case LOST -> {
        if (membership == null) {
          joining.sessionLost();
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

  private void viewChanged(ClusterView view) {
    if (phase == Phase.OVER) {
      return;
    }
    Optional<MembershipViewEntry> me = view.member(membership.id());
    if (me.isEmpty() || me.get().isOut()) {
      if (phase != Phase.LEAVING) {
        halt(HaltCode.REMOVED, "epoch %d: %s".formatted(view.epoch(), view.cause()));
      }
    } else if (me.get().state() == MembershipViewEntry.State.QUIET) {
      haltWithRecordedCause(
          HaltCode.REMOVED, "the other nodes are continuing without this node: " + view.cause());
    } else if (ClusterViewTransitionRules.lostByAll(view)
        || ClusterViewTransitionRules.lostBy(view, membership.id())) {
      halt(HaltCode.ARBITRATION_LOST, "epoch %d: %s".formatted(view.epoch(), view.cause()));
    } else {
      membership.viewChanged(view);
      if (view.stable()) {
        onRegroupComplete(view, me.get());
      }
    }
  }

  void callbackFailed(Throwable failure) {
    Throwable cause =
        failure instanceof CompletionException && failure.getCause() != null
            ? failure.getCause()
            : failure;
    LOG.log(Level.ERROR, "%s: a membership callback failed".formatted(membership.id()), cause);
    halt(HaltCode.CALLBACK_FAILED, cause.toString());
  }

  private void onRegroupComplete(ClusterView view, MembershipViewEntry me) {
    if (phase == Phase.JOINING && me.state() == MembershipViewEntry.State.UP && !joinTimedOut) {
      phase = Phase.MEMBER;
      joinTimer.cancel();
      LOG.log(Level.INFO, "{0} has joined, epoch {1,number,#}", membership.id(), view.epoch());
      joined.complete(
          new JoinResult.Joined(membership.id(), info(view), membership.sessionTimeout()));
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
  void ejected(String why) {
    if (phase == Phase.JOINING) {
      abortJoin(
          HaltCode.EJECTED,
          "node %d was ejected while joining: %s".formatted(settings.node(), why));
    } else {
      halt(HaltCode.EJECTED, why);
    }
  }

  /**
   * Ends this incarnation after it has lost its membership. This method reads the node's own
   * membership entry to determine whether the node was ejected.
   */
  void haltWithRecordedCause(HaltCode code, String found) {
    if (phase == Phase.OVER || membership == null) {
      return;
    }
    // The lease is no longer valid, whatever the cause.
    lease.end();
    Incarnation self = membership.id();
    loop.when(
        membership.link().store().read(MembershipZnodes.node(self)),
        (entry, failure) -> {
          if (failure != null || phase == Phase.OVER) {
            return;
          }
          Optional<String> poison =
              entry.flatMap(e -> PeerLivenessTracker.poison(MembershipZnodes.node(self), e));
          if (poison.isPresent()) {
            ejected(poison.get());
          } else if (phase == Phase.JOINING) {
            abortJoin(code, self + " could not remain in the view: " + found);
          } else {
            halt(code, found);
          }
        });
  }

  /** Ends this incarnation and notifies the membership listener. */
  void halt(HaltCode code, String why) {
    if (phase == Phase.OVER || phase == Phase.LEAVING || membership == null) {
      return;
    }
    String text = "%s halts: %s (%s)".formatted(membership.id(), code.text(), why);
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
    membership.stop();
    phase = Phase.OVER;
    phaseText = text;
    wakeWaiters();
    services.ended();
    MembershipSession link = membership.link();
    CompletionStage<Void> ioEnded = notifyHalted(code, text);
    vouchAfter(ioEnded);
    runOnViewChange();
    loop.then(
        ioEnded,
        (_, failure) -> {
          if (failure == null && code != HaltCode.SESSION_LOST) {
            // Wait for the I/O margin, because a disk may still execute a request that failed when
            // its path broke.
            loop.after(settings.ioMargin(), () -> services.recordHaltAndClose(link));
          } else {
            link.close();
          }
        });
  }

  /**
   * Arranges to record that this incarnation has stopped writing, once its lease has ended and its
   * last I/O has completed. This method does not block. When the node rejoins, it uses the record
   * to confirm that its previous incarnation no longer writes. The record is made even if this
   * incarnation's event loop has already been closed.
   */
  private void vouchAfter(CompletionStage<Void> ioEnded) {
    CompletableFuture<Void> end =
        ports.past().ending(membership.id(), membership.link().store().sessionId());
    var _ = ioEnded.thenAcceptBoth(membership.settled(), (_, _) -> end.complete(null));
  }

  /**
   * Notifies the listener of the halt. An exception from the listener must not prevent the
   * lockspaces from closing.
   */
  private CompletionStage<Void> notifyHalted(HaltCode code, String text) {
    try {
      return ports.listener().halted(code, text);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "%s: the halt callback failed".formatted(membership.id()), e);
      return CompletableFuture.failedFuture(e);
    }
  }

  /** Ends this incarnation without a halt. */
  void terminate(String text) {
    lease.end();
    phase = Phase.OVER;
    phaseText = text;
    if (membership != null) {
      membership.stop();
      membership.link().close();
    }
    wakeWaiters();
    services.ended();
    if (membership != null) {
      runOnViewChange();
    }
    if (joining != null && !joined.isDone() && !joinTimedOut) {
      // The node was asked to leave before it had joined.
      joinFailed(new JoinResult.Transient(text));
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
  String word() {
    return switch (phase) {
      case NEW -> "new";
      case JOINING -> "joining";
      case MEMBER -> "up";
      case LEAVING -> "leaving";
      case STOPPING -> "stopping";
      case OVER -> "over: " + phaseText;
    };
  }

  /** Returns the reason for the halt, if any. May be called from any thread. */
  Optional<HaltCode> haltCode() {
    return haltCode;
  }

  /** Returns why this incarnation ended, or empty if it has not ended. */
  Optional<String> end() {
    return phase == Phase.OVER ? Optional.of(phaseText) : Optional.empty();
  }

  Optional<Incarnation> self() {
    return Optional.ofNullable(membership).map(MembershipProtocolParticipant::id);
  }

  /** Returns the session. May be called only after this node has entered the view. */
  MembershipSession link() {
    return membership.link();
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

  MembershipOperations services() {
    return services;
  }

  /** Returns the lease. May be called from any thread. */
  Lease lease() {
    return lease;
  }

  /** Returns this node's membership in the view. May be called from any thread. */
  MembershipProtocolParticipant membership() {
    Invariant.check(membership != null, "node %d is not in the view yet", settings.node());
    return membership;
  }

  void onViewChange(Runnable task) {
    onViewChange.add(task);
  }

  void runOnViewChange() {
    List.copyOf(onViewChange).forEach(Runnable::run);
  }

  IoPauseTracker gate() {
    return gate;
  }

  /** Returns the operation counts of the session, which are zero before there is a session. */
  StoreCounts storeCounts() {
    return membership == null ? StoreCounts.NONE : membership.link().store().counts();
  }

  /** Returns how many of the session's commits were lease renewals. */
  long renewals() {
    return membership == null ? 0 : membership.renewals();
  }

  boolean isSuspended() {
    return (membership == null
            ? Optional.ofNullable(joining).flatMap(ClusterJoinProcedure::link)
            : Optional.of(membership.link()))
        .map(MembershipSession::isSuspended)
        .orElse(false);
  }

  Optional<String> waitingToEnter() {
    return membership == null
        ? Optional.ofNullable(joining).map(ClusterJoinProcedure::waiting)
        : Optional.empty();
  }

  Duration sessionTimeout() {
    return membership == null ? Duration.ZERO : membership.sessionTimeout();
  }

  ClusterView view() {
    return membership == null ? ClusterView.EMPTY : membership.link().view().view();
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
    if (phase == Phase.OVER || view().stable()) {
      task.run();
    } else {
      waiters.add(task);
    }
  }

  /**
   * Returns a future that completes when this node has seen all earlier cluster changes; see {@link MembershipSession#catchUp}. If the ZooKeeper servers are not responding, the
   * returned future completes immediately instead.
   */
  CompletableFuture<Void> catchUp() {
    return phase == Phase.MEMBER && !isSuspended()
        ? membership.link().catchUp()
        : CompletableFuture.completedFuture(null);
  }

  /** Changes the view, on the condition that this node is still a member. */
  CompletableFuture<Outcome<Long>> change(UnaryOperator<ClusterView> change) {
    return attempt(now -> {
      ClusterView next = change.apply(now);
      return new Attempt<>(next, next.epoch());
    });
  }

  <R> CompletableFuture<Outcome<R>> attempt(Function<ClusterView, Attempt<R>> change) {
    StoreOp.Check standing = membership.check();
    return membership
        .link()
        .view()
        .change(now -> {
          Attempt<R> attempt = change.apply(now);
          List<StoreOp> guards = new ArrayList<>(List.of(standing));
          guards.addAll(attempt.guards());
          return new Attempt<>(attempt.next(), guards, attempt.answer());
        })
        .thenApply(outcome -> {
          if (outcome instanceof Outcome.Refused<R>(StoreOp guard) && guard.equals(standing)) {
            haltWithRecordedCause(HaltCode.REMOVED, "this node can no longer change the view");
          }
          return outcome;
        });
  }

  /** Ends the session without leaving the cluster. */
  void close() {
    lease.end();
    if (phase == Phase.JOINING) {
      joinFailed(new JoinResult.Transient("node " + settings.node() + " was closed"));
    } else if (phase != Phase.OVER) {
      terminate("closed");
    } else if (membership != null) {
      // The node has halted and may be about to report that its I/O has ended. If the I/O hangs,
      // the node is treated as dead.
      loop.after(settings.ioMargin().multipliedBy(2), membership.link()::close);
    }
  }
}
