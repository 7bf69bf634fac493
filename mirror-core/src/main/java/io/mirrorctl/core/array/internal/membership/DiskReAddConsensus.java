package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskFailureRecord;
import java.io.IOException;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.UnaryOperator;

/**
 * The protocol by which all nodes of an array agree to re-add a disk automatically. The agreement
 * is stored in the {@link DiskFailureRecord}. Each node adds itself to that record if it has
 * automatic re-add enabled. Once a disk has been reachable for long enough, each of these nodes
 * also records that it is ready to re-add the disk.
 *
 * <p>A node that runs an earlier release never adds itself to the record. While such a node uses
 * the array, no disk is re-added automatically. Earlier releases do not record an operator's {@code
 * fail} command, so an automatic re-add could bring back a disk that was failed on purpose.
 */
public final class DiskReAddConsensus {
  private final ClusterPort cluster;
  private final DiskFailureRecorder recorder;
  private volatile Set<Long> enabledNodes = Set.of();

  DiskReAddConsensus(ClusterPort cluster, DiskFailureRecorder recorder) {
    this.cluster = cluster;
    this.recorder = recorder;
  }

  /**
   * Records that this node has automatic re-add enabled, unless that is already recorded. This
   * method also reads which other nodes have automatic re-add enabled.
   */
  public void register() throws IOException {
    if (cluster.isShared() && !(enabledNodes.contains(ownIncarnation()) && allEnabled())) {
      enabledNodes =
          recorder
              .update(record ->
                  record.enabledNodes().contains(ownIncarnation())
                      ? record
                      : record.withEnabledNodes(withSelf(record.enabledNodes(), true)))
              .enabledNodes();
    }
  }

  /** Returns whether all other nodes are known to have automatic re-add enabled. Does not block. */
  public boolean allEnabled() {
    return enabledNodes.containsAll(otherNodes());
  }

  /**
   * Records whether this node is ready to re-add a disk, and returns the disk's updated failure
   * history.
   */
  public DiskFailureHistory setReady(DiskFailureHistory seen, boolean ready) throws IOException {
    if (!cluster.isShared() || seen.readyNodes().contains(ownIncarnation()) == ready) {
      return seen;
    }
    UnaryOperator<DiskFailureHistory> change =
        entry -> entry.withReadyNodes(withSelf(entry.readyNodes(), ready));
    return recorder.update(record -> record.update(seen, change)).current(seen).orElse(seen);
  }

  /** Returns whether all other nodes are ready to re-add a disk. */
  public boolean allReady(DiskFailureHistory history) {
    return history.readyNodes().containsAll(otherNodes());
  }

  /**
   * Returns whether this node performs the re-add. A re-add is performed by the node with the
   * lowest slot number.
   */
  public boolean isInitiator() {
    return cluster.otherSlots().stream().allMatch(slot -> slot > cluster.slot());
  }

  /**
   * Returns a copy of the stored set of nodes, with this node added or removed as requested. The
   * copy omits nodes that no longer use the array.
   */
  private Set<Long> withSelf(Set<Long> stored, boolean included) {
    Set<Long> nodes = new TreeSet<>(stored);
    nodes.retainAll(otherNodes());
    if (included) {
      nodes.add(ownIncarnation());
    }
    return nodes;
  }

  private long ownIncarnation() {
    return cluster.incarnation(cluster.slot()).orElse(-1);
  }

  private List<Long> otherNodes() {
    return cluster.otherSlots().stream()
        .flatMap(slot -> cluster.incarnation(slot).stream().boxed())
        .toList();
  }
}
