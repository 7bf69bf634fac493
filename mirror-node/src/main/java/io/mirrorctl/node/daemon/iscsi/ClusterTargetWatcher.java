package io.mirrorctl.node.daemon.iscsi;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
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
final class ClusterTargetWatcher implements ClusterMembership.Tenant {
  private static final System.Logger LOG = System.getLogger(ClusterTargetWatcher.class.getName());

  private final NodeTargetManager targets;
  private final Executor sequence;

  ClusterTargetWatcher(NodeTargetManager targets, Env env) {
    this.targets = targets;
    this.sequence = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /** Starts watching for changes, and returns once the node has read the current targets. */
  void begin(ClusterNode node) throws IOException {
    var shared = new ClusterTargetStore(node.lockspaces());
    var due = new AtomicBoolean();
    shared.watch(() -> {
      if (due.compareAndSet(false, true)) {
        sequence.execute(() -> {
          due.set(false);
          follow(node, shared);
        });
      }
    });
    targets.follow(shared);
  }

  private void follow(ClusterNode node, ClusterTargetStore shared) {
    try {
      if (node.ended().isEmpty()) {
        targets.follow(shared);
      }
    } catch (IOException e) {
      if (node.ended().isEmpty()) {
        logReadFailure(e);
      }
    }
  }

  private static void logReadFailure(IOException why) {
    LOG.log(
        Level.WARNING,
        "cannot read the iSCSI targets of the cluster on this node: {0}",
        why.getMessage());
  }

  @Override
  public void halted(String reason) {
    // A halted node keeps the last known state of the targets.
  }

  @Override
  public void rejoined(ClusterNode node) {
    try {
      begin(node);
    } catch (IOException e) {
      logReadFailure(e);
    }
  }
}
