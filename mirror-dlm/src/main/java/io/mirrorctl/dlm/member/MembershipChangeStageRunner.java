package io.mirrorctl.dlm.member;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.dlm.member.ClusterView.MemberEvent;
import io.mirrorctl.dlm.member.MembershipViewEntry.Vote;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * The component that performs this node's work in each stage of a regroup (a membership change),
 * one stage at a time. The listener is notified of each join and departure exactly once and in
 * order, even if the regroup restarts.
 *
 * <p>Threading: confined to the event loop.
 */
final class MembershipChangeStageRunner {
  private final Incarnation self;
  private final MembershipListener listener;
  private final IoPauseTracker ioPause;
  private final FailStopEventLoop loop;
  private final TimeLimitedArbiterClient arbitration;
  private final Consumer<ClusterView> adoptView;
  private final Function<ClusterView, ClusterInfo> info;
  private final Set<MemberEvent> reported = new LinkedHashSet<>();
  private CompletionStage<Void> settleCompletion = CompletableFuture.completedFuture(null);
  private boolean reportingStarted;

  /**
   * Creates the stage runner for one incarnation.
   *
   * @param viewAdopter makes the given view this node's current view
   * @param info converts a view into the form that the listener receives
   */
  MembershipChangeStageRunner(
      Incarnation self,
      MembershipListener listener,
      IoPauseTracker ioPause,
      FailStopEventLoop loop,
      TimeLimitedArbiterClient arbitration,
      Consumer<ClusterView> viewAdopter,
      Function<ClusterView, ClusterInfo> info) {
    this.self = self;
    this.listener = listener;
    this.ioPause = ioPause;
    this.loop = loop;
    this.arbitration = arbitration;
    this.adoptView = viewAdopter;
    this.info = info;
  }

  /**
   * Performs this node's work for the current stage of the membership change.
   *
   * @return a stage that completes, on any thread, when this node has finished the work
   */
  CompletionStage<Vote> run(ClusterView view) {
    return switch (view.stage()) {
      case PUT_OFF -> withoutVote(ioPause.release(HoldCause.REGROUP));
      case HOLD ->
          ioPause
              .pause(HoldCause.REGROUP)
              .thenComposeAsync(_ -> arbitration.vote(view, self), loop);
      case NEW_VIEW -> {
        adoptView.accept(view);
        yield done();
      }
      case CLEAN_UP_1 -> withoutVote(listener.cleanUpFirst(view.dead(), view.epoch()));
      case CLEAN_UP_2 -> withoutVote(listener.cleanUpSecond(view.dead(), view.epoch()));
      case SETTLE -> {
        settleCompletion = listener.settle(info.apply(view));
        yield withoutVote(settleCompletion);
      }
      case RESUME -> {
        ioPause.release(HoldCause.JOINING);
        yield withoutVote(ioPause.release(HoldCause.REGROUP));
      }
      case TELL -> {
        reportChanges(view);
        yield done();
      }
      case STABLE -> done();
    };
  }

  /**
   * Passes a new membership view to the arbitration in progress, if there is one. If the new view
   * shows a winner, the arbitration's delay on this node ends early.
   */
  void onViewChanged(ClusterView newer) {
    arbitration.onViewChanged(newer);
  }

  /**
   * Returns a future that completes when no {@link MembershipListener#settle} callback is running.
   * The future can complete on any thread. A {@code settle} callback can still perform I/O while
   * the node's other I/O is paused.
   */
  CompletionStage<Void> whenSettled() {
    return settleCompletion;
  }

  private static CompletionStage<Vote> done() {
    return CompletableFuture.completedFuture(Vote.NONE);
  }

  private static CompletionStage<Vote> withoutVote(CompletionStage<Void> stage) {
    return stage.thenApply(_ -> Vote.NONE);
  }

  private void reportChanges(ClusterView view) {
    if (!reportingStarted) {
      // Changes that happened before this node joined are not reported.
      reportingStarted = true;
      view.events().stream().takeWhile(item -> !item.id().equals(self)).forEach(reported::add);
    }
    Set<Incarnation> down = new LinkedHashSet<>();
    for (MemberEvent item : view.events()) {
      if (reported.add(item)) {
        switch (item.kind()) {
          case UP -> {
            reportNodesDown(down, view.epoch());
            listener.nodeUp(item.id(), item.epoch());
          }
          case LEFT, DIED -> {
            listener.nodeDown(item.id(), item.kind() == MemberEvent.Kind.LEFT, item.epoch());
            down.add(item.id());
          }
        }
      }
    }
    reportNodesDown(down, view.epoch());
    reported.retainAll(view.events());
  }

  private void reportNodesDown(Set<Incarnation> down, long epoch) {
    if (!down.isEmpty()) {
      listener.nodesDown(ImmutableSet.copyOf(down), epoch);
      down.clear();
    }
  }
}
