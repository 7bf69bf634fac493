package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.ClusterViewStore.Attempt;
import io.mirrorctl.dlm.member.ClusterViewStore.Outcome;
import io.mirrorctl.dlm.member.Membership.Wait;
import io.mirrorctl.dlm.member.MembershipStateMachine.Phase;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * The implementation of the operations that query the arbitration winner and change the quorum
 * owner.
 *
 * <p>Threading: confined to the event loop.
 */
final class QuorumOperations {
  private final MembershipStateMachine member;

  QuorumOperations(MembershipStateMachine member) {
    this.member = member;
  }

  CompletableFuture<QuorumResult> winner(Wait wait) {
    return afterRegroup(
        wait,
        () -> {
          ClusterView view = member.view();
          return CompletableFuture.completedFuture(
              view.isStable() || view.winner().isPresent()
                  ? new QuorumResult.Chosen(view.arbitrationWinner(), view.epoch())
                  : undecided(view));
        });
  }

  CompletableFuture<QuorumResult> setOwner(int node, Wait wait) {
    ClusterView viewAtRequest = member.view();
    return afterRegroup(
        wait,
        () ->
            apply(
                current -> setOwner(current, node, viewAtRequest),
                () -> setOwner(node, wait),
                wait));
  }

  CompletableFuture<QuorumResult> releaseOwnership(Wait wait) {
    // The response to the commit may be lost. The next attempt then finds that the change has
    // already been made.
    var tried = new AtomicBoolean();
    return afterRegroup(
        wait,
        () ->
            apply(current -> releaseOwnership(current, tried), () -> releaseOwnership(wait), wait));
  }

  /**
   * Runs the operation after the current regroup has finished, or immediately if {@code wait} does
   * not allow waiting.
   */
  private CompletableFuture<QuorumResult> afterRegroup(
      Wait wait, Supplier<CompletableFuture<QuorumResult>> operation) {
    Optional<QuorumResult> refusal = refusal();
    if (refusal.isPresent()) {
      return CompletableFuture.completedFuture(refusal.get());
    }
    if (wait == Wait.NO || member.view().isStable()) {
      return operation.get();
    }
    var result = new CompletableFuture<QuorumResult>();
    member.whenStable(
        () -> member.loop().whenComplete(afterRegroup(wait, operation), result::complete));
    return result;
  }

  private Optional<QuorumResult> refusal() {
    if (member.phase() != Phase.MEMBER) {
      return Optional.of(
          new QuorumResult.NotMember(
              "node %d is not a member of the cluster: %s"
                  .formatted(member.settings().node(), member.describePhase())));
    }
    if (member.isSuspended()) {
      return Optional.of(
          new QuorumResult.Transient(
              "node %d: the ZooKeeper servers are not responding"
                  .formatted(member.settings().node())));
    }
    return Optional.empty();
  }

  private CompletableFuture<QuorumResult> apply(
      Function<ClusterView, Attempt<Optional<QuorumResult>>> change,
      Supplier<CompletableFuture<QuorumResult>> retry,
      Wait wait) {
    return member
        .attemptViewChange(change)
        .thenCompose(outcome -> {
          if (outcome instanceof Outcome.Done<Optional<QuorumResult>>(var answer)) {
            if (answer.isPresent()) {
              return CompletableFuture.completedFuture(answer.get());
            }
            // A regroup has started in the meantime.
            return wait == Wait.FOR_REGROUP
                ? retry.get()
                : CompletableFuture.completedFuture(undecided(member.view()));
          }
          return CompletableFuture.completedFuture(
              new QuorumResult.NotMember(
                  "node %d is no longer a member of the cluster"
                      .formatted(member.settings().node())));
        });
  }

  private static QuorumResult undecided(ClusterView view) {
    return new QuorumResult.Otherwise(
        view.arbitrationWinner(),
        "a regroup is in progress (epoch %d, %s); %s"
            .formatted(
                view.epoch(),
                view.stage(),
                view.arbitrationWinner()
                    .map(w -> w + " won its arbitration")
                    .orElse("it has not chosen a winner yet")));
  }

  private static Attempt<Optional<QuorumResult>> answer(ClusterView current, QuorumResult answer) {
    return new Attempt<>(current, Optional.of(answer));
  }

  private Attempt<Optional<QuorumResult>> setOwner(
      ClusterView current, int node, ClusterView viewAtRequest) {
    if (!current.isStable()) {
      return new Attempt<>(current, Optional.empty());
    }
    Optional<MembershipViewEntry> target =
        current.node(node).filter(m -> m.state() == MembershipViewEntry.State.UP);
    if (target.isEmpty()) {
      return answer(
          current, new QuorumResult.NotMember("node %d is not an active member".formatted(node)));
    }
    Optional<Incarnation> wanted = Optional.of(target.get().id());
    if (current.owner().equals(wanted)) {
      return answer(current, new QuorumResult.Chosen(wanted, current.epoch()));
    }
    boolean regroupBetween = viewAtRequest.epoch() != current.epoch() || !viewAtRequest.isStable();
    Optional<Incarnation> winner = regroupBetween ? current.arbitrationWinner() : Optional.empty();
    if (winner.isPresent() && !winner.equals(wanted)) {
      return answer(
          current,
          new QuorumResult.Otherwise(
              winner,
              "%s won the arbitration of epoch %d".formatted(winner.get(), current.epoch())));
    }
    if (current.owner().isPresent() && !current.owner().equals(member.self()) && winner.isEmpty()) {
      return answer(
          current,
          new QuorumResult.Otherwise(
              current.owner(),
              "%s owns the quorum and can transfer it".formatted(current.owner().get())));
    }
    return new Attempt<>(
        current.withQuorumOwner(wanted),
        Optional.of(new QuorumResult.Chosen(wanted, current.epoch())));
  }

  private Attempt<Optional<QuorumResult>> releaseOwnership(
      ClusterView current, AtomicBoolean tried) {
    if (tried.get() && !current.owner().equals(member.self())) {
      return answer(current, new QuorumResult.Chosen(Optional.empty(), current.epoch()));
    }
    if (!current.isStable()) {
      return new Attempt<>(current, Optional.empty());
    }
    if (!current.owner().equals(member.self())) {
      return answer(
          current,
          new QuorumResult.Otherwise(
              current.owner(),
              current
                  .owner()
                  .map(owner -> owner + " owns the quorum, not this node")
                  .orElse("no node owns the quorum")));
    }
    tried.set(true);
    return new Attempt<>(
        current.withQuorumOwner(Optional.empty()),
        Optional.of(new QuorumResult.Chosen(Optional.empty(), current.epoch())));
  }
}
