package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import java.io.IOException;

/**
 * Agrees with the other nodes on whether a shared array has a redo area.
 *
 * @param takeover recovers what other nodes have left behind, as far as that is currently possible
 */
record RedoAgreement(Lockspace lockspace, TakeoverCount deaths, Runnable takeover) {
  /**
   * Publishes the new use, unless another node or an unfinished takeover depends on the old one.
   */
  void change(RedoUse use) throws IOException {
    if (!Await.done(
        lockspace.agree(ArrayPort.REDO, ArrayPort.text(use)), "asking who has the array in use")) {
      throw ArrayException.failed(
          "the place for atomic writes can be made or given back only while no other node has the"
              + " array in use; stop it there first, and assemble it again afterwards");
    }
    if (use == RedoUse.CHANGING && deaths.answer() < 0) {
      takeover.run(); // also from a node that has just stopped the array with bits set
    }
    if (use == RedoUse.CHANGING && deaths.answer() < 0) { // asked last, as nobody else can die now
      throw ArrayException.failed(
          "what a dead node has left in the array is still being put right; try again");
    }
  }
}
