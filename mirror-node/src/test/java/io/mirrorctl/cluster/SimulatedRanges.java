package io.mirrorctl.cluster;

import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.node.targets.SimulatedUnit;
import java.io.IOException;

/**
 * Adapts the product's {@link ClusterRangeLockManager} to a tiny simulated array, whose ranges move
 * to another node after a few forwarded requests. As on an array with atomic writes, no request
 * enters a range that was granted while a slot awaits its takeover.
 */
public final class SimulatedRanges implements SharedRanges {
  /** The number of blocks in one range. */
  public static final int BLOCKS = 2;

  /** The factor by which the size of a request is scaled up. */
  private static final long SCALE = 64;

  private static final long RANGE_BYTES = BLOCKS * SimulatedUnit.BLOCK * SCALE;

  private final ClusterRangeLockManager ranges;

  /** A read or a write. */
  public interface Request {
    void run() throws IOException;
  }

  /**
   * Creates the ranges of one node.
   *
   * @param slots the lockspace of the nodes that use the array
   */
  public SimulatedRanges(Lockspace slots) {
    ranges =
        new ClusterRangeLockManager(
            slots,
            () -> Long.MAX_VALUE,
            RANGE_BYTES,
            () -> slots.view().slots().stream().anyMatch(SlotState.NeedsTakeover.class::isInstance),
            reason -> {
              throw new AssertionError(reason);
            });
  }

  /** Runs a request, ordered with the requests of other nodes. */
  public void ordered(long offset, long length, boolean writes, Request request)
      throws IOException {
    ranges.runLocked(
        writes ? LockMode.PW : LockMode.PR, offset * SCALE, length * SCALE, request::run);
  }

  @Override
  public boolean areElsewhere(long offset, long length) {
    return ranges.areElsewhere(offset * SCALE, length * SCALE);
  }

  @Override
  public Visit visit(long offset, long length, boolean writes) {
    return ranges.visit(offset * SCALE, length * SCALE, writes);
  }

  @Override
  public void takeNext(long offset, long length) {
    ranges.takeNext(offset * SCALE, length * SCALE);
  }

  /** Reports that a slot has been taken over. */
  public void takenOver() {
    ranges.onSlotTakenOver();
  }

  /** Fails all waiting and future requests. */
  public void end(String reason) {
    ranges.close(reason);
  }
}
