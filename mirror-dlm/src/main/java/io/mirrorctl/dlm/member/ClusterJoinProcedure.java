package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.dlm.member.ClusterViewStore.Attempt;
import io.mirrorctl.dlm.member.ClusterViewStore.Outcome;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/**
 * The procedure by which a node joins the cluster. The node first opens a ZooKeeper session. It
 * then stores the cluster's settings or adopts the existing ones, and waits until dead nodes can be
 * removed from the view (the list of cluster members). Finally, a single commit adds the node to
 * the view and creates the node's member and lease entries. {@link MembershipStateMachine} handles
 * all later steps.
 *
 * <p>Threading: confined to the event loop.
 */
final class ClusterJoinProcedure {

  /**
   * The result of adding this node to the membership view.
   *
   * @param sentAt the time at which the node sent the commit that added it to the view. That commit
   *     counts as the first lease renewal
   */
  record Entered(
      Incarnation id, MembershipSession session, Heartbeat heartbeat, DualClockTimestamp sentAt) {}

  /** The outcome of one attempt to add this node to the cluster view. */
  private sealed interface Step {
    record Admitted(Incarnation id) implements Step {}

    record Fault(String why) implements Step {}

    /** The join cannot proceed yet. The {@code what} field describes what it is waiting for. */
    record Wait(String what) implements Step {}

    /**
     * This node has not joined yet. The attempt only recorded in the cluster view which members
     * this node knows to be fenced.
     */
    record FencesRecorded() implements Step {}

    /** The cluster's settings differ from those that were read earlier. */
    record SettingsChanged() implements Step {}
  }

  private static final String WAITING_FOR_SESSION = "a session with the ZooKeeper servers";
  private static final Duration RECONNECT_DELAY = Duration.ofSeconds(1);

  private final MemberSettings settings;
  private final MemberPorts ports;
  private final FailStopEventLoop loop;
  private final Lease lease;
  private final MembershipSession.Listener events;
  private final CompletableFuture<Entered> entered = new CompletableFuture<>();
  private final CompletableFuture<JoinResult> failed = new CompletableFuture<>();
  private Heartbeat heartbeat;
  private MembershipSession session;
  private boolean open;
  private StoredClusterSettings clusterSettings;
  private int clusterVersion;
  private DualClockTimestamp sentAt;
  private boolean attemptInProgress;

  /**
   * Whether the commit that adds this node to the view is unconfirmed, so that the node might
   * already be a member.
   */
  private boolean entering;

  private boolean finished;
  private boolean lostSession;
  private Optional<Duration> timeLimit = Optional.empty();
  private Optional<String> connectFailure = Optional.empty();
  private String waitingFor = WAITING_FOR_SESSION;

  ClusterJoinProcedure(
      MemberSettings settings,
      MemberPorts ports,
      FailStopEventLoop loop,
      Lease lease,
      MembershipSession.Listener events) {
    this.settings = settings;
    this.ports = ports;
    this.loop = loop;
    this.lease = lease;
    this.events = events;
    this.heartbeat = settings.heartbeat();
  }

  CompletableFuture<Entered> entered() {
    return entered;
  }

  /**
   * Returns a future that completes if this node fails to join the cluster. The future's value is
   * the reason for the failure.
   */
  CompletableFuture<JoinResult> failed() {
    return failed;
  }

  /** Returns whether the join failed because the session ended. */
  boolean hasLostSession() {
    return lostSession;
  }

  /** Returns a human-readable description of what the join is waiting for. */
  String waitingFor() {
    return waitingFor + connectFailure.map(why -> ": " + why).orElse("");
  }

  Optional<MembershipSession> session() {
    return Optional.ofNullable(session);
  }

  /**
   * Abandons the join and closes the session. If the session is still being established, it is
   * closed as soon as it opens.
   */
  void stop() {
    finished = true;
    if (session != null) {
      session.close();
    }
  }

  private void fail(JoinResult result) {
    if (!finished) {
      stop();
      failed.complete(result);
    }
  }

