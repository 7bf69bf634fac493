package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import java.io.IOException;

/**
 * A coordinator through which the nodes agree on whether a clustered array has a redo area (the
 * journal for atomic writes).
 *
 * @param takeover recovers the unfinished writes of nodes that have died or stopped, as far as
 *     currently possible
 */
record ClusterRedoAreaCoordinator(
    Lockspace lockspace, NodeDeathCounter pendingTakeovers, Runnable takeover) {
  /**
   * Publishes the new state of the redo area to the cluster. This method fails if another node is
   * using the array. It also fails if a dead node left incomplete writes that must be recovered
   * before the state changes.
   */
  void change(RedoUse use) throws IOException {
    if (!Await.uninterruptibly(
        lockspace.agree(
            DlmClusterCoordinator.REDO_SETTING, DlmClusterCoordinator.settingValue(use)),
        "checking which nodes have the array in use")) {
      throw ArrayException.failed(
          "the redo area for atomic writes cannot be created or released while other "
              + "nodes are using the array; stop it on those nodes first, and assemble it "
              + "again afterwards");
    }
    if (use == RedoUse.CHANGING && pendingTakeovers.value() < 0) {
      // The takeover also covers a node that has just stopped the array with bitmap bits still set.
      takeover.run();
    }
    // Check this last, because no other node uses the array now, so no further takeover can become
    // necessary.
    if (use == RedoUse.CHANGING && pendingTakeovers.value() < 0) {
      throw ArrayException.failed(
          "recovery of the writes that a dead node left incomplete is still in"
              + " progress; try again");
    }
  }
}
