package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.member.ClusterView.MemberEvent;
import io.mirrorctl.dlm.member.MembershipViewEntry.State;
import io.mirrorctl.dlm.member.MembershipViewEntry.Vote;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;

/** Tests the rules for view changes in isolation. */
class ClusterViewTransitionRulesTest {
  private static final int TIMEOUT = 9_000;

  private static ClusterView join(ClusterView view, int node) {
    var id = new Incarnation(node, view.nextIncarnation());
    return ClusterViewTransitionRules.beginRegroup(
        view,
        Set.of(),
        Optional.of(MembershipViewEntry.joining(id, id.number(), TIMEOUT)),
        id + " joins");
  }

  /** Makes all participants pass the current stage. */
  private static ClusterView pass(ClusterView view, Vote vote) {
    ClusterView now = view;
    for (Incarnation id : view.ids(MembershipViewEntry::isParticipating)) {
      now = ClusterViewTransitionRules.completeStage(now, id, view.epoch(), view.stage(), vote);
    }
    return now;
  }

  private static ClusterView finish(ClusterView view) {
    ClusterView now = view;
    while (!now.isStable()) {
      now = pass(now, Vote.NONE);
    }
    return now;
  }

  /**
   * Returns the stable view of nodes 1 to {@code nodes}, whose incarnation numbers equal their node
   * numbers.
   */
  private static ClusterView of(int nodes) {
    ClusterView view = ClusterView.EMPTY;
    for (int node = 1; node <= nodes; node++) {
      view = finish(join(view, node));
    }
    return view;
  }

  private static Incarnation id(int node) {
    return new Incarnation(node, node);
  }

  private static ClusterView without(ClusterView view, Integer... dead) {
    Set<Incarnation> gone =
        List.of(dead).stream()
            .map(ClusterViewTransitionRulesTest::id)
            .collect(Collectors.toUnmodifiableSet());
    return ClusterViewTransitionRules.beginRegroup(view, gone, Optional.empty(), "gone");
  }

  @Test
  void aStageCompletesWhenTheLastMemberPassesIt() {
    ClusterView view = join(of(2), 3);
    assertThat(view.stage()).isEqualTo(Stage.HOLD);
    view =
        ClusterViewTransitionRules.completeStage(view, id(1), view.epoch(), Stage.HOLD, Vote.NONE);
    view =
        ClusterViewTransitionRules.completeStage(view, id(3), view.epoch(), Stage.HOLD, Vote.NONE);
    assertThat(view.stage()).isEqualTo(Stage.HOLD);
    view =
        ClusterViewTransitionRules.completeStage(view, id(2), view.epoch(), Stage.HOLD, Vote.NONE);
    assertThat(view.stage()).isEqualTo(Stage.NEW_VIEW);
  }

  @Test
  void aReportForAnotherStageOrEpochIsIgnored() {
    ClusterView view = join(of(2), 3);
    assertThat(
            ClusterViewTransitionRules.completeStage(
                view, id(1), view.epoch() - 1, Stage.HOLD, Vote.NONE))
        .isEqualTo(view);
    assertThat(
            ClusterViewTransitionRules.completeStage(
                view, id(1), view.epoch(), Stage.NEW_VIEW, Vote.NONE))
        .isEqualTo(view);
    assertThat(
            ClusterViewTransitionRules.completeStage(
                view, new Incarnation(9, 9), view.epoch(), Stage.HOLD, Vote.NONE))
        .isEqualTo(view);
  }

  @Test
  void aJoinerIsUpWhenTheRegroupIsOver() {
    ClusterView view = join(of(1), 2);
    assertThat(view.node(2).orElseThrow().state()).isEqualTo(State.JOINING);
    assertThat(finish(view).node(2).orElseThrow().state()).isEqualTo(State.UP);
  }

  @Test
  void aDeathRestartsARegroupAndKeepsItsEvents() {
    ClusterView view = pass(pass(join(of(3), 4), Vote.NONE), Vote.NONE);
    assertThat(view.stage()).isEqualTo(Stage.CLEAN_UP_1);
    ClusterView again = without(view, 2);
    assertThat(again.stage()).isEqualTo(Stage.HOLD);
    assertThat(again.epoch()).isEqualTo(view.epoch() + 1);
    assertThat(again.members()).allMatch(m -> m.completedStage().isEmpty());
    assertThat(again.events())
        .containsExactly(
            new MemberEvent(4, MemberEvent.Kind.UP, id(4)),
            new MemberEvent(5, MemberEvent.Kind.DIED, id(2)));
    assertThat(without(finish(again), 3).events())
        .containsExactly(new MemberEvent(6, MemberEvent.Kind.DIED, id(3)));
  }