  void failPermanently(String why) {
    fail(new JoinResult.Fault("node %d cannot join: %s".formatted(settings.node(), why)));
  }

  /**
   * Handles the expiry of the join timeout. If the join later turns out to have succeeded anyway,
   * the node must leave the cluster.
   */
  void onTimeout(Duration limit) {
    timeLimit = Optional.of(limit);
    if (!entering || session.isSuspended()) {
      failWithTimeout(limit);
    }
  }

  /** Records that this node is not in the view. If the join timeout has expired, the join fails. */
  private void markNotEntered() {
    entering = false;
    timeLimit.ifPresent(this::failWithTimeout);
  }

  private void failWithTimeout(Duration limit) {
    String text =
        "node %d has not joined in %d ms; it waited for: %s"
            .formatted(settings.node(), limit.toMillis(), waitingFor());
    fail(
        connectFailure.isPresent() ? new JoinResult.Transient(text) : new JoinResult.Timeout(text));
  }

  void onSessionLost() {
    handleFailure(new SessionLostException("the ZooKeeper session has ended"));
  }

  private void handleFailure(Throwable failure) {
    if (isPermanent(failure)) {
      failPermanently(failure.getMessage());
    } else {
      lostSession |= !finished && failure instanceof SessionLostException;
      fail(
          new JoinResult.Transient(
              "node %d could not join: %s".formatted(settings.node(), failure.getMessage())));
    }
  }

  private static boolean isPermanent(Throwable failure) {
    return failure instanceof StoreException refused && refused.kind().isPermanent();
  }

  void start() {
    if (finished) {
      return;
    }
    waitingFor = WAITING_FOR_SESSION;
    try {
      loop.whenCompleteOnLoop(
          ports.connector().connect(heartbeat.sessionTimeout()), this::onConnected);
    } catch (RuntimeException e) {
      onConnected(null, e);
    }
  }

  private void onConnected(Store store, Throwable failure) {
    if (failure != null) {
      onConnectFailure(failure.getCause() instanceof StoreException why ? why : failure);
    } else if (finished) {
      store.close();
    } else {
      connectFailure = Optional.empty();
      session = new MembershipSession(store, loop, settings, ports, events);
      open = false;
      readSettings();
    }
  }

  private void onConnectFailure(Throwable failure) {
    if (isPermanent(failure) || !(failure instanceof StoreException)) {
      handleFailure(failure);
    } else {
      connectFailure = Optional.of(failure.getMessage());
      loop.after(RECONNECT_DELAY, this::start);
    }
  }

  private void readSettings() {
    markNotEntered();
    if (finished) {
      return;
    }
    waitingFor = "the cluster's settings";
    loop.whenComplete(
        session.store().read(MembershipZnodes.CLUSTER),
        unlessFinished(entry -> {
          if (entry.isEmpty()) {
            createRecords();
          } else {
            onSettingsRead(entry.get());
          }
        }));
  }

  /**
   * Returns a callback for a request that is sent during the join. The callback passes the response
   * to {@code next}, unless the join has already finished. If it is unknown whether the request
   * took effect, the callback reads the cluster's settings again. Any other failure ends the join.
   */
  private <T> BiConsumer<T, Throwable> unlessFinished(Consumer<T> next) {
    return (answer, failure) -> {
      if (finished) {
        return;
      }
      if (failure == null) {
        next.accept(answer);
      } else if (failure instanceof OutcomeUnknownException) {
        readSettings();
      } else {
        handleFailure(failure);
      }
    };
  }

