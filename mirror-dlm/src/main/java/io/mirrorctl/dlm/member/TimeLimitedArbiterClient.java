package io.mirrorctl.dlm.member;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.dlm.member.Arbiter.Question;
import io.mirrorctl.dlm.member.ClusterView.UnreachableReport;
import io.mirrorctl.dlm.member.MembershipViewEntry.Vote;
import java.time.Duration;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.stream.Collectors;

/**
 * A wrapper that consults this node's arbiter, one question at a time, and applies the time limits
 * from the settings.
 *
 * <p>Threading: confined to the event loop.
 */
final class TimeLimitedArbiterClient {
  private final Arbiter arbiter;
  private final FailStopEventLoop loop;
  private final Duration timeout;
  private final Duration ownerHeadStart;

  /** This node's vote in the most recent arbitration, as decided by the arbiter. */
  private CompletableFuture<Vote> vote = new CompletableFuture<>();

  private CompletableFuture<Void> mayWin = new CompletableFuture<>();
  private ClusterView latestView = ClusterView.EMPTY;

  TimeLimitedArbiterClient(Arbiter arbiter, FailStopEventLoop loop, MemberSettings settings) {
    this.arbiter = arbiter;
    this.loop = loop;
    this.timeout = settings.arbitrationTimeout();
    this.ownerHeadStart = settings.equaliser();
  }

  /**
   * Returns the arbiter's decision on whether this node keeps running after the given membership
   * change (regroup). The decision is meaningless if the regroup has restarted in the meantime.
   */
  CompletableFuture<Vote> vote(ClusterView view, Incarnation self) {
    if (!view.arbitrate() || view.epoch() != latestView.epoch() || view.hasCarriedOverWinner()) {
      return CompletableFuture.completedFuture(Vote.NONE);
    }
    var question =
        new Question(
            self,
            ImmutableSet.copyOf(view.ids(MembershipViewEntry::isParticipating)),
            missing(view),
            view.unreachableReports().stream()
                .map(UnreachableReport::target)
                .collect(Collectors.toUnmodifiableSet()),
            view.epoch());
    boolean skipsDelay =
        view.owner().filter(owner -> view.member(owner).isPresent()).map(self::equals).orElse(true);
    var newVote = new CompletableFuture<Vote>();
    var delayElapsed = new CompletableFuture<Void>();
    vote = newVote;
    mayWin = delayElapsed;
    if (skipsDelay || latestView.arbitrationWinner().isPresent()) {
      delayElapsed.complete(null);
    } else {
      loop.after(ownerHeadStart, () -> delayElapsed.complete(null));
    }
    var timeoutTask = loop.after(timeout, () -> newVote.complete(Vote.LOST));
    loop.whenCompleteOnLoop(
        ask(question),
        (won, failure) -> {
          if (failure == null && won) {
            loop.whenComplete(delayElapsed, _ -> newVote.complete(Vote.WON));
          } else {
            newVote.complete(Vote.LOST);
          }
        });
    loop.whenComplete(newVote, _ -> timeoutTask.cancel());
    return newVote;
  }

  /**
   * Handles a view change. To give the quorum owner a head start in an arbitration, every other
   * node waits before it declares itself the winner. This wait is the {@code equaliser} delay, and
   * this method ends it as soon as the view shows a winner. If the regroup has restarted, this
   * method abandons the current vote.
   */
  void onViewChanged(ClusterView newer) {
    if (newer.epoch() != latestView.epoch()) {
      vote.complete(Vote.NONE);
    } else if (newer.arbitrationWinner().isPresent()) {
      mayWin.complete(null);
    }
    latestView = newer;
  }

  private static Set<Incarnation> missing(ClusterView view) {
    Set<Incarnation> missing = new HashSet<>(view.dead());
    missing.addAll(view.ids(m -> m.state() == MembershipViewEntry.State.QUIET));
    return ImmutableSet.copyOf(missing);
  }

  private CompletionStage<Boolean> ask(Question question) {
    try {
      return arbiter.decide(question);
    } catch (RuntimeException e) {
      return CompletableFuture.failedFuture(e);
    }
  }
}