  @Test
  void aLeavingMemberIsNotAwaitedAndIsRemovedByTheNextRegroup() {
    ClusterView view =
        ClusterViewTransitionRules.beginRegroup(of(2), Set.of(), Optional.empty(), "forced");
    view =
        ClusterViewTransitionRules.completeStage(view, id(1), view.epoch(), Stage.HOLD, Vote.NONE);
    view = ClusterViewTransitionRules.markDeparted(view, id(2), State.LEFT);
    assertThat(view.stage()).isEqualTo(Stage.NEW_VIEW);
    view =
        ClusterViewTransitionRules.beginRegroup(finish(view), Set.of(), Optional.empty(), "left");
    assertThat(view.active()).containsExactly(id(1));
    assertThat(view.events()).containsExactly(new MemberEvent(4, MemberEvent.Kind.LEFT, id(2)));
    assertThat(view.arbitrate()).isFalse();
  }

  @Test
  void theFurthestStageIsRememberedUntilIoResumes() {
    ClusterView view =
        ClusterViewTransitionRules.beginRegroup(of(3), Set.of(), Optional.empty(), "forced");
    assertThat(view.furthestStage()).isEqualTo(Stage.HOLD);
    view = pass(pass(pass(view, Vote.NONE), Vote.NONE), Vote.NONE);
    assertThat(view.stage()).isEqualTo(Stage.CLEAN_UP_2);
    view = ClusterViewTransitionRules.restart(view, Set.of(), Set.of(id(3)), "again");
    assertThat(view.furthestStage()).isEqualTo(Stage.CLEAN_UP_2);
    view = pass(view, Vote.NONE);
    assertThat(view.stage()).isEqualTo(Stage.NEW_VIEW);
    view = ClusterViewTransitionRules.restart(view, Set.of(), Set.of(), "again");
    assertThat(view.furthestStage()).isEqualTo(Stage.CLEAN_UP_2);
    assertThat(
            ClusterViewTransitionRules.beginRegroup(
                    finish(view), Set.of(), Optional.empty(), "forced")
                .furthestStage())
        .isEqualTo(Stage.HOLD);
  }

  @Test
  void aNodeThatPausedItsIoAndWasNotResumedIsQuiet() {
    ClusterView hold =
        ClusterViewTransitionRules.beginRegroup(of(3), Set.of(), Optional.empty(), "forced");
    assertThat(isQuiet(hold, 2)).isFalse();
    hold =
        ClusterViewTransitionRules.completeStage(hold, id(2), hold.epoch(), Stage.HOLD, Vote.NONE);
    assertThat(isQuiet(hold, 2)).isTrue();
    assertThat(isQuiet(hold, 3)).isFalse();
    ClusterView view = pass(hold, Vote.NONE);
    assertThat(isQuiet(view, 3)).isTrue();
    assertThat(
            isQuiet(ClusterViewTransitionRules.restart(view, Set.of(), Set.of(id(2)), "again"), 3))
        .isTrue();
    ClusterView settle = pass(pass(pass(view, Vote.NONE), Vote.NONE), Vote.NONE);
    assertThat(settle.stage()).isEqualTo(Stage.SETTLE);
    assertThat(isQuiet(settle, 3)).isFalse();
    assertThat(
            isQuiet(
                ClusterViewTransitionRules.restart(settle, Set.of(), Set.of(id(2)), "again"), 3))
        .isFalse();
    settle =
        ClusterViewTransitionRules.completeStage(
            settle, id(3), settle.epoch(), Stage.SETTLE, Vote.NONE);
    assertThat(isQuiet(settle, 3)).isTrue();
    ClusterView resume = pass(settle, Vote.NONE);
    assertThat(resume.stage()).isEqualTo(Stage.RESUME);
    assertThat(isQuiet(resume, 3)).isFalse();
  }

