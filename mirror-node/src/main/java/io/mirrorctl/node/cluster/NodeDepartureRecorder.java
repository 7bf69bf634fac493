package io.mirrorctl.node.cluster;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.member.ClusterRoster;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Reconnection;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.InstantSource;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.UnaryOperator;

/**
 * A recorder that stores when each node left the cluster and whether it died. The departure times
 * and causes are reported to operators. A departure record also keeps the departed node's number
 * reserved, in case that node is only restarting. A failure to record a departure is harmless. The
 * only effects are that the node's number can be reassigned sooner and that the node is not
 * reported as missing. All methods block.
 *
 * @param ownNumber the number of this node
 */
record NodeDepartureRecorder(Store store, int ownNumber, InstantSource clock) {
  private static final System.Logger LOG = System.getLogger(NodeDepartureRecorder.class.getName());
  private static final Duration TIMEOUT = Duration.ofSeconds(5);
  private static final String QUERY_DESCRIPTION = "the last-seen times of the nodes";

  /** Records the death of another node. Only one of the surviving nodes records the death. */
  void recordDeath(Incarnation dead) {
    int number = dead.node();
    try {
      ClusterRoster roster = Await.response(ClusterRoster.read(store), TIMEOUT, QUERY_DESCRIPTION);
      if (roster.nodes().stream().min(Integer::compare).equals(Optional.of(ownNumber))) {
        update(lastSeen -> lastSeen.withLost(number, clock.millis()));
        // Recording a death and recording an ejection both write and then read, so at least one of
        // the two sees the other's write.
        if (Await.response(store.read(ejectionPath(dead)), TIMEOUT, QUERY_DESCRIPTION)
            .isPresent()) {
          var _ = clearLost(number);
        }
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot record when node {0} went down: {1}", number, e.getMessage());
    }
  }

  /**
   * Records that an operator has ejected a node. An ejected node is not expected to return, even if
   * its death is recorded after this call.
   */
  void recordEjection(Incarnation victim) {
    try {
      var mark = new StoreOp.Create(ejectionPath(victim), Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL);
      // The entry may already exist.
      CommitResult _ = Reconnection.commit(store, List.of(mark), QUERY_DESCRIPTION);
      var _ = clearLost(victim.node());
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot record that {0} was ejected: {1}", victim, e.getMessage());
    }
  }

  private static String ejectionPath(Incarnation victim) {
    return "/ejected-%d-%d".formatted(victim.node(), victim.number());
  }

  /** Records that this node is about to leave. */
  void recordLeave() {
    try {
      update(lastSeen -> lastSeen.withSeen(Set.of(ownNumber), clock.millis()));
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot record when this node left: {0}", e.getMessage());
    }
  }

  /**
   * Records that a dead node is no longer expected to return. Returns false if the cluster was not
   * expecting the node to return.
   */
  boolean clearLost(int number) throws IOException {
    if (readLastSeen(store).isLost(number)) {
      return Reconnection.retry(
          store,
          () -> {
            update(lastSeen -> lastSeen.withLostCleared(number));
            return true;
          });
    }
    return false;
  }

  /**
   * Returns the nodes whose names are registered in the cluster but that are not currently members.
   */
  static List<OfflineNode> offlineNodes(Membership membership) throws IOException {
    Store store = membership.store();
    NodeNumberMap known = NodeNameCache.read(store, TIMEOUT);
    NodeLastSeenTimes lastSeen = readLastSeen(store);
    Set<Integer> present =
        Await.response(membership.diagnostics(), TIMEOUT, "the members").peers().stream()
            .map(peer -> peer.node().node())
            .collect(toSet());
    return known.names().entrySet().stream()
        .filter(entry -> !present.contains(entry.getKey()))
        .map(entry ->
            new OfflineNode(
                entry.getValue(),
                entry.getKey(),
                lastSeen.lastSeenMillis(entry.getKey()),
                lastSeen.isLost(entry.getKey())))
        .toList();
  }

  private void update(UnaryOperator<NodeLastSeenTimes> change) throws IOException {
    boolean committed = false;
    while (!committed) {
      Optional<StoreEntry> entry =
          Await.response(store.read(NodeLastSeenTimes.PATH), TIMEOUT, QUERY_DESCRIPTION);
      if (entry.isEmpty()) {
        return; // No node of this release has claimed a number.
      }
      NodeLastSeenTimes lastSeen = change.apply(decode(entry.get()));
      committed =
          Await.response(
                  store.commit(
                      List.of(
                          new StoreOp.Put(
                              NodeLastSeenTimes.PATH, lastSeen.encode(), entry.get().version()))),
                  TIMEOUT,
                  QUERY_DESCRIPTION)
              instanceof CommitResult.Committed;
    }
  }

  /** Reads the stored last-seen times. */
  static NodeLastSeenTimes readLastSeen(Store store) throws IOException {
    Optional<StoreEntry> entry =
        Await.response(store.read(NodeLastSeenTimes.PATH), TIMEOUT, QUERY_DESCRIPTION);
    return entry.isPresent() ? decode(entry.get()) : NodeLastSeenTimes.NONE;
  }

  private static NodeLastSeenTimes decode(StoreEntry entry) throws IOException {
    try {
      return NodeLastSeenTimes.decode(entry.data());
    } catch (IllegalArgumentException e) {
      throw new IOException(e.getMessage(), e);
    }
  }
}
