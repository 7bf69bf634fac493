package io.mirrorctl.node.cluster;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.LateWriteRegistry;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.member.PastIncarnationIoTracker;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.EnsembleProbe;
import io.mirrorctl.dlm.zookeeper.ServerStatus;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Executor;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * This node's membership in a cluster. Each period of membership is an incarnation, which ends when
 * the node loses its session or is ejected. When an incarnation ends, the node keeps trying to
 * rejoin as a new incarnation, until it succeeds or this object is closed.
 *
 * <p>Threading: thread-safe; methods that declare exceptions block.
 */
public final class ClusterMembership implements Closeable {
  private static final System.Logger LOG = System.getLogger(ClusterMembership.class.getName());
  private static final String STOPPING = "it is stopping so that its host can shut down";

  /** The timeout for status queries, whose callers need a quick response. */
  private static final Duration QUERY_TIMEOUT = Duration.ofSeconds(5);

  /** How long a halted incarnation may take to stop before the node starts to rejoin regardless. */
  private static final Duration STOP_WAIT = Duration.ofSeconds(1);

  /**
   * A component that uses the cluster. It is notified, one call at a time, when the node loses or
   * regains its membership.
   */
  public interface MembershipListener {
    /**
     * Called when the node's incarnation has ended. This method must not return until all of the
     * component's work has stopped.
     */
    void onHalted(String reason);

    /** Called when there is a new incarnation, so that the component can resume its work. */
    void onRejoined(ClusterNode node);
  }

  /** The membership state of the node. */
  private sealed interface MembershipState {
    record In(ClusterNode node, MembershipEventForwarder forwarder) implements MembershipState {
      In(NodeIncarnationStarter.Joined joined) {
        this(joined.node(), joined.forwarder());
      }
    }

    record Out(String reason, long sinceMillis) implements MembershipState {}

    /** The node's host is about to shut down. */
    record Stopping(ClusterNode node, long sinceMillis) implements MembershipState {}

    record Left(long sinceMillis) implements MembershipState {}
  }

  private final ClusterConfig config;
  private final Env env;
  private final Consumer<ClusterEvent> events;
  private final Executor eventExecutor;
  private final Optional<EmbeddedZooKeeper> embedded;
  private final ZooKeeperOptions servers;
  private final CompletableFuture<Void> closing = new CompletableFuture<>();
  private final ReentrantLock lock = new ReentrantLock();
  private final NodeIncarnationStarter incarnations;
  private volatile MembershipState state;
  private volatile @Nullable ClusterLeaveTimeoutWatchdog leaveWatchdog;
  private CompletableFuture<Void> rejoinTask = CompletableFuture.completedFuture(null);

  private ClusterMembership(
      ClusterConfig config,
      ClusterNode.NodeContext self,
      EnsembleConnector connector,
      Env env,
      Consumer<ClusterEvent> events,
      Optional<EmbeddedZooKeeper> embedded) {
    this.config = config;
    this.env = env;
    this.events = events;
    this.eventExecutor = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
    this.embedded = embedded;
    this.state = new MembershipState.Out("it has not joined yet", env.millis());
    this.servers =
        config
            .servers()
            .orElseGet(() ->
                ZooKeeperOptions.of(
                    embedded.orElseThrow().connectString(), ClusterConfig.root(config.cluster())));
    this.incarnations =
        new NodeIncarnationStarter(config, self, servers, connector, env, events, eventExecutor);
    embedded.ifPresent(zookeeper -> {
      BackgroundTasks.onSuccess(zookeeper.ended(), _ -> onZooKeeperStopped());
    });
  }

  private void onZooKeeperStopped() {
    if (!closing.isDone()) {
      LOG.log(
          Level.ERROR,
          "node {0}: the embedded ZooKeeper server has failed, so cluster {1} is"
              + " unavailable; restart the node",
          config.node(),
          config.cluster());
    }
  }

