package io.mirrorctl.node.cluster;

import static java.util.stream.Collectors.toSet;

import com.google.common.collect.Sets;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.member.ClusterRoster;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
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
 * A recorder that stores when each node left the cluster and whether it died. Operators need
 * the departure times and causes. The record also keeps the node's number reserved, because the
 * node may just be restarting. The methods block. A failure to record a departure is harmless.
 * Without a record, the node's number is merely reassigned sooner, and the node is not reported as
 * missing.
 *
 * @param own the number of this node
 */
record DepartureRecorder(Store store, int own, InstantSource clock) {
  private static final System.Logger LOG = System.getLogger(DepartureRecorder.class.getName());
  private static final Duration TIMEOUT = Duration.ofSeconds(5);
  private static final String WHAT = "the last-seen times of the nodes";

  /**
   * Records the death of another node. Only one of the surviving nodes records the death. Nodes
   * that run earlier releases never record deaths.
   */
  void died(Incarnation dead) {
    int number = dead.node();
    try {
      ClusterRoster roll = Await.answer(ClusterRoster.read(store), TIMEOUT, WHAT);
      Set<Integer> keepers = Sets.difference(roll.nodes(), roll.unaware());
      if (keepers.stream().min(Integer::compare).equals(Optional.of(own))) {
        update(seen -> seen.withLost(number, clock.millis()));
        // Recording a death and recording an ejection both write and then read, so at least one of the two sees the
        // other's write.
        if (Await.answer(store.read(ejection(dead)), TIMEOUT, WHAT).isPresent()) {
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
  void ejected(Incarnation victim) {
    try {
      var mark = new StoreOp.Create(ejection(victim), Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL);
      // The entry may already exist.
      CommitResult _ = Await.answer(store.commit(List.of(mark)), TIMEOUT, WHAT);
      var _ = clearLost(victim.node());
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot record that {0} was ejected: {1}", victim, e.getMessage());
    }
  }

  private static String ejection(Incarnation victim) {
    return "/ejected-%d-%d".formatted(victim.node(), victim.number());
  }

  /** Records that this node is about to leave. */
  void leaves() {
    try {
      update(seen -> seen.with(Set.of(own), clock.millis()));
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot record when this node left: {0}", e.getMessage());
    }
  }

  /**
   * Stops expecting a dead node to return. Returns false if the node was not marked as lost.
   */
  boolean clearLost(int number) throws IOException {
    boolean lost = seen(store).isLost(number);
    if (lost) {
      update(seen -> seen.withLostCleared(number));
    }
    return lost;
  }

  /**
   * Returns the nodes whose names are registered in the cluster but that are not currently members.
   */
  static List<OfflineNode> away(Membership membership) throws IOException {
    Store store = membership.store();
    NodeNumberMap known = NodeNameCache.read(store, TIMEOUT);
    NodeLastSeenTimes seen = seen(store);
    Set<Integer> there =
        Await.answer(membership.diagnostics(), TIMEOUT, "the members").peers().stream()
            .map(peer -> peer.node().node())
            .collect(toSet());
    return known.names().entrySet().stream()
        .filter(named -> !there.contains(named.getKey()))
        .map(named ->
            new OfflineNode(
                named.getValue(),
                named.getKey(),
                seen.of(named.getKey()),
                seen.isLost(named.getKey())))
        .toList();
  }

  private void update(UnaryOperator<NodeLastSeenTimes> change) throws IOException {
    boolean kept = false;
    while (!kept) {
      Optional<StoreEntry> entry = Await.answer(store.read(NodeLastSeenTimes.PATH), TIMEOUT, WHAT);
      if (entry.isEmpty()) {
        return; // No node of this release has claimed a number.
      }
      NodeLastSeenTimes seen = change.apply(decode(entry.get()));
      kept =
          Await.answer(
                  store.commit(
                      List.of(
                          new StoreOp.Put(
                              NodeLastSeenTimes.PATH, seen.encode(), entry.get().version()))),
                  TIMEOUT,
                  WHAT)
              instanceof CommitResult.Committed;
    }
  }

  /** Reads the stored last-seen times. */
  static NodeLastSeenTimes seen(Store store) throws IOException {
    Optional<StoreEntry> entry = Await.answer(store.read(NodeLastSeenTimes.PATH), TIMEOUT, WHAT);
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
