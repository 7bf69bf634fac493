package io.mirrorctl.node.daemon;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.targets.HeadLink;
import io.mirrorctl.node.targets.JointTargets;
import io.mirrorctl.node.targets.NodeTargets;
import io.mirrorctl.node.targets.SharedTargets;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * Serves targets together with other nodes, in one incarnation of this one, with the {@link
 * JointTargets} as components.
 */
final class JointHead {
  private static final System.Logger LOG = System.getLogger(JointHead.class.getName());

  /** After so long LUNs whose arrays are still missing here are left to the other heads. */
  private static final Duration FOR_ARRAYS = Duration.ofSeconds(30);

  private static final Duration LOOK = Duration.ofMillis(100);
  private static final Duration AFTER_FAILURE = Duration.ofSeconds(3);

  private final String name;
  private final ClusterNode node;
  private final HeadGates gates;
  private final NodeTargets targets;
  private final Portals portals;
  private final Optional<LinkConfig> interlink;
  private final HeadNews news;
  private final CompletableFuture<Void> over;
  private final Env env;
  private final CompletableFuture<Void> begun = new CompletableFuture<>();
  private final CompletableFuture<Void> ended = new CompletableFuture<>();
  private volatile boolean idle = true;

  /**
   * @param over complete when this has to end
   */
  JointHead(
      String name,
      ClusterNode node,
      HeadGates gates,
      NodeTargets targets,
      Portals portals,
      Optional<LinkConfig> interlink,
      HeadNews news,
      CompletableFuture<Void> over,
      Env env) {
    this.name = name;
    this.node = node;
    this.gates = gates;
    this.targets = targets;
    this.portals = portals;
    this.interlink = interlink;
    this.news = news;
    this.over = over;
    this.env = env;
  }

  /** Returns when this node serves, or cannot now. */
  void awaitBegun() {
    begun.join();
  }

  void awaitEnd() {
    ended.join();
  }

  /** Whether nothing of initiators can be under way here. */
  boolean isIdle() {
    return idle;
  }

  void run() {
    try {
      boolean isOver = over.isDone();
      while (!isOver) {
        isOver = isServedToTheEnd() || rests(AFTER_FAILURE);
      }
    } finally {
      begun.complete(null);
      ended.complete(null);
    }
  }

  private boolean isServedToTheEnd() {
    try {
      serve();
      return true;
    } catch (IOException | IllegalStateException e) { // or it still has a lock of its last attempt
      if (!over.isDone()) {
        LOG.log(
            Level.ERROR,
            "node {0} cannot serve targets together with others now: {1}",
            name,
            e.getMessage());
      }
      return !idle; // what has not ended here cannot begin anew
    } catch (RuntimeException | Error e) { // a bug, or too few threads for the moment
      LOG.log(Level.ERROR, "node " + name + " cannot serve targets together with others now", e);
      return !idle;
    } finally {
      begun.complete(null);
    }
  }

  private void serve() throws IOException {
    idle = false;
    try {
      JointTargets joint =
          targets.join(
              gates,
              new SharedTargets(node.lockspaces()),
              node.self().node(),
              new Door(),
              new HeadLink.Setup(
                  interlink,
                  node.ensemble(),
                  node.settings().heartbeat().sessionTimeout(),
                  node.settings().ioMargin()));
      awaitArrays(joint);
      joint.begin();
      begun.complete(null);
      while (!rests(LOOK)) {
        joint.look();
        news.look(targets.heads(), joint.isInReserve());
        news.lookAtPaths(targets.headsWithoutAddress());
      }
    } finally {
      targets.leave();
      idle = true;
    }
  }

  private void awaitArrays(JointTargets joint) {
    long until = env.ticker().read() + FOR_ARRAYS.toNanos();
    while (!joint.isReady() && env.ticker().read() - until < 0 && !rests(LOOK)) {
      // they are being taken over, or into use
    }
  }

  /** Waits so long; true if all is over. */
  private boolean rests(Duration time) {
    var pause =
        new CompletableFuture<Void>()
            .completeOnTimeout(null, time.toMillis(), TimeUnit.MILLISECONDS);
    CompletableFuture.anyOf(pause, over).join();
    return over.isDone();
  }

  private final class Door implements JointTargets.Door {
    @Override
    public void open(Consumer<List<Endpoint>> shows) throws IOException {
      portals.open(Portals.Side.JOINT, shows);
    }

    @Override
    public void close() throws IOException {
      portals.close(Portals.Side.JOINT);
    }
  }
}
