package io.mirrorctl.cluster.simulation;

import com.google.common.base.Throwables;
import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;

/**
 * A checker that rejects the errors of client requests that no injected fault explains (invariant
 * I14). No fault corrupts all copies of a block while clients run, so damage is never explained.
 */
final class RequestErrorChecker {
  private final SimulatedCluster cluster;
  private boolean hasBadSectors;

  RequestErrorChecker(SimulatedCluster cluster) {
    this.cluster = cluster;
  }

  /** Records that a disk has been given bad sectors, which a bad-block log can make permanent. */
  void allowMediumErrors() {
    hasBadSectors = true;
  }

  /** Fails the simulation unless a fault explains the error. */
  void check(Throwable error) {
    if (Throwables.getCausalChain(error).stream().anyMatch(this::isUnexplained)) {
      cluster
          .simulation()
          .fail(new AssertionError("I14: no fault explains the error " + error, error));
    }
  }

  private boolean isUnexplained(Throwable cause) {
    return cause instanceof DamagedDataException
        || (cause instanceof DeviceException e
            && e.failure() == IoFailure.MEDIUM
            && !hasBadSectors);
  }
}
