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
 * The procedure by which a node joins the cluster. It starts by opening a ZooKeeper
 * session, and ends when the node is in the view (the list of cluster members). In between, it stores or inherits the cluster's settings, and waits until dead nodes can be removed. A single
 * commit adds the node to the view and creates the node's member and lease entries. {@link
 * MembershipStateMachine} handles all later steps.
 *
 * <p>Threading: confined to the event loop.
 */
final class ClusterJoinProcedure {

  /**
   * The result of adding this node to the membership view.
   *
   * @param sent the time at which the node sent the commit that added it to the view. That commit
   *     counts as the first lease renewal
   */
  record Entered(
      Incarnation id, MembershipSession link, Heartbeat heartbeat, DualClockTimestamp sent) {}

  /** The outcome of one attempt to enter the view. */
  private sealed interface Step {
    record In(Incarnation id) implements Step {}

    record Fault(String why) implements Step {}

    /** The join has to wait for a condition. */
    record Wait(String what) implements Step {}

    /**
     * The attempt did not join the cluster, but did update the cluster view. The update flags the
     * nodes that this node knows to be fenced.
     */
    record Marked() implements Step {}

    /** The cluster's settings differ from those that were read earlier. */
    record Again() implements Step {}
  }

  private static final String SESSION = "a session with the ZooKeeper servers";
  private static final Duration RECONNECT_DELAY = Duration.ofSeconds(1);

  private final MemberSettings settings;
  private final MemberPorts ports;
  private final FailStopEventLoop loop;
  private final Lease lease;
  private final MembershipSession.Events events;
  private final CompletableFuture<Entered> entered = new CompletableFuture<>();
  private final CompletableFuture<JoinResult> failed = new CompletableFuture<>();
  private Heartbeat heartbeat;
  private MembershipSession link;
  private boolean open;
  private StoredClusterSettings cluster;
  private int clusterVersion;
  private DualClockTimestamp sent;
  private boolean trying;

  /**
   * Whether this node may already be in the membership view although no confirmation has arrived.
   */
  private boolean entering;

  private boolean finished;
  private boolean lostSession;
  private Optional<Duration> timeLimit = Optional.empty();
  private Optional<String> noSession = Optional.empty();
  private String waiting = SESSION;