  /** Creates the cluster's initial records. Another node may do so concurrently. */
  private void createRecords() {
    loop.whenComplete(
        session
            .store()
            .commit(
                List.of(
                    create(MembershipZnodes.CLUSTER, StoredClusterSettings.of(settings).encode()),
                    create(MembershipZnodes.VIEW, ClusterViewCodec.encode(ClusterView.EMPTY)),
                    create(MembershipZnodes.NODES, Bytes.EMPTY),
                    create(MembershipZnodes.LEASES, Bytes.EMPTY))),
        unlessFinished(result -> {
          if (result instanceof CommitResult.Refused(int index, var reason)
              && !(index == 0 && reason == CommitResult.Reason.EXISTS)) {
            failPermanently(
                "the cluster's initial records cannot be created: operation %d of the commit failed with %s"
                    .formatted(index, reason));
          } else {
            readSettings();
          }
        }));
  }

  private static StoreOp create(String path, Bytes data) {
    return new StoreOp.Create(path, data, StoreOp.Lifetime.PERSISTENT);
  }

  private void onSettingsRead(StoreEntry entry) {
    try {
      clusterSettings = StoredClusterSettings.decode(MembershipZnodes.CLUSTER, entry.data());
    } catch (UnreadableRecordException e) {
      failPermanently(e.getMessage());
      return;
    }
    clusterVersion = entry.version();
    loop.whenComplete(
        session.store().read(MembershipZnodes.VIEW),
        unlessFinished(view -> {
          if (view.isEmpty()) {
            failPermanently(
                MembershipZnodes.VIEW + " does not exist: the records have been deleted");
          } else {
            onViewRead(view.get());
          }
        }));
  }

  private void onViewRead(StoreEntry entry) {
    ClusterView found;
    try {
      found = ClusterViewCodec.decode(MembershipZnodes.VIEW, entry.data());
    } catch (UnreadableRecordException e) {
      failPermanently(e.getMessage());
      return;
    }
    Heartbeat effective =
        found.active().isEmpty() ? settings.heartbeat() : clusterSettings.heartbeat();
    boolean sameSession = effective.sessionTimeout().equals(heartbeat.sessionTimeout());
    heartbeat = effective;
    if (!sameSession) {
      session.close();
      start();
    } else if (!open) {
      waitingFor = "the view";
      open = true;
      loop.whenComplete(session.open(), unlessFinished(_ -> startNextAttempt()));
    } else {
      startNextAttempt();
    }
  }

  private void startNextAttempt() {
    attemptInProgress = false;
    tryEnter();
  }

  /** Attempts to add this node to the cluster view, unless an attempt is in progress. */
  void tryEnter() {
    if (finished || !open || attemptInProgress) {
      return;
    }
    attemptInProgress = true;
    loop.whenComplete(session.viewStore().change(this::attempt), this::onAttemptResult);
  }

  private Attempt<Step> attempt(ClusterView current) {
    Optional<MembershipViewEntry> self =
        current.node(settings.node()).filter(m -> m.session() == session.store().sessionId());
    if (self.isPresent()) {
      return new Attempt<>(current, new Step.Admitted(self.get().id()));
    }
    if (!session.fencing().isKnown()) {
      return new Attempt<>(current, new Step.Wait("the cluster's fencing setting"));
    }
    PeerLivenessTracker peers = session.peers();
    Set<Incarnation> confirmedDead = session.deathDetector().advanceAndGetDead(current);
    ClusterView marked = session.deathDetector().withConfirmedFences(current);
    if (!marked.equals(current)) {
      return new Attempt<>(marked, new Step.FencesRecorded());
    }
    List<Incarnation> others = new ArrayList<>(current.active());
    others.removeAll(confirmedDead);
    boolean alone = others.stream().allMatch(peers::isUnableToRenew);
    if (!alone) {
      if (!clusterSettings.heartbeat().equals(heartbeat)) {
        return new Attempt<>(current, new Step.SettingsChanged());
      }
      List<String> mismatches = clusterSettings.mismatches(settings);
      if (!mismatches.isEmpty()) {
        String differs = String.join("; ", mismatches);
        boolean anyAlive =
            others.stream().anyMatch(id -> !peers.isUnableToRenew(id) && peers.hasRenewed(id));
        return new Attempt<>(
            current,
            anyAlive
                ? new Step.Fault(differs)
                : new Step.Wait(
                    "a lease renewal from the members, whose settings differ: " + differs));
      }
    }
    Optional<Incarnation> same =
        others.stream().filter(id -> id.node() == settings.node()).findFirst();
    if (same.isPresent() && !peers.isUnableToRenew(same.get())) {
      return new Attempt<>(
          current,
          peers.hasRenewed(same.get())
              ? new Step.Fault(
                  same.get()
                      + " is up: two nodes cannot have the same number; stop one of them,"
                      + " or give it another name")
              : new Step.Wait(
                  same.get() + " has a session, but it is not known yet whether it is alive"));
    }
    // Joining starts a regroup, which would pause the I/O of all nodes until these members are
    // declared dead.
    for (MembershipViewEntry member : session.deathDetector().unreachableMembers(current)) {
      boolean quiet = member.state() == MembershipViewEntry.State.QUIET;
      if (!confirmedDead.contains(member.id()) && (alone || !quiet || isSameNumber(member))) {
        return new Attempt<>(
            current,
            new Step.Wait(
                member.id()
                    + ": "
                    + session.deathDetector().describeWait(member).orElse("it is unreachable")));
      }
    }
    return enter(current, confirmedDead, others.isEmpty());
  }

