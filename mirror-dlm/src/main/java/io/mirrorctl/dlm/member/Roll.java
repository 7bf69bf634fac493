package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.RecordText.UnreadableRecordException;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/**
 * The nodes of a cluster according to its records, for callers outside it.
 *
 * @param nodes the numbers of all in the view, those included that are not surely dead yet
 * @param unaware those of them whose release takes the name of a number for fixed
 * @param unchanged stands only while this is so; empty if nobody has joined ever
 */
public record Roll(Set<Integer> nodes, Set<Integer> unaware, Optional<Op> unchanged) {
  public Roll {
    nodes = Set.copyOf(nodes);
    unaware = Set.copyOf(unaware);
  }

  /** Reads it; fails with a {@link StoreException}. */
  public static CompletableFuture<Roll> read(Store store) {
    return store
        .read(MembershipZnodes.VIEW)
        .thenCompose(entry -> {
          if (entry.isEmpty()) {
            return CompletableFuture.completedFuture(
                new Roll(Set.of(), Set.of(), Optional.empty()));
          }
          List<Incarnation> members;
          try {
            members = ViewCodec.decode(MembershipZnodes.VIEW, entry.get().data()).ids(_ -> true);
          } catch (UnreadableRecordException e) {
            return CompletableFuture.failedFuture(new StoreException(e.getMessage(), e));
          }
          Op unchanged = new Op.Check(MembershipZnodes.VIEW, entry.get().version());
          return store
              .children(MembershipZnodes.CLUSTER)
              .thenApply(names -> of(members, Set.copyOf(names), unchanged));
        });
  }

  /** Whether the member's release can read the message Cut. False if it has no readable entry. */
  public static CompletableFuture<Boolean> knowsCut(Store store, Incarnation member) {
    String path = MembershipZnodes.node(member);
    return store
        .read(path)
        .thenApply(entry ->
            entry.flatMap(e -> Peers.record(path, e)).filter(MemberRecord::knowsCut).isPresent());
  }

  private static Roll of(List<Incarnation> members, Set<String> below, Op unchanged) {
    return new Roll(
        members.stream().map(Incarnation::node).collect(Collectors.toSet()),
        members.stream()
            .filter(id ->
                !below.contains(
                    MembershipZnodes.aware(id).substring(MembershipZnodes.CLUSTER.length() + 1)))
            .map(Incarnation::node)
            .collect(Collectors.toSet()),
        Optional.of(unchanged));
  }
}
