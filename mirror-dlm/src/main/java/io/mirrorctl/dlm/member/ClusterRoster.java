package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/**
 * The list of a cluster's nodes, read from the cluster's stored records. The list is intended for
 * callers that are not members of the cluster.
 *
 * @param nodes the numbers of all nodes in the view, including nodes that have not been declared
 *     dead yet
 * @param legacyNodes the nodes that run an older release, which assumes that a node number always
 *     keeps the same name
 * @param versionCheck a store check that fails once this list is out of date, or empty if no node
 *     has ever joined
 */
public record ClusterRoster(
    Set<Integer> nodes, Set<Integer> legacyNodes, Optional<StoreOp> versionCheck) {
  public ClusterRoster {
    nodes = Set.copyOf(nodes);
    legacyNodes = Set.copyOf(legacyNodes);
  }

  /**
   * Reads the list of nodes from the store. On error, the future fails with a {@link
   * StoreException}.
   */
  public static CompletableFuture<ClusterRoster> read(Store store) {
    return store
        .read(MembershipZnodes.VIEW)
        .thenCompose(entry -> {
          if (entry.isEmpty()) {
            return CompletableFuture.completedFuture(
                new ClusterRoster(Set.of(), Set.of(), Optional.empty()));
          }
          List<Incarnation> members;
          try {
            members =
                ClusterViewCodec.decode(MembershipZnodes.VIEW, entry.get().data()).ids(_ -> true);
          } catch (UnreadableRecordException e) {
            return CompletableFuture.failedFuture(new StoreException(e.getMessage(), e));
          }
          StoreOp versionCheck = new StoreOp.Check(MembershipZnodes.VIEW, entry.get().version());
          return store
              .children(MembershipZnodes.CLUSTER)
              .thenApply(names -> of(members, Set.copyOf(names), versionCheck));
        });
  }

  /**
   * Returns whether the member runs a release that understands the {@code Cut} message, which
   * reports a lost session with a disk server. The result is false if the member has no readable
   * entry.
   */
  public static CompletableFuture<Boolean> supportsCut(Store store, Incarnation member) {
    return announces(store, member, NodeMembershipRecord::supportsCut);
  }

  /** Works like {@link #supportsCut}, for any feature. */
  public static CompletableFuture<Boolean> supports(
      Store store, Incarnation member, ClusterFeature feature) {
    return announces(store, member, record -> record.supports(feature));
  }

  private static CompletableFuture<Boolean> announces(
      Store store, Incarnation member, Predicate<NodeMembershipRecord> capability) {
    String path = MembershipZnodes.node(member);
    return store
        .read(path)
        .thenApply(entry ->
            entry.flatMap(e -> PeerLivenessTracker.record(path, e)).filter(capability).isPresent());
  }

  private static ClusterRoster of(
      List<Incarnation> members, Set<String> children, StoreOp versionCheck) {
    return new ClusterRoster(
        members.stream().map(Incarnation::node).collect(Collectors.toSet()),
        members.stream()
            .filter(id ->
                !children.contains(
                    MembershipZnodes.capabilityMarker(id)
                        .substring(MembershipZnodes.CLUSTER.length() + 1)))
            .map(Incarnation::node)
            .collect(Collectors.toSet()),
        Optional.of(versionCheck));
  }
}