  private boolean isSameNumber(MembershipViewEntry member) {
    return member.id().node() == settings.node();
  }

  private Attempt<Step> enter(ClusterView current, Set<Incarnation> dead, boolean first) {
    var id = new Incarnation(settings.node(), current.nextIncarnation());
    Store store = session.store();
    long timeoutMillis = store.sessionTimeout().toMillis();
    var own = new StoredClusterSettings(heartbeat, settings.sharedParameters());
    List<StoreOp> guards = new ArrayList<>();
    guards.add(
        first && !own.equals(clusterSettings)
            ? new StoreOp.Put(MembershipZnodes.CLUSTER, own.encode(), clusterVersion)
            : new StoreOp.Check(MembershipZnodes.CLUSTER, clusterVersion));
    var record = NodeMembershipRecord.of(id, timeoutMillis, settings, ports);
    guards.add(
        new StoreOp.Create(MembershipZnodes.node(id), record.encode(), StoreOp.Lifetime.EPHEMERAL));
    guards.add(
        new StoreOp.Create(
            MembershipZnodes.lease(id), LeaseRenewer.initialData(), StoreOp.Lifetime.EPHEMERAL));
    guards.add(
        new StoreOp.Create(
            MembershipZnodes.capabilityMarker(id), Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL));
    if (!ports.fence().isNone() && !session.fencing().isRequired()) {
      guards.add(session.fencing().updateOp(true));
    }
    ClusterView next =
        ClusterViewTransitionRules.beginRegroup(
            current,
            dead,
            Optional.of(MembershipViewEntry.joining(id, store.sessionId(), timeoutMillis)),
            id + " joins");
    sentAt = lease.now();
    entering = true;
    return new Attempt<>(next, guards, new Step.Admitted(id));
  }

  private void onAttemptResult(Outcome<Step> outcome) {
    if (finished) {
      return;
    }
    switch (outcome) {
      case Outcome.Done<Step>(Step.Admitted(var id)) -> {
        finished = true;
        entered.complete(new Entered(id, session, heartbeat, sentAt));
      }
      case Outcome.Done<Step>(Step.Fault(var why)) -> failPermanently(why);
      case Outcome.Done<Step>(Step.Wait(var what)) -> {
        waitingFor = what;
        attemptInProgress = false;
        markNotEntered();
      }
      case Outcome.Done<Step>(Step.FencesRecorded()) -> startNextAttempt();
      // The settings have changed. The next attempt starts after they have been read.
      case Outcome.Done<Step>(Step.SettingsChanged()) -> readSettings();
      case Outcome.Refused<Step> _ -> readSettings();
      case Outcome.Closed<Step>() -> {}
    }
  }
}
