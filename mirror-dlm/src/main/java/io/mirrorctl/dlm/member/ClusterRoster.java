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
import java.util.stream.Collectors;

/**
 * The list of a cluster's nodes, read from the cluster's stored records. The list is intended for
 * callers that are not members of the cluster.
 *
 * @param nodes the numbers of all nodes in the view, including nodes that have not been declared
 *     dead yet
 * @param versionCheck a store check that fails once this list is out of date, or empty if no node
 *     has ever joined
 */
public record ClusterRoster(Set<Integer> nodes, Optional<StoreOp> versionCheck) {
  public ClusterRoster {
    nodes = Set.copyOf(nodes);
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
            return CompletableFuture.completedFuture(new ClusterRoster(Set.of(), Optional.empty()));
          }
          List<Incarnation> members;
          try {
            members =
                ClusterViewCodec.decode(MembershipZnodes.VIEW, entry.get().data()).ids(_ -> true);
          } catch (UnreadableRecordException e) {
            return CompletableFuture.failedFuture(new StoreException(e.getMessage(), e));
          }
          StoreOp versionCheck = new StoreOp.Check(MembershipZnodes.VIEW, entry.get().version());
          return CompletableFuture.completedFuture(
              new ClusterRoster(
                  members.stream().map(Incarnation::node).collect(Collectors.toSet()),
                  Optional.of(versionCheck)));
        });
  }

  /**
   * Returns whether a member announces a feature. The result is false if it has no readable entry.
   */
  public static CompletableFuture<Boolean> supports(
      Store store, Incarnation member, ClusterFeature feature) {
    String path = MembershipZnodes.node(member);
    return store
        .read(path)
        .thenApply(entry ->
            entry
                .flatMap(e -> PeerLivenessTracker.record(path, e))
                .filter(record -> record.supports(feature))
                .isPresent());
  }
}
