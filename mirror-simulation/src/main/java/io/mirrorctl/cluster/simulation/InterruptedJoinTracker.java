package io.mirrorctl.cluster.simulation;

import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.HashSet;
import java.util.Set;

/**
 * Finds the nodes that have ended between entering the cluster and counting their join. Such a join
 * looks like that of an earlier release, so no disk is provably current until the next start of the
 * array seals its in-sync record again.
 */
final class InterruptedJoinTracker {
  private static final String SEAL = "extension seal ";

  private final SimulatedZooKeeper zooKeeper;
  private final Set<Long> uncountedSessions = new HashSet<>();

  InterruptedJoinTracker(SimulatedZooKeeper zooKeeper) {
    this.zooKeeper = zooKeeper;
    zooKeeper.onCommit(commit -> {
      for (StoreOp op : commit.ops()) {
        if (op instanceof StoreOp.Create && op.path().startsWith("/cluster/nodes/")) {
          uncountedSessions.add(commit.session());
        } else if (op.path().startsWith("/joins/")) {
          uncountedSessions.remove(commit.session());
        }
      }
    });
  }

  /** Returns whether a join has been interrupted since the in-sync record was sealed. */
  boolean hasVoidedSeal() {
    long interrupted =
        uncountedSessions.stream().filter(session -> !zooKeeper.isAlive(session)).count();
    return zooKeeper.peekChildren("/in-sync").stream()
        .flatMap(array -> zooKeeper.peek("/in-sync/" + array).stream())
        .flatMap(record -> record.data().text().lines())
        .filter(line -> line.startsWith(SEAL))
        .anyMatch(line -> Long.parseLong(line.substring(SEAL.length())) < interrupted);
  }
}
