package io.mirrorctl.node.cluster;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;

/**
 * A watchdog that terminates a node that takes too long to leave the cluster. The other nodes treat
 * a terminated node as dead, wait for its lease to expire, and take over its unfinished work.
 */
final class ClusterLeaveTimeoutWatchdog implements AutoCloseable {
  private static final System.Logger LOG =
      System.getLogger(ClusterLeaveTimeoutWatchdog.class.getName());

  /** The time limit for a node to leave the cluster while ZooKeeper is responding. */
  private static final Duration TIMEOUT = Duration.ofSeconds(60);

  /** The time limit for a node to leave the cluster while ZooKeeper is not responding. */
  private static final Duration UNREACHABLE_TIMEOUT = Duration.ofSeconds(10);

  private final ClusterNode node;
  private final String name;
  private final Env env;
  private final long startMillis;
  private final ScheduledFuture<?> polling;
  private long lastResponseMillis;
  private boolean terminated;

  private ClusterLeaveTimeoutWatchdog(ClusterNode node, String name, Env env) {
    this.node = node;
    this.name = name;
    this.env = env;
    this.startMillis = env.millis();
    this.lastResponseMillis = startMillis;
    this.polling = env.timer().scheduleWithFixedDelay(this::poll, 1, 1, TimeUnit.SECONDS);
  }

  static ClusterLeaveTimeoutWatchdog start(ClusterNode node, String name, Env env) {
    return new ClusterLeaveTimeoutWatchdog(node, name, env);
  }

  private void poll() {
    BackgroundTasks.onSuccess(
        node.membership().diagnostics(), diagnostics -> recordResponse(diagnostics.suspended()));
    terminateIfOverdue();
  }

  private synchronized void recordResponse(boolean suspended) {
    if (!suspended) {
      lastResponseMillis = env.millis();
    }
  }

  private synchronized void terminateIfOverdue() {
    long now = env.millis();
    boolean unreachable = now - lastResponseMillis >= UNREACHABLE_TIMEOUT.toMillis();
    if (terminated || (!unreachable && now - startMillis < TIMEOUT.toMillis())) {
      return;
    }
    terminated = true;
    LOG.log(
        Level.WARNING,
        "node {0} is exiting without leaving its cluster cleanly, because {1}. The"
            + " other nodes will take over when its lease expires",
        name,
        unreachable ? "ZooKeeper does not answer" : "leaving took too long");
    env.io().execute(node::close);
  }

  @Override
  public void close() {
    polling.cancel(false);
  }
}
