package io.mirrorctl.node.daemon.process;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterEvent;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.PutOutException;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.control.ControlSocket;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.Events;
import io.mirrorctl.node.daemon.status.HttpEndpoint;
import io.mirrorctl.node.daemon.status.NodeStatus;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.function.BooleanSupplier;

/** Brings a node into its cluster and to serve, and tries again if it is put out meanwhile. */
final class NodeStart {
  private static final System.Logger LOG = System.getLogger(Node.class.getName());
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(500), Duration.ofSeconds(5));

  /** A start that is begun then gets into its cluster, or gives up, within another minute. */
  private static final long LAST_TRY_MILLIS = 60_000;

  private final NodeConfig config;
  private final Env env;
  private final BooleanSupplier unwanted;
  private final EventFeed events;
  private final Optional<ClusterNode.Self> self;

  NodeStart(NodeConfig config, Env env, BooleanSupplier unwanted) {
    this.config = config;
    this.env = env;
    this.unwanted = unwanted;
    this.events = new EventFeed(env.wallClock());
    this.self = config.cluster().map(ClusterMembership::newSelf);
  }

  Node run() throws IOException, InterruptedException {
    long lastTry = env.millis() + LAST_TRY_MILLIS;
    Duration pause = BACKOFF.first();
    while (true) {
      try {
        return serve(open());
      } catch (PutOutException failure) {
        if (unwanted.getAsBoolean() || env.millis() + pause.toMillis() > lastTry) {
          throw ended(failure);
        }
        LOG.log(Level.WARNING, "{0}; node {1} starts again", failure.getMessage(), config.name());
      }
      env.sleep(pause);
      pause = BACKOFF.after(pause);
    }
  }

  /** Nothing brings a node back that did not get to serve. */
  private static IOException ended(IOException failure) {
    return new CommandException(
        ExitCode.FAILED, failure.getMessage() + "; the node has ended, so start it again", failure);
  }

  /** A node in its cluster, if it has one, that does not serve yet. */
  private Node open() throws IOException {
    Optional<ControlSocket> socket =
        config.socket().isPresent()
            ? Optional.of(ControlSocket.open(config.socket().get()))
            : Optional.empty();
    Optional<HttpEndpoint> http = Optional.empty();
    try {
      if (config.http().isPresent()) { // it may take long to get into the cluster
        var joining = new NodeStatus.Joining(config.name(), events.now());
        http = Optional.of(HttpEndpoint.start(config.http().get(), joining, env));
      }
      Optional<ClusterMembership> membership =
          self.isPresent()
              ? Optional.of(
                  ClusterMembership.take(
                      config.cluster().orElseThrow(), self.get(), env, this::report, unwanted))
              : Optional.empty();
      return new Node(config, socket, http, membership, events, env);
    } catch (IOException | RuntimeException | Error e) {
      try (var _ = socket.orElse(null);
          var _ = http.orElse(null)) {
        throw e;
      }
    }
  }

  private void report(ClusterEvent event) {
    events.tell(Events.of(events.now(), event), LOG, event.trouble() ? Level.WARNING : Level.INFO);
  }

  /**
   * Closes the node if it does not get to serve.
   *
   * @throws PutOutException if it was put out of its cluster and nothing of it is left
   */
  private Node serve(Node node) throws IOException, InterruptedException {
    try {
      node.serve(unwanted);
      return node;
    } catch (IOException | InterruptedException | RuntimeException | Error e) {
      Optional<String> putOut = node.membership().flatMap(ClusterMembership::putOut);
      Optional<String> over = node.membership().flatMap(ClusterMembership::over);
      boolean mayTryAgain = closeAfter(node, e, putOut);
      if (over.isEmpty() || !(e instanceof IOException)) {
        throw e;
      }
      // e may report any consequence of this
      throw mayTryAgain
          ? new PutOutException(over.get(), e)
          : ended(new IOException(over.get(), e));
    }
  }

  /** Whether the node was put out of its cluster and nothing of it is left. */
  private static boolean closeAfter(Node node, Throwable failure, Optional<String> putOut) {
    try (node) {
      if (putOut.isPresent()) {
        node.awaitHalted(putOut.get());
      }
      return putOut.isPresent();
    } catch (IOException e) {
      failure.addSuppressed(e);
      return false;
    }
  }
}
