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
              view.stable() || view.winner().isPresent()
                  ? new QuorumResult.Chosen(view.arbitrationWinner(), view.epoch())
                  : undecided(view));
        });
  }

  CompletableFuture<QuorumResult> set(int node, Wait wait) {
    ClusterView asked = member.view();
    return afterRegroup(
        wait, () -> apply(now -> set(now, node, asked), () -> set(node, wait), wait));
  }

  CompletableFuture<QuorumResult> giveUp(Wait wait) {
    // The response to the commit may be lost. The next attempt then finds that the change has
    // already been made.
    var tried = new AtomicBoolean();
    return afterRegroup(wait, () -> apply(now -> giveUp(now, tried), () -> giveUp(wait), wait));
  }

  /**
   * Runs the operation immediately or, if {@code wait} allows waiting, after the current regroup
   * has finished.
   */
  private CompletableFuture<QuorumResult> afterRegroup(
      Wait wait, Supplier<CompletableFuture<QuorumResult>> question) {
    Optional<QuorumResult> refusal = refusal();
    if (refusal.isPresent()) {
      return CompletableFuture.completedFuture(refusal.get());
    }
    if (wait == Wait.NO || member.view().stable()) {
      return question.get();
    }
    var result = new CompletableFuture<QuorumResult>();
    member.whenStable(() -> member.loop().when(afterRegroup(wait, question), result::complete));
    return result;
  }

  private Optional<QuorumResult> refusal() {
    if (member.phase() != Phase.MEMBER) {
      return Optional.of(
          new QuorumResult.NotMember(
              "node %d is not a member of the cluster: %s"
                  .formatted(member.settings().node(), member.word())));
    }
    if (member.isSuspended()) {
      return Optional.of(
          new QuorumResult.Transient(
              "node %d: the ZooKeeper servers are not responding".formatted(member.settings().node())));
    }
    return Optional.empty();
  }

  private CompletableFuture<QuorumResult> apply(
      Function<ClusterView, Attempt<Optional<QuorumResult>>> change,
      Supplier<CompletableFuture<QuorumResult>> again,
      Wait wait) {
    return member
        .attempt(change)
        .thenCompose(outcome -> {
          if (outcome instanceof Outcome.Done<Optional<QuorumResult>>(var answer)) {
            if (answer.isPresent()) {
              return CompletableFuture.completedFuture(answer.get());
            }
            // A regroup has started in the meantime.
            return wait == Wait.FOR_REGROUP
                ? again.get()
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

  private static Attempt<Optional<QuorumResult>> answer(ClusterView now, QuorumResult answer) {
    return new Attempt<>(now, Optional.of(answer));
  }

  private Attempt<Optional<QuorumResult>> set(ClusterView now, int node, ClusterView asked) {
    if (!now.stable()) {
      return new Attempt<>(now, Optional.empty());
    }
    Optional<MembershipViewEntry> target =
        now.node(node).filter(m -> m.state() == MembershipViewEntry.State.UP);
    if (target.isEmpty()) {
      return answer(
          now, new QuorumResult.NotMember("node %d is not an active member".formatted(node)));
    }
    Optional<Incarnation> wanted = Optional.of(target.get().id());
    if (now.owner().equals(wanted)) {
      return answer(now, new QuorumResult.Chosen(wanted, now.epoch()));
    }
    boolean regroupBetween = asked.epoch() != now.epoch() || !asked.stable();
    Optional<Incarnation> winner = regroupBetween ? now.arbitrationWinner() : Optional.empty();
    if (winner.isPresent() && !winner.equals(wanted)) {
      return answer(
          now,
          new QuorumResult.Otherwise(
              winner, "%s won the arbitration of epoch %d".formatted(winner.get(), now.epoch())));
    }
    if (now.owner().isPresent() && !now.owner().equals(member.self()) && winner.isEmpty()) {
      return answer(
          now,
          new QuorumResult.Otherwise(
              now.owner(), "%s owns the quorum and can transfer it".formatted(now.owner().get())));
    }
    return new Attempt<>(
        now.ownedBy(wanted), Optional.of(new QuorumResult.Chosen(wanted, now.epoch())));
  }

  private Attempt<Optional<QuorumResult>> giveUp(ClusterView now, AtomicBoolean tried) {
    if (tried.get() && !now.owner().equals(member.self())) {
      return answer(now, new QuorumResult.Chosen(Optional.empty(), now.epoch()));
    }
    if (!now.stable()) {
      return new Attempt<>(now, Optional.empty());
    }
    if (!now.owner().equals(member.self())) {
      return answer(
          now,
          new QuorumResult.Otherwise(
              now.owner(),
              now.owner()
                  .map(owner -> owner + " owns the quorum, not this node")
                  .orElse("no node owns the quorum")));
    }
    tried.set(true);
    return new Attempt<>(
        now.ownedBy(Optional.empty()),
        Optional.of(new QuorumResult.Chosen(Optional.empty(), now.epoch())));
  }
}