  /** Creates the node state that this process keeps from one incarnation to the next. */
  public static ClusterNode.NodeContext newSelf(ClusterConfig config) {
    return new ClusterNode.NodeContext(
        config.cluster(), config.node(), new LateWriteRegistry(), new PastIncarnationIoTracker());
  }

  /** Joins the cluster, with an embedded ZooKeeper that admits the programs of this user. */
  public static ClusterMembership join(
      ClusterConfig config,
      ClusterNode.NodeContext self,
      EnsembleConnector connector,
      Env env,
      Consumer<ClusterEvent> events,
      BooleanSupplier cancelled)
      throws IOException {
    return join(config, EmbeddedZooKeeper.Access.USER, self, connector, env, events, cancelled);
  }

  /**
   * Joins the cluster.
   *
   * @param access who can use the embedded ZooKeeper, if this node runs one
   * @param self the state shared by all successive memberships of the node in this process
   * @param events receives the events; must not block
   * @param cancelled polled periodically; the join fails once it returns true
   * @throws MembershipLostException if a retry may succeed
   * @throws IOException if the node cannot join; the message gives the reason, and nothing is left
   *     running
   */
  public static ClusterMembership join(
      ClusterConfig config,
      EmbeddedZooKeeper.Access access,
      ClusterNode.NodeContext self,
      EnsembleConnector connector,
      Env env,
      Consumer<ClusterEvent> events,
      BooleanSupplier cancelled)
      throws IOException {
    var membership =
        new ClusterMembership(config, self, connector, env, events, startEmbedded(config, access));
    boolean joined = false;
    try {
      membership.transitionTo(new MembershipState.In(membership.incarnations.joinOnce(cancelled)));
      joined = true;
      return membership;
    } finally {
      if (!joined) {
        membership.closing.complete(null);
        membership.embedded.ifPresent(EmbeddedZooKeeper::close);
      }
    }
  }

