package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.dlm.member.ClusterViewStore.Attempt;
import io.mirrorctl.dlm.member.ClusterViewStore.Outcome;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * Keeps this node and nodes of release 0.5 or older out of one cluster, because they would
 * misunderstand each other. The one that has entered the view later leaves it, so a running cluster
 * is never stopped.
 *
 * <p>A node requests a member's record when it first sees that member, and ZooKeeper replies in
 * order. The record is therefore known before this node completes the regroup that admits either of
 * the two. After an ejection, every commit of the old node fails, so it cannot lock an array.
 *
 * <p>Threading: confined to the event loop.
 */
final class OldReleaseRefusal {
  private final MembershipStateMachine member;
  private final Set<Incarnation> refused = new HashSet<>();

  OldReleaseRefusal(MembershipStateMachine member) {
    this.member = member;
  }

  /** Must be called whenever the view has changed, or a member's record has been read. */
  void check(Incarnation self, ClusterView view) {
    PeerLivenessTracker peers = member.session().peers();
    refused.retainAll(view.active());
    for (Incarnation other : view.active()) {
      boolean isOld =
          peers.record(other).filter(one -> !one.supports(ClusterFeature.RECOVERY)).isPresent();
      boolean wasFirst = other.number() < self.number();
      // A member that has just crashed takes no part in the regroup, and is removed from the view.
      boolean mayBeDead =
          wasFirst
              && !view.isStable()
              && view.member(other).orElseThrow().completedStage().isEmpty();
      if (!isOld || mayBeDead || peers.isUnableToRenew(other) || !refused.add(other)) {
        continue;
      }
      if (wasFirst) {
        member.refuseMembership(
            ("%s runs release 0.5 or older, which cannot run beside this release; upgrade it to 0.6"
                    + " first, or stop all old nodes before you start a new one")
                .formatted(other));
        return;
      }
      eject(self, other, peers.record(other).orElseThrow());
    }
  }

  /**
   * A node that is still joining has started no array, so it counts as fenced. Otherwise, a fence
   * agent would power its host off. One commit does both, so that no running node counts as fenced.
   */
  private void eject(Incarnation self, Incarnation old, NodeMembershipRecord record) {
    String why =
        "release 0.5 or older cannot run beside the release of node %d; upgrade this node"
            .formatted(self.node());
    StoreOp ejection =
        new StoreOp.Put(MembershipZnodes.node(old), record.withEjectionReason(why).encode(), 0);
    member
        .loop()
        .whenComplete(
            member.attemptViewChange(now ->
                isJoining(now, old)
                    ? new Attempt<>(
                        ClusterViewTransitionRules.confirmFence(now, old), List.of(ejection), true)
                    : new Attempt<>(now, false)),
            outcome -> {
              if (outcome instanceof Outcome.Done<Boolean>(var isEjected) && !isEjected) {
                var _ = member.operations().markEjected(old, why);
              }
            });
  }

  private static boolean isJoining(ClusterView view, Incarnation id) {
    return view.member(id)
        .filter(one -> one.state() == MembershipViewEntry.State.JOINING)
        .isPresent();
  }
}
