package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.readd.DiskHistory;
import java.io.IOException;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.UnaryOperator;

/**
 * The agreement of all nodes of an array to an automatic re-add, expressed in the {@link
 * FailureRecord}. A node registers there if it has the feature enabled, and marks itself as ready
 * for each disk that it has reached for long enough.
 *
 * <p>A node of an earlier release does neither, and thereby suspends the re-add. This is necessary
 * because it does not record an operator's {@code fail}.
 */
public final class ReAddAgreement {
  private final ClusterPort cluster;
  private final FailureJournal journal;
  private volatile Set<Long> enabledNodes = Set.of();

  ReAddAgreement(ClusterPort cluster, FailureJournal journal) {
    this.cluster = cluster;
    this.journal = journal;
  }

  /** Registers this node if necessary, and learns which other nodes have registered. */
  public void register() throws IOException {
    if (cluster.isShared() && !(enabledNodes.contains(self()) && allEnabled())) {
      enabledNodes =
          journal
              .update(record ->
                  record.enabledNodes().contains(self())
                      ? record
                      : record.withEnabledNodes(withSelf(record.enabledNodes(), true)))
              .enabledNodes();
    }
  }

  /** Whether all other nodes are known to have registered. Does not block. */
  public boolean allEnabled() {
    return enabledNodes.containsAll(otherNodes());
  }

  /** Records whether this node is ready for a disk, and returns the updated entry. */
  public DiskHistory setReady(DiskHistory seen, boolean ready) throws IOException {
    if (!cluster.isShared() || seen.readyNodes().contains(self()) == ready) {
      return seen;
    }
    UnaryOperator<DiskHistory> change =
        entry -> entry.withReadyNodes(withSelf(entry.readyNodes(), ready));
    return journal.update(record -> record.update(seen, change)).current(seen).orElse(seen);
  }

  /** Whether all other nodes are ready for a disk. */
  public boolean allReady(DiskHistory history) {
    return history.readyNodes().containsAll(otherNodes());
  }

  /** Whether this node performs the re-add, which is the task of the lowest slot. */
  public boolean isInitiator() {
    return cluster.otherSlots().stream().allMatch(slot -> slot > cluster.slot());
  }

  /** Also drops the nodes that no longer use the array. */
  private Set<Long> withSelf(Set<Long> stored, boolean included) {
    Set<Long> nodes = new TreeSet<>(stored);
    nodes.retainAll(otherNodes());
    if (included) {
      nodes.add(self());
    }
    return nodes;
  }

  private long self() {
    return cluster.incarnation(cluster.slot()).orElse(-1);
  }

  private List<Long> otherNodes() {
    return cluster.otherSlots().stream()
        .flatMap(slot -> cluster.incarnation(slot).stream().boxed())
        .toList();
  }
}
