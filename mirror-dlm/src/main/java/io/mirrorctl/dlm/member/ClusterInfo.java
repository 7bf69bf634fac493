package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import java.util.List;
import java.util.Optional;

/**
 * The state of the cluster as known to this node.
 *
 * @param epoch the epoch of the current or most recent regroup (a change of the cluster membership)
 * @param stage the stage of the regroup in progress, or {@link Stage#STABLE} if there is none
 * @param active the members, including joining ones, ordered by node number
 * @param winner the node that won the arbitration in the last regroup; empty if there was no
 *     arbitration or no winner has been chosen yet
 */
@Api
public record ClusterInfo(
    long epoch,
    Stage stage,
    List<Incarnation> active,
    Heartbeat heartbeat,
    Optional<Incarnation> winner,
    Optional<Incarnation> quorumOwner) {

  public ClusterInfo {
    active = List.copyOf(active);
  }
}
