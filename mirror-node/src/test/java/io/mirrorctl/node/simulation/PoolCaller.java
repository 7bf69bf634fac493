package io.mirrorctl.node.simulation;

import io.mirrorctl.nbd.NodeIdentity;
import java.util.Optional;

/**
 * The sender of requests to a simulated pool.
 *
 * @param identity the incarnation that the requests name; empty for a reader and on a single host
 */
record PoolCaller(
    SimulatedVolumes world, SimulatedNodeProcess node, Optional<NodeIdentity> identity) {
  /** Returns whether the pools no longer accept this caller's reads and writes. */
  boolean hasEnded() {
    return node.process().isKilled()
        || identity.filter(self -> world.hasDeparted(self.incarnation())).isPresent();
  }

  boolean reaches(SimulatedPool pool) {
    String host = node.process().name();
    return host.equals(pool.host()) || !(world.isIsolated(host) || world.isIsolated(pool.host()));
  }

  void delay() {
    node.delay();
  }

  void onStep(String what, Optional<SimulatedPool> pool) {
    node.onStep(what, pool);
  }

  void onFileWrite(long offset) {
    if (world.countsFileWrites()) {
      onStep("before a write at " + offset, Optional.empty());
    }
  }
}
