package io.mirrorctl.node.cluster;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.Diagnostics;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * The component that joins and rejoins the cluster. Each join starts a new incarnation of this
 * node. This class also keeps the node's number and the names of all nodes from one incarnation to
 * the next. The caller that obtains an incarnation is responsible for ending it.
 *
 * <p>Threading: {@link #joinOnce} and {@link #rejoin} block and must be called by one thread at a
 * time; the other methods are thread-safe.
 */
final class NodeIncarnationStarter {
  private static final System.Logger LOG = System.getLogger(ClusterMembership.class.getName());

  /**
   * The delays between attempts to rejoin. The other nodes fence this node only after a grace
   * period, which is much longer than any of these delays.
   */
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(500), Duration.ofSeconds(5));

  /** A new incarnation that has joined the cluster. */
  record Joined(ClusterNode node, MembershipEventForwarder forwarder) {}

  private final ClusterConfig config;
  private final ZooKeeperOptions servers;
  private final Env env;
  private final Consumer<ClusterEvent> events;
  private final Executor eventExecutor;
  private final ClusterJoiner joiner;
  private final NodeNameCache names = new NodeNameCache();
  private volatile int number;

  /**
   * Whether this node is allowed to rejoin without asking the arbiter. The flag is cleared when
   * this node loses an arbitration, and is set again when the arbiter lets the node rejoin.
   */
  private boolean mayRejoin = true;

  /**
   * Creates the starter.
   *
   * @param eventExecutor the executor on which events are delivered
   */
  NodeIncarnationStarter(
      ClusterConfig config,
      ClusterNode.NodeContext self,
      ZooKeeperOptions servers,
      EnsembleConnector connector,
      Env env,
      Consumer<ClusterEvent> events,
      Executor eventExecutor) {
    this.config = config;
    this.servers = servers;
    this.env = env;
    this.events = events;
    this.eventExecutor = eventExecutor;

    this.joiner = new ClusterJoiner(config, servers, connector, self, env);
  }

  /**
   * Makes one attempt to join.
   *
   * @param cancelled polled periodically; the join fails once it returns true
   * @throws MembershipLostException if the node lost its membership again and a retry may succeed
   * @throws IOException if the node cannot join; the message says why
   */
  Joined joinOnce(BooleanSupplier cancelled) throws IOException {
    try {
      return claimAndJoin(cancelled);
    } catch (CommandException | InterruptedIOException e) {
      throw e;
    } catch (MembershipLostException e) {
      throw new MembershipLostException(joinFailureMessage(e.getMessage()), e);
    } catch (IOException e) {
      throw new IOException(joinFailureMessage(e.getMessage()), e);
    }
  }

  /**
   * Retries until the node has rejoined the cluster. Returns empty if {@code closing} completes
   * before the node has rejoined.
   *
   * @param lostArbitration whether this node lost an arbitration, so that the arbiter must be
   *     consulted before rejoining
   */
  Optional<Joined> rejoin(boolean lostArbitration, CompletableFuture<?> closing) {
    Duration pause = BACKOFF.first();
    mayRejoin = !lostArbitration;
    String logged = "";
    while (!sleepUnlessClosed(pause, closing)) {
      pause = BACKOFF.after(pause);
      try {
        if (!mayRejoin) {
          joiner.checkMayRejoin(closing::isDone);
          mayRejoin = true;
        }
        return Optional.of(claimAndJoin(closing::isDone));
      } catch (IOException e) {
        String reason = joinFailureMessage(e.getMessage());
        if (!closing.isDone() && !reason.equals(logged)) {
          LOG.log(Level.WARNING, reason);
          logged = reason;
        }
      }
    }
    return Optional.empty();
  }

  /**
   * Waits for the given time or until {@code closing} completes. Returns whether {@code closing}
   * has completed.
   */
  private boolean sleepUnlessClosed(Duration time, CompletableFuture<?> closing) {
    Await.atMost(closing, time, env);
    return closing.isDone();
  }

  private String joinFailureMessage(String reason) {
    return number == 0
        ? "node %s cannot join cluster %s: %s".formatted(config.node(), config.cluster(), reason)
        : ("node %s, which has number %d, is not in cluster %s: %s; run mirrorctl"
                + " nodes on another node to list the members")
            .formatted(config.node(), number, config.cluster(), reason);
  }

  private Joined claimAndJoin(BooleanSupplier cancelled) throws IOException {
    NodeNumberAssignment.Claimed claimed = claim(cancelled);
    number = claimed.number();
    names.update(claimed.numbers());
    return join(cancelled);
  }

  private NodeNumberAssignment.Claimed claim(BooleanSupplier cancelled) throws IOException {
    try {
      return joiner.claimNumber(cancelled);
    } catch (IOException e) {
      throw e.getCause() instanceof SessionLostException
          ? new MembershipLostException(e.getMessage(), e)
          : e;
    }
  }

  private Joined join(BooleanSupplier cancelled) throws IOException {
    var forwarder =
        new MembershipEventForwarder(
            config.node(),
            names::nameOf,
            names::refreshedNameOf,
            dead ->
                names
                    .store()
                    .map(this::departureRecorder)
                    .ifPresent(recorder -> recorder.recordDeath(dead)),
            events,
            eventExecutor,
            env);
    ClusterNode node;
    try {
      node = joiner.join(number, forwarder, this::nameOfVictim, cancelled);
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      throw onJoinFailed(forwarder, forwarder.joinFailure(e));
    }
    try {
      forwarder.markJoined();
      checkNumber(node);
      logClusterSettings(Await.response(node.membership().diagnostics(), "the cluster's rules"));
    } catch (IOException e) {
      leaveImmediately(node);
      throw onJoinFailed(forwarder, forwarder.withHaltReason(e));
    }
    return new Joined(node, forwarder);
  }

  /**
   * Returns the exception for a failed join. The exception is a {@link MembershipLostException} if
   * a retry may succeed.
   */
  private IOException onJoinFailed(MembershipEventForwarder forwarder, IOException reason) {
    mayRejoin = !forwarder.hasLostArbitration();
    return forwarder.wasExpelled()
        ? new MembershipLostException(reason.getMessage(), reason)
        : reason;
  }

  /**
   * Leaves the cluster cleanly, so that this node is not declared dead. Being declared dead is
   * dangerous if this node's number has been reassigned. To fence a dead node, the other nodes look
   * up its name by its number, so they would fence the number's new owner.
   */
  private void leaveImmediately(ClusterNode node) {
    try (var _ = ClusterLeaveTimeoutWatchdog.start(node, config.node(), env)) {
      node.leave();
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "node {0} is exiting without leaving its cluster cleanly: {1}",
          config.node(),
          e.getMessage());
      node.close();
    }
  }

  /**
   * Checks that this node still owns its number. A node that waits a long time to join counts as
   * absent, and its number may be reassigned.
   */
  private void checkNumber(ClusterNode node) throws IOException {
    String owner = NodeNameCache.read(node.membership().store()).nameOf(number);
    if (!owner.equals(config.node())) {
      throw new IOException(
          "node number %d was assigned to node %s while this node was joining; try again"
              .formatted(number, owner));
    }
  }

  /**
   * Logs the session timeout, and warns about cluster settings that override or conflict with the
   * node's configuration.
   */
  private void logClusterSettings(Diagnostics joined) {
    logTimeout(joined.sessionTimeout());
    env.ioWhenPossible(() -> warnAboutSlowFailover(joined.sessionTimeout()));
    logFencing(FencingPolicyStatus.of(joined, names::nameOf));
    QuorumReport.of(joined, names::nameOf)
        .warning()
        .ifPresent(
            warning -> LOG.log(Level.WARNING, "cluster {0}: {1}", config.cluster(), warning));
  }

  private void logTimeout(Duration granted) {
    long grantedMillis = granted.toMillis();
    LOG.log(
        Level.INFO,
        "node {0}: the session timeout is {1} ms",
        config.node(),
        Long.toString(grantedMillis));
    Optional<Duration> requested = config.sessionTimeout();
    // Rounding can cause a difference of one tick.
    if (requested.isPresent()
        && Math.abs(grantedMillis - requested.get().toMillis()) > grantedMillis / 50) {
      LOG.log(
          Level.WARNING,
          "node {0}: the session timeout is {1} ms instead of the requested {2} ms; the"
              + " cluster''s setting and ZooKeeper''s limits take precedence",
          config.node(),
          Long.toString(grantedMillis),
          Long.toString(requested.get().toMillis()));
    }
  }

  private void warnAboutSlowFailover(Duration session) {
    try {
      joiner
          .connector()
          .failoverExceeding(session, servers)
          .ifPresent(failover ->
              LOG.log(
                  Level.WARNING,
                  "node {0}: ZooKeeper seems to need about {1,number,#} ms to replace a silent"
                      + " leader, but the session timeout is {2,number,#} ms, so the loss of the"
                      + " leader''s host can halt all nodes; lower tickTime or syncLimit on the"
                      + " ZooKeeper servers, or raise session-timeout on all nodes",
                  config.node(),
                  failover.toMillis(),
                  session.toMillis()));
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot query the settings of the ZooKeeper servers", e);
    }
  }

  private void logFencing(FencingPolicyStatus fencing) {
    if (fencing.required() && config.fence().isEmpty()) {
      LOG.log(
          Level.WARNING,
          "node {0} was started without --fence; the fencing policy of cluster {1} is: {2}",
          config.node(),
          config.cluster(),
          fencing.text());
    }
  }

  /**
   * Returns the name of a node that is to be fenced. The lookup works even while this node is still
   * joining.
   */
  private String nameOfVictim(int node) {
    try {
      return names.store().isPresent() ? names.readNameOf(node) : joiner.readNames().nameOf(node);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  NodeNameCache names() {
    return names;
  }

  /**
   * Returns a recorder that saves node departures in the given store. The store must belong to the
   * current session.
   */
  NodeDepartureRecorder departureRecorder(Store store) {
    return new NodeDepartureRecorder(store, number, env.wallClock());
  }
}
