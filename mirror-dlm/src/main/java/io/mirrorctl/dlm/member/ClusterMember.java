package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.log.DlmLogger;
import io.mirrorctl.dlm.member.ViewEntry.Attempt;
import io.mirrorctl.dlm.member.ViewEntry.Outcome;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.StoreCounts;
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
 * The conductor of one incarnation: it hears of the view, the peers and its own lease, and takes
 * the node from the join to its end. The rules of regroups are {@link Regroup}'s, the services
 * {@link Services}'.
 *
 * <p>Threading: the loop, but for what {@link LoopMembership} asks from elsewhere.
 */
final class ClusterMember {
  private static final System.Logger LOG = DlmLogger.of(ClusterMember.class);

  /** Where this incarnation stands. */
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
  private final OwnLoop loop;
  private final Lease lease;
  private final HoldCauses gate;
  private final Services services;

  private final List<Runnable> onViewChange = new ArrayList<>();
  private final List<Runnable> waiters = new ArrayList<>();
  private final CompletableFuture<JoinResult> joined = new CompletableFuture<>();
  private volatile Phase phase = Phase.NEW;
  private volatile String phaseText = "new";
  private volatile Optional<HaltCode> haltCode = Optional.empty();
  private Joining joining;
  private boolean joinTimedOut;
  private Duration joinLimit = Duration.ZERO;
  private Loop.Timer joinTimer = () -> {};
  private Heartbeat heartbeat;
  private volatile ViewMembership membership;

  ClusterMember(MemberSettings settings, MemberPorts ports) {
    this.settings = settings;
    this.ports = ports;
    this.loop = new OwnLoop(ports.loop(), this::bug);
    this.lease = new Lease(ports.env());
    this.gate = new HoldCauses(ports.listener());
    this.heartbeat = settings.heartbeat();
    this.services = new Services(this);
  }

  private void bug(Throwable thrown) {
    LOG.log(Level.ERROR, "node %s".formatted(settings.node()), thrown);
    if (membership != null) {
      halt(HaltCode.BUG, thrown.toString());
    }
  }

  // joining

  CompletableFuture<JoinResult> join(Duration timeout) {
    if (phase == Phase.NEW) {
      phase = Phase.JOINING;
      startJoin(timeout);
      return joined;
    }
    return CompletableFuture.completedFuture(
        phase == Phase.OVER
            ? new JoinResult.Fault(
                "node %d: this membership is over (%s); another one can join"
                    .formatted(settings.node(), phaseText))
            : new JoinResult.Already("node %d is %s already".formatted(settings.node(), word())));
  }

  private void startJoin(Duration timeout) {
    joinLimit = timeout;
    joinTimer = loop.after(timeout, this::joinTimeOver);
    joining = new Joining(settings, ports, loop, lease, new LinkEvents());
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

  /** This node is out of the view before it has joined. */
  private void fellOut(HaltCode code, String text) {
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
    over("did not join: " + result.text());
    ports.listener().joinFailed(result);
  }

  private void joinTimeOver() {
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

  private void entered(Joining.Entered entered) {
    heartbeat = entered.heartbeat();
    membership = new ViewMembership(this, entered);
    membership.start(entered.sent());
    LOG.log(Level.INFO, "{0} is in the view", membership.id());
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
                .formatted(settings.node(), joinLimit.toMillis(), awaited(view())));
    if (isSuspended()) {
      joinFailed(result);
    } else {
      loop.when(services.leave(), _ -> joinFailed(result));
      // I/O that cannot be held in time is left to the end of the lease
      loop.after(settings.ioMargin(), () -> joinFailed(result));
    }
  }

  /** What keeps a regroup from its end, for people. */
  private static String awaited(View view) {
    var missing = view.ids(m -> m.takesPart() && !m.hasPassed(view.stage()));
    return view.stage() == Stage.PUT_OFF
        ? "%s to be surely dead".formatted(missing)
        : "%s of epoch %d; not passed by %s".formatted(view.stage(), view.epoch(), missing);
  }

  // what is heard

  private final class LinkEvents implements Link.Events {
    @Override
    public void viewChanged(View view) {
      if (membership != null) {
        ClusterMember.this.viewChanged(view);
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
      ClusterMember.this.session(event);
    }
  }

  private void session(SessionEvent event) {
    switch (event) {
      case SUSPENDED ->
          LOG.log(Level.INFO, "node {0,number,#}: the servers do not answer", settings.node());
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
          fellOut(
              HaltCode.SESSION_LOST,
              "node %d lost its session while joining".formatted(settings.node()));
        } else if (phase == Phase.MEMBER) {
          halt(HaltCode.SESSION_LOST, "the cluster may have changed since");
        } else {
          over(phaseText);
        }
      }
    }
  }