  private static boolean isQuiet(ClusterView view, int node) {
    return ClusterViewTransitionRules.isQuiet(view, view.node(node).orElseThrow());
  }

  @Test
  void aQuietNodeIsNotWaitedForAndCountsAsMissingForTheArbiters() {
    ClusterView view =
        ClusterViewTransitionRules.beginRegroup(
            of(2).withQuorumOwner(Optional.of(id(2))), Set.of(), Optional.empty(), "f");
    view =
        ClusterViewTransitionRules.restart(
            pass(view, Vote.NONE), Set.of(), Set.of(id(2)), "without it");
    assertThat(view.arbitrate()).isTrue();
    assertThat(view.owner()).isEmpty();
    view = finish(view);
    assertThat(view.active()).containsExactly(id(1), id(2));
    assertThat(view.winner()).contains(id(1));
    assertThat(without(view, 2).events())
        .containsExactly(new MemberEvent(5, MemberEvent.Kind.DIED, id(2)));
  }

  @Test
  void aPostponedRegroupStaysPostponedUntilItRestarts() {
    ClusterView view = ClusterViewTransitionRules.postpone(join(of(2), 3), Set.of(), "put off");
    assertThat(pass(view, Vote.NONE).stage()).isEqualTo(Stage.PUT_OFF);
    ClusterView again = without(view, 2);
    assertThat(again.stage()).isEqualTo(Stage.HOLD);
    assertThat(finish(again).active()).containsExactly(id(1), id(3));
  }

  @Test
  void aHaltedMemberIsReportedAsDead() {
    ClusterView view = ClusterViewTransitionRules.markDeparted(of(3), id(2), State.HALTED);
    view = ClusterViewTransitionRules.beginRegroup(view, Set.of(), Optional.empty(), "halted");
    assertThat(view.dead()).containsExactly(id(2));
  }

  @Test
  void theLastOneToLeaveLeavesAStableEmptyView() {
    ClusterView view = ClusterViewTransitionRules.markDeparted(of(1), id(1), State.LEFT);
    assertThat(view.isStable()).isTrue();
    assertThat(view.members()).isEmpty();
    assertThat(view.nextIncarnation()).isEqualTo(2);
  }

  @Test
  void aStoppingMemberIsNotAwaitedAndItsExitCountsAsALeave() {
    ClusterView view = ClusterViewTransitionRules.markStopping(of(2), id(2));
    view =
        finish(ClusterViewTransitionRules.beginRegroup(view, Set.of(), Optional.empty(), "forced"));
    assertThat(view.active()).containsExactly(id(1), id(2));
    ClusterView gone = without(view, 2);
    assertThat(gone.events()).containsExactly(new MemberEvent(4, MemberEvent.Kind.LEFT, id(2)));
    assertThat(gone.arbitrate()).isFalse();
  }

  @Test
  void arbitersAreAskedWhenHalfOrLessSurvive() {
    assertThat(without(of(3), 3).arbitrate()).isFalse();
    assertThat(without(of(4), 3).arbitrate()).isFalse();
    assertThat(without(of(4), 3, 4).arbitrate()).isTrue();
    assertThat(without(of(5), 3, 4, 5).arbitrate()).isTrue();
    assertThat(without(of(2), 2).arbitrate()).isTrue();
  }

  @Test
  void deathsWithinOneRegroupAddUp() {
    ClusterView view = without(of(4), 4);
    assertThat(view.arbitrate()).isFalse();
    assertThat(without(view, 3).arbitrate()).isTrue();
  }

  @Test
  void theFirstToWinIsTheWinner() {
    ClusterView view = without(of(4), 3, 4);
    view =
        ClusterViewTransitionRules.completeStage(view, id(2), view.epoch(), Stage.HOLD, Vote.WON);
    view =
        ClusterViewTransitionRules.completeStage(view, id(1), view.epoch(), Stage.HOLD, Vote.WON);
    assertThat(view.winner()).contains(id(2));
    assertThat(view.stage()).isEqualTo(Stage.NEW_VIEW);
  }

  @Test
  void ifAllLoseTheRegroupStaysInHold() {
    ClusterView view = pass(without(of(4), 3, 4), Vote.LOST);
    assertThat(view.stage()).isEqualTo(Stage.HOLD);
    assertThat(ClusterViewTransitionRules.allLostArbitration(view)).isTrue();
  }

