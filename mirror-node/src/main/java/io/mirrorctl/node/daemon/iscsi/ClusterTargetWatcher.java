package io.mirrorctl.node.daemon.iscsi;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.targets.ClusterTargetStore;
import io.mirrorctl.node.targets.NodeTargetManager;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A watcher that keeps a node informed of its cluster's iSCSI targets and of the nodes that serve
 * them.
 */
final class ClusterTargetWatcher implements ClusterMembership.MembershipListener {
  private static final System.Logger LOG = System.getLogger(ClusterTargetWatcher.class.getName());

  private final NodeTargetManager targets;
  private final Executor sequentialExecutor;

  ClusterTargetWatcher(NodeTargetManager targets, Env env) {
    this.targets = targets;
    this.sequentialExecutor = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /** Starts watching for changes, and returns once the node has read the current targets. */
  void start(ClusterNode node) throws IOException {
    var store = new ClusterTargetStore(node.lockspaceContext());
    var reloadScheduled = new AtomicBoolean();
    store.watch(() -> {
      if (reloadScheduled.compareAndSet(false, true)) {
        sequentialExecutor.execute(() -> {
          reloadScheduled.set(false);
          reloadTargets(node, store);
        });
      }
    });
    targets.reloadFromCluster(store);
  }

  private void reloadTargets(ClusterNode node, ClusterTargetStore store) {
    try {
      if (node.endReason().isEmpty()) {
        targets.reloadFromCluster(store);
      }
    } catch (IOException e) {
      if (node.endReason().isEmpty()) {
        logReadFailure(e);
      }
    }
  }

  private static void logReadFailure(IOException failure) {
    LOG.log(
        Level.WARNING,
        "this node cannot read the cluster''s iSCSI targets: {0}",
        failure.getMessage());
  }

  @Override
  public void onHalted(String reason) {
    // A halted node keeps the last known state of the targets.
  }

  @Override
  public void onRejoined(ClusterNode node) {
    try {
      start(node);
    } catch (IOException e) {
      logReadFailure(e);
    }
  }
}
