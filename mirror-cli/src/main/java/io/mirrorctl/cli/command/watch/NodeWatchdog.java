package io.mirrorctl.cli.command.watch;

import io.mirrorctl.cli.command.base.NodeServiceState;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * A watchdog that reports when the monitored node has died or is hung, because the node cannot
 * report those conditions itself.
 *
 * <p>Threading: any thread.
 */
final class NodeWatchdog implements AutoCloseable {
  static final Duration TIMEOUT = Duration.ofSeconds(30);
  private static final Duration PING_INTERVAL = Duration.ofSeconds(5);

  private final NodeClient node;
  private final Consumer<NodeEvent> events;
  private final Supplier<NodeServiceState> service;
  private final Env env;
  private final AtomicBoolean pinging = new AtomicBoolean();
  private volatile Future<?> timer = CompletableFuture.completedFuture(null);
  private long lastResponseMillis;
  private boolean connected;
  private boolean announcesStops;
  private boolean stopAnnounced;
  private boolean reported;
  private volatile boolean hasResponded;
  private volatile boolean booting;

  NodeWatchdog(NodeClient node, Consumer<NodeEvent> events, Env env) {
    this(node, () -> NodeServiceState.at(node.socket()), events, env);
  }

  NodeWatchdog(
      NodeClient node, Supplier<NodeServiceState> service, Consumer<NodeEvent> events, Env env) {
    this.service = service;
    this.node = node;
    this.events = events;
    this.env = env;
    this.lastResponseMillis = env.millis();
  }

  void start() {
    timer = env.repeat("check that the node responds", PING_INTERVAL, this::check);
  }

  /**
   * Reports the node as unresponsive if it has been silent for too long, and then pings the node.
   * The ping can block.
   */
  void check() {
    checkSilence();
    if (pinging.compareAndSet(false, true)) {
      try {
        ping();
      } finally {
        pinging.set(false);
      }
    }
  }

  private void ping() {
    // Ask first, because the start may end just after the ping has failed.
    boolean starting = !hasResponded && service.get() == NodeServiceState.STARTING;
    try {
      var _ = node.call(new NodeRequest.Problems());
      onResponse(true);
    } catch (IOException e) {
      if (e instanceof CommandException refusal && refusal.code() != ExitCode.NO_NODE) {
        onResponse(false); // The node is busy.
      } else {
        booting = starting;
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private synchronized void onResponse(boolean currentRelease) {
    lastResponseMillis = env.millis();
    if (!connected) {
      stopAnnounced = false;
    }
    connected = true;
    hasResponded = true;
    booting = false;
    announcesStops = currentRelease;
    if (reported) {
      reported = false;
      publish(EventKind.NODE_REACHABLE, "responds again.");
    }
  }

  synchronized void onEvent(NodeEvent event) {
    stopAnnounced |= EventKind.NODE_STOPPING.matches(event);
  }

  /**
   * Handles the end of the event stream. A node that still responds has not failed; it has only
   * disconnected this client.
   */
  void onDisconnected() {
    synchronized (this) {
      if (!connected) {
        return;
      }
      connected = false;
      if (stopAnnounced || !announcesStops) {
        return;
      }
    }
    ping();
    synchronized (this) {
      if (!connected) {
        reportUnreachable("has exited unexpectedly");
      }
    }
  }

  private synchronized void checkSilence() {
    Duration limit = stopAnnounced || booting ? NodeHealthMonitor.PLANNED_WORK_LIMIT : TIMEOUT;
    if (env.millis() - lastResponseMillis >= limit.toMillis()) {
      reportUnreachable(
          stopAnnounced ? "was stopped and has not been restarted" : "does not respond");
    }
  }

  private void reportUnreachable(String fault) {
    if (!reported) {
      reported = true;
      publish(
          EventKind.NODE_UNREACHABLE,
          fault + ", so it serves no arrays. Check its log, and restart it.");
    }
  }

  private void publish(EventKind kind, String description) {
    events.accept(
        NodeEventFactory.ofMonitor(
            env.wallClock().instant(),
            kind,
            "The node at %s %s".formatted(node.socket(), description)));
  }

  @Override
  public void close() {
    timer.cancel(false);
  }
}