  @Test
  void aLoserThatTheWinnerAccusesHasLost() {
    ClusterView view = ClusterViewTransitionRules.reportUnreachable(of(2), id(1), id(2));
    assertThat(view.arbitrate()).isTrue();
    view =
        ClusterViewTransitionRules.completeStage(view, id(2), view.epoch(), Stage.HOLD, Vote.LOST);
    assertThat(ClusterViewTransitionRules.hasLostArbitration(view, id(2))).isFalse();
    view =
        ClusterViewTransitionRules.completeStage(view, id(1), view.epoch(), Stage.HOLD, Vote.WON);
    assertThat(ClusterViewTransitionRules.hasLostArbitration(view, id(2))).isTrue();
    assertThat(ClusterViewTransitionRules.hasLostArbitration(view, id(1))).isFalse();
  }

  @Test
  void aLoserThatAccusesTheWinnerHasLostToo() {
    ClusterView view = ClusterViewTransitionRules.reportUnreachable(of(2), id(2), id(1));
    view =
        ClusterViewTransitionRules.completeStage(view, id(2), view.epoch(), Stage.HOLD, Vote.LOST);
    view =
        ClusterViewTransitionRules.completeStage(view, id(1), view.epoch(), Stage.HOLD, Vote.WON);
    assertThat(ClusterViewTransitionRules.hasLostArbitration(view, id(2))).isTrue();
    assertThat(ClusterViewTransitionRules.hasLostArbitration(view, id(1))).isFalse();
  }

  @Test
  void aLosersDepartureCausesNoSecondArbitration() {
    ClusterView view = ClusterViewTransitionRules.reportUnreachable(of(2), id(1), id(2));
    view =
        ClusterViewTransitionRules.completeStage(view, id(2), view.epoch(), Stage.HOLD, Vote.LOST);
    view =
        ClusterViewTransitionRules.completeStage(view, id(1), view.epoch(), Stage.HOLD, Vote.WON);
    ClusterView halted = ClusterViewTransitionRules.markDeparted(view, id(2), State.HALTED);
    assertThat(halted.epoch()).isEqualTo(view.epoch() + 1);
    assertThat(halted.hasCarriedOverWinner()).isTrue();
    assertThat(finish(halted).arbitrationWinner()).contains(id(1));
    ClusterView killed = without(finish(view), 2);
    assertThat(killed.hasCarriedOverWinner()).isTrue();
    assertThat(finish(killed).arbitrationWinner()).contains(id(1));
    ClusterView other =
        ClusterViewTransitionRules.completeStage(
            ClusterViewTransitionRules.reportUnreachable(of(4), id(1), id(2)),
            id(1),
            5,
            Stage.HOLD,
            Vote.NONE);
    assertThat(without(other, 3, 4).hasCarriedOverWinner()).isFalse();
  }

  @Test
  void oneUnreachableNodeOfThreeNeedsNoArbiter() {
    ClusterView view = ClusterViewTransitionRules.reportUnreachable(of(3), id(1), id(2));
    assertThat(view.stage()).isEqualTo(Stage.HOLD);
    assertThat(view.arbitrate()).isFalse();
    assertThat(ClusterViewTransitionRules.reportUnreachable(view, id(1), id(2))).isEqualTo(view);
    assertThat(ClusterViewTransitionRules.reportUnreachable(view, id(3), id(2)).epoch())
        .isEqualTo(view.epoch() + 1);
  }

  @Test
  void withoutArbitrationTheQuorumOwnerOrElseTheLowestNodeWins() {
    ClusterView view = of(3);
    assertThat(finish(without(view, 1)).winner()).contains(id(2));
    ClusterView owned = view.withQuorumOwner(Optional.of(id(3)));
    assertThat(finish(without(owned, 1)).winner()).contains(id(3));
    assertThat(finish(without(owned, 3)).owner()).isEmpty();
  }

  @Test
  void aCauseIsOneShortLine() {
    assertThat(ClusterViewTransitionRules.sanitizeCause(" a\nb" + "c".repeat(500)))
        .hasSize(200)
        .startsWith("a bc");
  }
}
