package io.mirrorctl.node.daemon.process;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterEvent;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.EnsembleConnector;
import io.mirrorctl.node.cluster.MembershipLostException;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.status.HttpEndpoint;
import io.mirrorctl.node.daemon.status.NodeStatusPublisher;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.function.BooleanSupplier;

/**
 * The startup procedure, in which a node joins its cluster and begins serving. The procedure is
 * retried if the node loses its membership during startup.
 */
final class NodeStarter {
  private static final System.Logger LOG = System.getLogger(NodeDaemon.class.getName());
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(500), Duration.ofSeconds(5));

  /**
   * The time in milliseconds during which the node keeps making new attempts to start. The last
   * attempt can run for up to a minute beyond this time before it joins the cluster or fails.
   */
  private static final long RETRY_WINDOW_MILLIS = 60_000;

  private final NodeConfig config;
  private final Env env;
  private final BooleanSupplier cancelled;
  private final EventFeed events;
  private final Optional<ClusterNode.NodeContext> self;

  NodeStarter(NodeConfig config, Env env, BooleanSupplier cancelled) {
    this.config = config;
    this.env = env;
    this.cancelled = cancelled;
    this.events = new EventFeed(env.wallClock());
    this.self = config.cluster().map(ClusterMembership::newSelf);
  }

  NodeDaemon run() throws IOException, InterruptedException {
    long retryDeadline = env.millis() + RETRY_WINDOW_MILLIS;
    Duration delay = BACKOFF.first();
    while (true) {
      try {
        return serve(open());
      } catch (MembershipLostException failure) {
        if (cancelled.getAsBoolean() || env.millis() + delay.toMillis() > retryDeadline) {
          throw finalFailure(failure);
        }
        LOG.log(Level.WARNING, "{0}; restarting node {1}", failure.getMessage(), config.name());
      }
      env.sleep(delay);
      delay = BACKOFF.after(delay);
    }
  }

  /**
   * Wraps the last startup failure in an error that tells the operator to start the node again. A
   * node that fails before it begins serving is not restarted automatically.
   */
  private static IOException finalFailure(IOException failure) {
    return new CommandException(
        ExitCode.FAILED,
        failure.getMessage() + "; the node has stopped, so start it again",
        failure);
  }

  /**
   * Creates the node and, if a cluster is configured, joins the cluster. The returned node is not
   * serving yet.
   */
  private NodeDaemon open() throws IOException {
    Optional<ControlSocketFile> socket =
        config.socket().isPresent()
            ? Optional.of(ControlSocketFile.open(config.socket().get()))
            : Optional.empty();
    Optional<HttpEndpoint> http = Optional.empty();
    try {
      // Start HTTP first, because joining the cluster may take a long time.
      if (config.http().isPresent()) {
        var joining = new NodeStatusPublisher.JoiningStatus(config.name(), events.now());
        http = Optional.of(HttpEndpoint.start(config.http().get(), joining, env));
      }
      Optional<ClusterMembership> membership =
          self.isPresent()
              ? Optional.of(
                  ClusterMembership.join(
                      config.cluster().orElseThrow(),
                      ZooKeeperAccessCheck.embeddedAccess(config),
                      self.get(),
                      EnsembleConnector.NETWORK,
                      env,
                      this::report,
                      cancelled))
              : Optional.empty();
      return new NodeDaemon(config, socket, http, membership, events, env);
    } catch (IOException | RuntimeException | Error e) {
      try (var _ = socket.orElse(null);
          var _ = http.orElse(null)) {
        throw e;
      }
    }
  }

  private void report(ClusterEvent event) {
    events.publish(
        NodeEventFactory.of(events.now(), event),
        LOG,
        event.needsAttention() ? Level.WARNING : Level.INFO);
  }

  /**
   * Starts the node's services, and closes the node if the services fail to start.
   *
   * @throws MembershipLostException if the node lost its membership and has been cleaned up
   *     completely
   */
  private NodeDaemon serve(NodeDaemon node) throws IOException, InterruptedException {
    try {
      node.serve(cancelled);
      return node;
    } catch (IOException | InterruptedException | RuntimeException | Error e) {
      Optional<String> expulsionReason =
          node.membership().flatMap(ClusterMembership::expulsionReason);
      Optional<String> membershipFailure =
          node.membership().flatMap(ClusterMembership::startupFailure);
      boolean mayTryAgain = closeAfterFailure(node, e, expulsionReason);
      if (membershipFailure.isEmpty() || !(e instanceof IOException)) {
        throw e;
      }
      // Report the lost membership as the cause, because the exception may describe only one of its
      // consequences.
      throw mayTryAgain
          ? new MembershipLostException(membershipFailure.get(), e)
          : finalFailure(new IOException(membershipFailure.get(), e));
    }
  }

  /**
   * Closes the node after a startup failure. Returns true only if the node had lost its cluster
   * membership and the cleanup succeeded.
   */
  private static boolean closeAfterFailure(
      NodeDaemon node, Throwable failure, Optional<String> expulsionReason) {
    try (node) {
      if (expulsionReason.isPresent()) {
        node.awaitHalted(expulsionReason.get());
      }
      return expulsionReason.isPresent();
    } catch (IOException e) {
      failure.addSuppressed(e);
      return false;
    }
  }
}
