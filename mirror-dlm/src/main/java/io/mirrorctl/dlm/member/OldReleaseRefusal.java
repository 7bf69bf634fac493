package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.ClusterFeature;
import java.util.HashSet;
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
      var _ =
          member
              .operations()
              .markEjected(
                  other,
                  "release 0.5 or older cannot run beside the release of node %d; upgrade this node"
                      .formatted(self.node()));
    }
  }
}