  ClusterJoinProcedure(
      MemberSettings settings,
      MemberPorts ports,
      FailStopEventLoop loop,
      Lease lease,
      MembershipSession.Events events) {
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
  String waiting() {
    return waiting + noSession.map(why -> ": " + why).orElse("");
  }

  Optional<MembershipSession> link() {
    return Optional.ofNullable(link);
  }

  /** Abandons the join and closes the session, including a session that is established later. */
  void stop() {
    finished = true;
    if (link != null) {
      link.close();
    }
  }

  private void fail(JoinResult result) {
    if (!finished) {
      stop();
      failed.complete(result);
    }
  }

  void fault(String why) {
    fail(new JoinResult.Fault("node %d cannot join: %s".formatted(settings.node(), why)));
  }

  /**
   * Handles the expiry of the join timeout. If the node later learns that it entered the view
   * despite the timeout, the node must leave.
   */
  void timeout(Duration limit) {
    timeLimit = Optional.of(limit);
    if (!entering || link.isSuspended()) {
      timedOut(limit);
    }
  }

  /** Records that this node is not in the view, and fails the join if it has timed out. */
  private void notEntered() {
    entering = false;
    timeLimit.ifPresent(this::timedOut);
  }

  private void timedOut(Duration limit) {
    String text =
        "node %d has not joined in %d ms; it waited for: %s"
            .formatted(settings.node(), limit.toMillis(), waiting());
    fail(noSession.isPresent() ? new JoinResult.Transient(text) : new JoinResult.Timeout(text));
  }

  void sessionLost() {
    handleFailure(new SessionLostException("the ZooKeeper session has ended"));
  }

  private void handleFailure(Throwable failure) {
    if (isPermanent(failure)) {
      fault(failure.getMessage());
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
    waiting = SESSION;
    try {
      loop.then(ports.connector().connect(heartbeat.sessionTimeout()), this::connected);
    } catch (RuntimeException e) {
      connected(null, e);
    }
  }

  private void connected(Store store, Throwable failure) {
    if (failure != null) {
      noSession(failure.getCause() instanceof StoreException why ? why : failure);
    } else if (finished) {
      store.close();
    } else {
      noSession = Optional.empty();
      link = new MembershipSession(store, loop, settings, ports, events);
      open = false;
      readSettings();
    }
  }

  private void noSession(Throwable failure) {
    if (isPermanent(failure) || !(failure instanceof StoreException)) {
      handleFailure(failure);
    } else {
      noSession = Optional.of(failure.getMessage());
      loop.after(RECONNECT_DELAY, this::start);
    }
  }

  private void readSettings() {
    notEntered();
    if (finished) {
      return;
    }
    waiting = "the cluster's settings";
    loop.when(
        link.store().read(MembershipZnodes.CLUSTER),
        unlessFinished(entry -> {
          if (entry.isEmpty()) {
            createRecords();
          } else {
            settingsRead(entry.get());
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
    loop.when(
        link.store()
            .commit(
                List.of(
                    create(MembershipZnodes.CLUSTER, StoredClusterSettings.of(settings).encode()),
                    create(MembershipZnodes.VIEW, ClusterViewCodec.encode(ClusterView.EMPTY)),
                    create(MembershipZnodes.NODES, Bytes.EMPTY),
                    create(MembershipZnodes.LEASES, Bytes.EMPTY))),
        unlessFinished(result -> {
          if (result instanceof CommitResult.Refused(int index, var reason)
              && !(index == 0 && reason == CommitResult.Reason.EXISTS)) {
            fault(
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

  private void settingsRead(StoreEntry entry) {
    try {
      cluster = StoredClusterSettings.decode(MembershipZnodes.CLUSTER, entry.data());
    } catch (UnreadableRecordException e) {
      fault(e.getMessage());
      return;
    }
    clusterVersion = entry.version();
    loop.when(
        link.store().read(MembershipZnodes.VIEW),
        unlessFinished(view -> {
          if (view.isEmpty()) {
            fault(MembershipZnodes.VIEW + " does not exist: the records have been deleted");
          } else {
            viewRead(view.get());
          }
        }));
  }

  private void viewRead(StoreEntry entry) {
    ClusterView found;
    try {
      found = ClusterViewCodec.decode(MembershipZnodes.VIEW, entry.data());
    } catch (UnreadableRecordException e) {
      fault(e.getMessage());
      return;
    }
    Heartbeat counts = found.active().isEmpty() ? settings.heartbeat() : cluster.heartbeat();
    boolean sameSession = counts.sessionTimeout().equals(heartbeat.sessionTimeout());
    heartbeat = counts;
    if (!sameSession) {
      link.close();
      start();
    } else if (!open) {
      waiting = "the view";
      open = true;
      loop.when(link.open(), unlessFinished(_ -> ready()));
    } else {
      ready();
    }
  }

  private void ready() {
    trying = false;
    progress();
  }

  /** Attempts to enter the view, unless an attempt is in progress. */
  void progress() {
    if (finished || !open || trying) {
      return;
    }
    trying = true;
    loop.when(link.view().change(this::attempt), this::onAttemptResult);
  }

  private Attempt<Step> attempt(ClusterView now) {
    Optional<MembershipViewEntry> self =
        now.node(settings.node()).filter(m -> m.session() == link.store().sessionId());
    if (self.isPresent()) {
      return new Attempt<>(now, new Step.In(self.get().id()));
    }
    if (!link.fencing().isKnown()) {
      return new Attempt<>(now, new Step.Wait("the cluster's fencing setting"));
    }
    PeerLivenessTracker peers = link.peers();
    Set<Incarnation> sure = link.deaths().advanceAndGetDead(now);
    ClusterView marked = link.deaths().marked(now);
    if (!marked.equals(now)) {
      return new Attempt<>(marked, new Step.Marked());
    }
    List<Incarnation> others = new ArrayList<>(now.active());
    others.removeAll(sure);
    boolean alone = others.stream().allMatch(peers::isUnableToRenew);
    if (!alone) {
      if (!cluster.heartbeat().equals(heartbeat)) {
        return new Attempt<>(now, new Step.Again());
      }
      List<String> mismatches = cluster.mismatches(settings);
      if (!mismatches.isEmpty()) {
        String differs = String.join("; ", mismatches);
        boolean oneLives =
            others.stream().anyMatch(id -> !peers.isUnableToRenew(id) && peers.hasRenewed(id));
        return new Attempt<>(
            now,
            oneLives
                ? new Step.Fault(differs)
                : new Step.Wait(
                    "a lease renewal from the members, whose settings differ: " + differs));
      }
    }
    Optional<Incarnation> same =
        others.stream().filter(id -> id.node() == settings.node()).findFirst();
    if (same.isPresent() && !peers.isUnableToRenew(same.get())) {
      return new Attempt<>(
          now,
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
    for (MembershipViewEntry member : link.deaths().pending(now)) {
      boolean quiet = member.state() == MembershipViewEntry.State.QUIET;
      if (!sure.contains(member.id()) && (alone || !quiet || isSameNumber(member))) {
        return new Attempt<>(
            now,
            new Step.Wait(
                member.id() + ": " + link.deaths().waiting(member).orElse("it is unreachable")));
      }
    }
    return enter(now, sure, others.isEmpty());
  }

  private boolean isSameNumber(MembershipViewEntry member) {
    return member.id().node() == settings.node();
  }

  private Attempt<Step> enter(ClusterView now, Set<Incarnation> dead, boolean first) {
    var id = new Incarnation(settings.node(), now.nextIncarnation());
    Store store = link.store();
    long timeoutMillis = store.sessionTimeout().toMillis();
    var own = new StoredClusterSettings(heartbeat, settings.announced());
    List<StoreOp> guards = new ArrayList<>();
    guards.add(
        first && !own.equals(cluster)
            ? new StoreOp.Put(MembershipZnodes.CLUSTER, own.encode(), clusterVersion)
            : new StoreOp.Check(MembershipZnodes.CLUSTER, clusterVersion));
    var record = MemberRecord.of(id, timeoutMillis, settings, ports);
    guards.add(
        new StoreOp.Create(MembershipZnodes.node(id), record.encode(), StoreOp.Lifetime.EPHEMERAL));
    guards.add(
        new StoreOp.Create(
            MembershipZnodes.lease(id), LeaseRenewer.first(), StoreOp.Lifetime.EPHEMERAL));
    guards.add(
        new StoreOp.Create(MembershipZnodes.aware(id), Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL));
    if (!ports.fence().isNone() && !link.fencing().isRequired()) {
      guards.add(link.fencing().change(true));
    }
    ClusterView next =
        ClusterViewTransitionRules.begin(
            now,
            dead,
            Optional.of(MembershipViewEntry.joining(id, store.sessionId(), timeoutMillis)),
            id + " joins");
    sent = lease.now();
    entering = true;
    return new Attempt<>(next, guards, new Step.In(id));
  }

  private void onAttemptResult(Outcome<Step> outcome) {
    if (finished) {
      return;
    }
    switch (outcome) {
      case Outcome.Done<Step>(Step.In(var id)) -> {
        finished = true;
        entered.complete(new Entered(id, link, heartbeat, sent));
      }
      case Outcome.Done<Step>(Step.Fault(var why)) -> fault(why);
      case Outcome.Done<Step>(Step.Wait(var what)) -> {
        waiting = what;
        trying = false;
        notEntered();
      }
      case Outcome.Done<Step>(Step.Marked()) -> ready();
      // The settings have changed. The next attempt starts after they have been read.
      case Outcome.Done<Step>(Step.Again()) -> readSettings();
      case Outcome.Refused<Step> _ -> readSettings();
      case Outcome.Over<Step>() -> {}
    }
  }
}