  // regroups

  private void viewChanged(View view) {
    if (phase == Phase.OVER) {
      return;
    }
    Optional<ViewMember> me = view.member(membership.id());
    if (me.isEmpty() || me.get().isOut()) {
      if (phase != Phase.LEAVING) {
        halt(HaltCode.REMOVED, "epoch %d: %s".formatted(view.epoch(), view.cause()));
      }
    } else if (me.get().state() == ViewMember.State.QUIET) {
      findEnd(HaltCode.REMOVED, "the others go on without it: " + view.cause());
    } else if (Regroup.lostByAll(view) || Regroup.lostBy(view, membership.id())) {
      halt(HaltCode.ARBITRATION_LOST, "epoch %d: %s".formatted(view.epoch(), view.cause()));
    } else {
      membership.viewChanged(view);
      if (view.stable()) {
        regroupOver(view, me.get());
      }
    }
  }

  void callbackFailed(Throwable failure) {
    Throwable cause =
        failure instanceof CompletionException && failure.getCause() != null
            ? failure.getCause()
            : failure;
    LOG.log(Level.ERROR, "%s: a callback failed".formatted(membership.id()), cause);
    halt(HaltCode.CALLBACK_FAILED, cause.toString());
  }

  private void regroupOver(View view, ViewMember me) {
    if (phase == Phase.JOINING && me.state() == ViewMember.State.UP && !joinTimedOut) {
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

  // the end

  /** Another member has put this one out. */
  void ejected(String why) {
    if (phase == Phase.JOINING) {
      fellOut(
          HaltCode.EJECTED,
          "node %d was ejected while joining: %s".formatted(settings.node(), why));
    } else {
      halt(HaltCode.EJECTED, why);
    }
  }

  /** This node's standing is gone; its own entry says why. */
  void findEnd(HaltCode code, String found) {
    if (phase == Phase.OVER || membership == null) {
      return;
    }
    // whatever the reason: not valid any more
    lease.end();
    Incarnation self = membership.id();
    loop.when(
        membership.link().store().read(MembershipZnodes.node(self)),
        (entry, failure) -> {
          if (failure != null || phase == Phase.OVER) {
            return;
          }
          Optional<String> poison =
              entry.flatMap(e -> Peers.poison(MembershipZnodes.node(self), e));
          if (poison.isPresent()) {
            ejected(poison.get());
          } else if (phase == Phase.JOINING) {
            fellOut(code, self + " could not stay: " + found);
          } else {
            halt(code, found);
          }
        });
  }

  /** Ends this incarnation and notifies the node above. */
  void halt(HaltCode code, String why) {
    if (phase == Phase.OVER || phase == Phase.LEAVING || membership == null) {
      return;
    }
    String text = "%s halts: %s (%s)".formatted(membership.id(), code.text(), why);
    if (phase == Phase.STOPPING) {
      // it was as good as gone
      over(text);
      return;
    }
    if (phase == Phase.JOINING) {
      fellOut(code, text);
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
    Link link = membership.link();
    CompletionStage<Void> ioEnded = haltedAbove(code, text);
    vouchAfter(ioEnded);
    runOnViewChange();
    loop.then(
        ioEnded,
        (_, failure) -> {
          if (failure == null && code != HaltCode.SESSION_LOST) {
            // what failed because its path broke may still be carried out
            loop.after(settings.ioMargin(), () -> services.farewell(link));
          } else {
            link.close();
          }
        });
  }

  /**
   * The next incarnation can say that this one, which has no lease any more, writes no more: also
   * if this one's loop is closed by then.
   */
  private void vouchAfter(CompletionStage<Void> ioEnded) {
    CompletableFuture<Void> end =
        ports.past().ending(membership.id(), membership.link().store().sessionId());
    var _ = ioEnded.thenAcceptBoth(membership.settled(), (_, _) -> end.complete(null));
  }

  /** What this throws must not keep the lockspaces from ending. */
  private CompletionStage<Void> haltedAbove(HaltCode code, String text) {
    try {
      return ports.listener().halted(code, text);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "%s: the halt callback failed".formatted(membership.id()), e);
      return CompletableFuture.failedFuture(e);
    }
  }

  /** Over without a halt. */
  void over(String text) {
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
      // it was asked to leave before it had joined
      joinFailed(new JoinResult.Transient(text));
    }
  }

  // what the services ask

  Phase phase() {
    return phase;
  }

  /**
   * Whether it is about to take part no more: nothing is to be begun that others would wait for.
   */
  boolean isGoing() {
    return phase == Phase.LEAVING || phase == Phase.STOPPING;
  }

  void phase(Phase next, String text) {
    phase = next;
    phaseText = text;
  }

  /** As in "node 3 is joining". */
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

  /** Callable from anywhere. */
  Optional<HaltCode> haltCode() {
    return haltCode;
  }

  /** Why this incarnation is over, if it is. */
  Optional<String> end() {
    return phase == Phase.OVER ? Optional.of(phaseText) : Optional.empty();
  }

  Optional<Incarnation> self() {
    return Optional.ofNullable(membership).map(ViewMembership::id);
  }

  /** Only once this node is in the view. */
  Link link() {
    return membership.link();
  }

  OwnLoop loop() {
    return loop;
  }

  MemberSettings settings() {
    return settings;
  }

  MemberPorts ports() {
    return ports;
  }

  Services services() {
    return services;
  }

  /** Callable from anywhere. */
  Lease lease() {
    return lease;
  }

  /** Callable from anywhere. */
  ViewMembership membership() {
    Invariant.check(membership != null, "node %d is not in the view yet", settings.node());
    return membership;
  }

  void onViewChange(Runnable task) {
    onViewChange.add(task);
  }

  void runOnViewChange() {
    List.copyOf(onViewChange).forEach(Runnable::run);
  }

  HoldCauses gate() {
    return gate;
  }

  /** What the session has cost; nothing before there is one. */
  StoreCounts storeCounts() {
    return membership == null ? StoreCounts.NONE : membership.link().store().counts();
  }

  /** Of these commits, those that renewed the lease. */
  long renewals() {
    return membership == null ? 0 : membership.renewals();
  }

  boolean isSuspended() {
    return (membership == null
            ? Optional.ofNullable(joining).flatMap(Joining::link)
            : Optional.of(membership.link()))
        .map(Link::isSuspended)
        .orElse(false);
  }

  Optional<String> waitingToEnter() {
    return membership == null
        ? Optional.ofNullable(joining).map(Joining::waiting)
        : Optional.empty();
  }

  Duration sessionTimeout() {
    return membership == null ? Duration.ZERO : membership.sessionTimeout();
  }

  View view() {
    return membership == null ? View.EMPTY : membership.link().view().view();
  }

  ClusterInfo info(View view) {
    return new ClusterInfo(
        view.epoch(),
        view.stage(),
        view.active(),
        heartbeat,
        view.arbitrationWinner(),
        view.owner());
  }

  /** Runs when no regroup is under way, or when this incarnation is over. */
  void whenStable(Runnable task) {
    if (phase == Phase.OVER || view().stable()) {
      task.run();
    } else {
      waiters.add(task);
    }
  }

  /** As {@link Link#catchUp}; complete at once while the servers do not answer. */
  CompletableFuture<Void> catchUp() {
    return phase == Phase.MEMBER && !isSuspended()
        ? membership.link().catchUp()
        : CompletableFuture.completedFuture(null);
  }

  /** A change of the view that stands only while this node does. */
  CompletableFuture<Outcome<Long>> change(UnaryOperator<View> change) {
    return attempt(now -> {
      View next = change.apply(now);
      return new Attempt<>(next, next.epoch());
    });
  }

  <R> CompletableFuture<Outcome<R>> attempt(Function<View, Attempt<R>> change) {
    Op.Check standing = membership.check();
    return membership
        .link()
        .view()
        .change(now -> {
          Attempt<R> attempt = change.apply(now);
          List<Op> guards = new ArrayList<>(List.of(standing));
          guards.addAll(attempt.guards());
          return new Attempt<>(attempt.next(), guards, attempt.answer());
        })
        .thenApply(outcome -> {
          if (outcome instanceof Outcome.Refused<R>(Op guard) && guard.equals(standing)) {
            findEnd(HaltCode.REMOVED, "it can no longer change the view");
          }
          return outcome;
        });
  }

  /** Ends the session without leaving. */
  void close() {
    lease.end();
    if (phase == Phase.JOINING) {
      joinFailed(new JoinResult.Transient("node " + settings.node() + " was closed"));
    } else if (phase != Phase.OVER) {
      over("closed");
    } else if (membership != null) {
      // it halted, and may be about to report that its I/O is over; what hangs is a death
      loop.after(settings.ioMargin().multipliedBy(2), membership.link()::close);
    }
  }
}
