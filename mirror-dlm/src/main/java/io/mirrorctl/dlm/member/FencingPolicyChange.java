package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.ClusterViewStore.Attempt;
import io.mirrorctl.dlm.member.ClusterViewStore.Outcome;
import io.mirrorctl.dlm.member.Diagnostics.Agent;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * A request to change whether the cluster requires fencing. The change takes effect together with a
 * new membership view, so all nodes handle any given failure under the same setting.
 *
 * <p>Threading: confined to the event loop.
 */
record FencingPolicyChange(MembershipStateMachine member, boolean required) {

  /**
   * Computes the change for the given view. If nothing has to change, the returned {@code Attempt}
   * contains the unchanged view and the result for the caller.
   */
  Attempt<ServiceResult> attempt(ClusterView view) {
    FencingPolicy fencing = member.session().fencing();
    if (!fencing.isKnown()) {
      return new Attempt<>(
          view, new ServiceResult.Transient("it is not known yet whether fencing is required"));
    }
    String rule = required ? "fencing is required" : "fencing is not required";
    if (fencing.isRequired() == required) {
      return new Attempt<>(view, new ServiceResult.Done(view.epoch(), rule + ", as before"));
    }
    Optional<ServiceResult> refusal =
        member
            .operations()
            .regroupRejection(view)
            .or(() ->
                required
                    ? Optional.empty()
                    : refuseIfUnfenced(view).or(() -> refuseIfAnyAgent(view)));
    if (refusal.isPresent()) {
      return new Attempt<>(view, refusal.get());
    }
    ClusterView next =
        ClusterViewTransitionRules.beginRegroup(
            view, Set.of(), Optional.empty(), rule + " from now on");
    return new Attempt<>(
        next,
        List.of(fencing.updateOp(required)),
        new ServiceResult.Done(next.epoch(), rule + " from now on"));
  }

  /** Converts the outcome of the view change to the result of the request. */
  ServiceResult toResult(Outcome<ServiceResult> outcome) {
    return switch (outcome) {
      case Outcome.Done<ServiceResult>(var answer) -> answer;
      case Outcome.Refused<ServiceResult> _ ->
          new ServiceResult.Transient(
              "another request changed the fencing setting at the same time");
      case Outcome.Closed<ServiceResult>() -> member.operations().notMember();
    };
  }

  /**
   * Returns a transient refusal if a dead member has not been fenced yet. Disabling the fencing
   * requirement would allow that member to be removed without a fence.
   */
  private Optional<ServiceResult> refuseIfUnfenced(ClusterView view) {
    return view.members().stream()
        .filter(member.session().deathDetector()::isUnfenced)
        .findFirst()
        .map(
            dead -> new ServiceResult.Transient(dead.id() + " is dead and has to be fenced first"));
  }

  /**
   * Returns a refusal of the policy change if any node has, or might have, a fence agent. Fencing
   * stays required as long as any member has a fence agent.
   */
  private Optional<ServiceResult> refuseIfAnyAgent(ClusterView view) {
    PeerLivenessTracker peers = member.session().peers();
    if (view.active().stream().anyMatch(id -> peers.record(id).isEmpty())) {
      return Optional.of(
          new ServiceResult.Transient("it is not known yet whether any node has a fence agent"));
    }
    List<Incarnation> agents =
        view.active().stream()
            .filter(id ->
                peers.record(id).filter(record -> record.fenceAgent() == Agent.YES).isPresent())
            .toList();
    return agents.isEmpty()
        ? Optional.empty()
        : Optional.of(
            new ServiceResult.Refused(
                "fencing stays required while a node has a fence agent, and these nodes"
                    + " have one: "
                    + agents.stream()
                        .map(Incarnation::toString)
                        .collect(Collectors.joining(", "))));
  }
}
