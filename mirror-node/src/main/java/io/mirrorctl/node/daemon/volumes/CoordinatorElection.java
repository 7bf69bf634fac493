package io.mirrorctl.node.daemon.volumes;

import com.google.common.primitives.Longs;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.util.Optional;

/**
 * Chooses the node that runs the reconciliation loop of the volumes. A record names the incarnation
 * that holds this role. Another node takes over only when that incarnation has left the view, so
 * its lease has expired and the pools may fence it.
 *
 * <p>Threading: one thread at a time calls {@link #run}; any thread may query the result.
 */
final class CoordinatorElection {
  /** The holder of the role, as an incarnation of this node has read it. */
  private record Result(ClusterNode node, long holder) {}

  private volatile Optional<Result> result = Optional.empty();

  /** Takes the role if it is vacant. ZooKeeper is accessed only if it may be. */
  void run(ClusterNode node) throws IOException {
    Standing standing = node.lockspaceContext().standing();
    if (result
        .filter(known -> known.node().equals(node) && !standing.isGone(known.holder()))
        .isPresent()) {
      return;
    }
    long[] holder = new long[1];
    ClusterTextRecordStore.overwritingUnreadable(node.lockspaceContext(), "volume-locks")
        .update(
            "coordinator",
            "electing the coordinator of the volumes",
            Await.DEFAULT_TIMEOUT,
            text -> {
              holder[0] =
                  text.map(Longs::tryParse)
                      .filter(incarnation -> !standing.isGone(incarnation))
                      .orElse(standing.incarnation());
              return Optional.of(Long.toString(holder[0]));
            });
    result = Optional.of(new Result(node, holder[0]));
  }

  /** Returns whether this node holds the role, and has a valid lease. */
  boolean isCoordinator() {
    return result
        .filter(known ->
            known.holder() == known.node().self().number()
                && known.node().endReason().isEmpty()
                && known.node().remainingLease().isPositive())
        .isPresent();
  }
}