  private static Optional<EmbeddedZooKeeper> startEmbedded(
      ClusterConfig config, EmbeddedZooKeeper.Access access) throws IOException {
    if (config.embedded().isEmpty()) {
      return Optional.empty();
    }
    try {
      return Optional.of(EmbeddedZooKeeper.start(config.embedded().get(), access));
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  /**
   * Returns an error message if the node lost its membership during startup, or empty otherwise.
   * Must be called before {@link #startAutoRejoin}.
   */
  public Optional<String> startupFailure() {
    return state instanceof MembershipState.In(var _, MembershipEventForwarder forwarder)
            && forwarder.halted().isDone()
        ? Optional.of(
            "node %s lost its membership of cluster %s during startup: %s"
                .formatted(config.node(), config.cluster(), forwarder.halted().join()))
        : Optional.empty();
  }

  /**
   * Returns the reason why this node's first incarnation was expelled from the cluster, or empty if
   * it was not expelled. A node is expelled when its session expires or the other nodes continue
   * without it. Must be called before {@link #startAutoRejoin}.
   */
  public Optional<String> expulsionReason() {
    return state instanceof MembershipState.In(var _, MembershipEventForwarder forwarder)
            && forwarder.wasExpelled()
        ? Optional.of(forwarder.halted().join())
        : Optional.empty();
  }

  /**
   * Waits until no disk request from the node's first incarnation (period of cluster membership)
   * can still take effect. Call this method after the first incarnation has ended.
   *
   * @throws IOException if disks have not responded after several seconds
   */
  public void awaitIoQuiesced() throws IOException {
    if (state instanceof MembershipState.In(ClusterNode node, var _)) {
      Await.response(node.whenQuiescent(), QUERY_TIMEOUT, "the disks' answers");
    }
  }

  /**
   * Starts rejoining automatically whenever an incarnation ends.
   *
   * @param listeners the components that use the cluster, each listed after its dependencies
   */
  public void startAutoRejoin(List<MembershipListener> listeners) {
    rejoinTask =
        CompletableFuture.runAsync(() -> rejoinLoop(listeners), env.io())
            .exceptionally(e -> {
              LOG.log(
                  Level.ERROR,
                  "node " + config.node() + " has stopped trying to rejoin because of a bug",
                  e);
              return null;
            });
  }

  private void rejoinLoop(List<MembershipListener> listeners) {
    boolean inCluster = true;
    while (inCluster
        && state
            instanceof MembershipState.In(ClusterNode node, MembershipEventForwarder forwarder)) {
      CompletableFuture.anyOf(forwarder.halted(), closing).join();
      if (!forwarder.halted().isDone()) {
        return;
      }
      String reason = forwarder.halted().join();
      transitionTo(new MembershipState.Out(reason, env.millis()));
      publish(ClusterEvent.halted(config.node(), reason));
      var stopped =
          CompletableFuture.runAsync(
              () -> {
                listeners.reversed().forEach(listener -> listener.onHalted(reason));
                close(node);
              },
              env::ioWhenPossible);
      Optional<NodeIncarnationStarter.Joined> next =
          replace(node, stopped, forwarder.hasLostArbitration());
      inCluster = next.isPresent() && resume(listeners, next.get());
    }
  }

  /**
   * Joins as a new incarnation, and waits until the halted one has stopped. The join does not wait
   * for old disk requests, because it is what allows them to fail (docs/protocols/fencing.md).
   *
   * @return the new incarnation, or empty if this object is closed before the node has rejoined
   */
  private Optional<NodeIncarnationStarter.Joined> replace(
      ClusterNode halted, CompletableFuture<Void> stopped, boolean lostArbitration) {
    Await.atMost(stopped, STOP_WAIT, env);
    Optional<NodeIncarnationStarter.Joined> next = incarnations.rejoin(lostArbitration, closing);
    next.ifPresent(_ -> halted.onSuperseded());
    try {
      stopped.join();
    } catch (CompletionException bug) {
      next.ifPresent(joined -> joined.node().close());
      throw bug;
    }
    return next;
  }

  /**
   * Reports the late writes of a halted incarnation, and then closes the incarnation. A late write
   * is a write that completed after the lease had expired.
   */
  private void close(ClusterNode halted) {
    halted.lateWrites().forEach(write -> publish(ClusterEvent.lateWrite(config.node(), write)));
    halted.close();
  }

  /** Resumes work with a new incarnation. Returns false if this object is being closed. */
  private boolean resume(List<MembershipListener> listeners, NodeIncarnationStarter.Joined next) {
    if (!install(next)) {
      return false;
    }
    String message = "is back in the cluster as a new incarnation";
    LOG.log(Level.WARNING, "node {0} {1}", config.node(), message);
    publish(ClusterEvent.rejoined(config.node(), message));
    listeners.forEach(listener -> listener.onRejoined(next.node()));
    return true;
  }

  /**
   * Makes a new incarnation of this node the current one. If this object is already being closed,
   * this method closes the new incarnation instead and returns false.
   */
  private boolean install(NodeIncarnationStarter.Joined next) {
    lock.lock();
    try {
      if (closing.isDone()) {
        next.node().close();
        return false;
      }
      transitionTo(new MembershipState.In(next));
      return true;
    } finally {
      lock.unlock();
    }
  }

  private void publish(ClusterEvent event) {
    eventExecutor.execute(() -> events.accept(event));
  }

  /** Returns the name of the cluster. */
  public String cluster() {
    return config.cluster();
  }

  /** Returns whether dead nodes are fenced with persistent reservations on the disks. */
  public boolean hasReservations() {
    return config.reservations();
  }

  /**
   * Returns the cluster's ZooKeeper location, in the form that another node needs in order to join.
   */
  public String zookeeper() {
    return ZooKeeperLocation.of(servers).toString();
  }

  /**
   * Queries the status of each ZooKeeper server, and returns the results by {@code host:port}. This
   * method blocks.
   */
  public Map<String, ServerStatus> probeZooKeeper() throws IOException {
    return EnsembleProbe.statuses(servers);
  }

  /**
   * Returns the current incarnation.
   *
   * @throws CommandException if the node is not in the cluster now; the message says why
   */
  public ClusterNode node() throws CommandException {
    return switch (currentState()) {
      case MembershipState.In(ClusterNode node, var _) -> node;

      case MembershipState.Out(String reason, var _) ->
          throw new CommandException(
              ExitCode.FAILED,
              "node %s is out of cluster %s and is trying to rejoin: %s"
                  .formatted(config.node(), config.cluster(), reason));
      case MembershipState.Stopping _ ->
          throw new CommandException(
              ExitCode.FAILED,
              "node %s of cluster %s is stopping; start it again to rejoin the cluster"
                  .formatted(config.node(), config.cluster()));
      case MembershipState.Left _ ->
          throw new CommandException(
              ExitCode.FAILED,
              "node %s has left cluster %s; start it again to rejoin the cluster"
                  .formatted(config.node(), config.cluster()));
    };
  }

  /**
   * Returns the current membership state. When an incarnation has ended, the node counts as out of
   * the cluster immediately, even before the rejoin thread has noticed.
   */
  private MembershipState currentState() {
    MembershipState current = state;
    return current instanceof MembershipState.In(var _, MembershipEventForwarder forwarder)
            && forwarder.halted().isDone()
        ? new MembershipState.Out(forwarder.halted().join(), env.millis())
        : current;
  }

  private void transitionTo(MembershipState next) {
    incarnations
        .names()
        .setStore(
            next instanceof MembershipState.In(ClusterNode node, var _)
                ? Optional.of(node.membership().store())
                : Optional.empty());
    state = next;
  }

  /** Returns the name of a node. This method may block. */
  public String nameOf(int node) {
    return incarnations.names().nameOf(node);
  }

  /** Returns the nodes that are in the cluster. */
  public ClusterMembers members() throws IOException {
    return switch (currentState()) {
      case MembershipState.In(ClusterNode node, var _) ->
          ClusterMembers.of(
              config,
              Await.response(node.membership().diagnostics(), "the members"),
              node.arrays(),
              this::nameOf);

      case MembershipState.Out(String reason, var _) -> ClusterMembers.forNonMember(config, reason);
      case MembershipState.Stopping _ -> ClusterMembers.forNonMember(config, STOPPING);
      case MembershipState.Left _ -> ClusterMembers.forNonMember(config, "it has left");
    };
  }

  /**
   * Returns the former members that are not in the cluster now. The list is empty if this node
   * itself is out of the cluster.
   *
   * @throws IOException if ZooKeeper does not respond within several seconds
   */
  public List<OfflineNode> offlineNodes() throws IOException {
    return state instanceof MembershipState.In(ClusterNode node, var _)
        ? NodeDepartureRecorder.offlineNodes(node.membership())
        : List.of();
  }

  /**
   * Returns a snapshot of this node's membership, including what it is waiting for.
   *
   * @throws IOException if the node's own components do not respond within several seconds
   */
  public ClusterSnapshot snapshot() throws IOException {
    return switch (currentState()) {
      case MembershipState.In(ClusterNode node, MembershipEventForwarder forwarder) ->
          ClusterSnapshot.ofMember(
              cluster(),
              zookeeper(),
              forwarder.hold(),
              Await.response(node.membership().diagnostics(), QUERY_TIMEOUT, "the members"),
              this::nameOf);

      case MembershipState.Out(String reason, long since) ->
          nonMemberSnapshot(reason, env.millis() - since, true);
      case MembershipState.Stopping(var _, long since) ->
          nonMemberSnapshot(STOPPING, env.millis() - since, false);
      case MembershipState.Left(long since) ->
          nonMemberSnapshot("it has left", env.millis() - since, false);
    };
  }

  private ClusterSnapshot nonMemberSnapshot(String reason, long millis, boolean rejoining) {
    return ClusterSnapshot.ofNonMember(
        cluster(), zookeeper(), new ClusterSnapshot.Absence(reason, millis, rejoining));
  }

  /**
   * Returns the nodes that hold or wait for the locks of an array.
   *
   * @throws IOException if ZooKeeper does not respond within several seconds
   */
  public LockTable locks(ClusterArray array) throws IOException {
    return Await.response(
        array.lockspace().table(), QUERY_TIMEOUT, "the locks of %s".formatted(array.name()));
  }

  /**
   * Returns the administrative operations of the cluster.
   *
   * @throws CommandException if the node is not in the cluster now; the message says why
   */
  public ClusterAdminOperations operations() throws CommandException {
    ClusterNode self = node();
    return new ClusterAdminOperations(
        config.cluster(),
        self,
        incarnations.names(),
        incarnations.departureRecorder(self.membership().store()));
  }

  /**
   * Prepares the node to leave the cluster, and disables automatic rejoining. This method also
   * starts a watchdog. If leaving takes too long or ZooKeeper is unreachable, the watchdog stops
   * the node without a clean departure.
   */
  public void prepareToLeave() {
    lock.lock();
    try {
      if (closing.complete(null) && state instanceof MembershipState.In(ClusterNode node, var _)) {
        leaveWatchdog = ClusterLeaveTimeoutWatchdog.start(node, config.node(), env);
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Leaves the cluster permanently. The node's arrays must be stopped first.
   *
   * @throws IOException if the node did not leave cleanly, so that the other nodes treat it as dead
   */
  public void leave() throws IOException {
    depart(node -> {
      node.leave();
      publish(ClusterEvent.left(config.node()));
    });
  }

  /**
   * Works like {@link #leave} for a host that is about to shut down. The other nodes list this node
   * as stopping until this object is closed.
   *
   * @throws IOException if something was not stopped cleanly
   */
  public void shutdown() throws IOException {
    if (state instanceof MembershipState.Stopping) {
      return;
    }
    depart(node -> {
      transitionTo(new MembershipState.Stopping(node, env.millis()));
      node.shutdown();
    });
  }

  /** An action that takes this node out of the cluster. */
  private interface Departure {
    void run(ClusterNode node) throws IOException;
  }

  private void depart(Departure departure) throws IOException {
    prepareToLeave();
    rejoinTask.join();
    incarnations
        .names()
        .store()
        .map(incarnations::departureRecorder)
        .ifPresent(NodeDepartureRecorder::recordLeave);
    ClusterLeaveTimeoutWatchdog running = leaveWatchdog;
    try {
      switch (markLeft()) {
        case MembershipState.In(ClusterNode node, MembershipEventForwarder forwarder)
            when forwarder.halted().isDone() ->
            close(node);
        case MembershipState.In(ClusterNode node, var _) -> departure.run(node);
        case MembershipState.Stopping(ClusterNode node, var _) -> node.close();
        case MembershipState.Out _, MembershipState.Left _ -> {}
      }
    } finally {
      if (running != null) {
        running.close();
      }
    }
  }

  /**
   * Ends this node's membership immediately, without leaving cleanly. No further I/O starts on the
   * node's clustered arrays, and the other nodes treat this node as dead. A later call to {@link
   * #close} only stops the embedded ZooKeeper.
   */
  public void kill() {
    closing.complete(null);
    switch (markLeft()) {
      case MembershipState.In(ClusterNode node, var _) -> node.close();
      case MembershipState.Stopping(ClusterNode node, var _) -> node.close();
      case MembershipState.Out _, MembershipState.Left _ -> {}
    }
  }

  /**
   * Marks the node as having left, and returns the previous state. If several threads call this
   * method concurrently, the returned state ensures that only one of them takes the node out of the
   * cluster.
   */
  private MembershipState markLeft() {
    lock.lock();
    try {
      MembershipState previous = state;
      transitionTo(new MembershipState.Left(env.millis()));
      return previous;
    } finally {
      lock.unlock();
    }
  }

  /** Leaves the cluster and stops the embedded ZooKeeper. */
  @Override
  public void close() throws IOException {
    try {
      leave();
    } finally {
      embedded.ifPresent(EmbeddedZooKeeper::close);
    }
  }
}
