package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.member.Membership.Vouch;
import io.mirrorctl.dlm.member.Membership.Wait;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient.CommitOutcome;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests that each membership service has an observable effect. */
class MembershipOperationsTest {
  private static final Duration LONG = Duration.ofMinutes(3);

  private final Simulation simulation = new Simulation(11);
  private final SimulatedZooKeeper servers = new SimulatedZooKeeper(simulation);

  private SimulatedMember member(int number) {
    return member(number, UnaryOperator.identity());
  }

  private SimulatedMember member(int number, UnaryOperator<MemberPorts> with) {
    return new SimulatedMember(simulation, servers, MemberSettings.of(number), with);
  }

  private ClusterInfo info(SimulatedMember member) {
    return member.awaitResult(member.membership().clusterInfo());
  }

  private Diagnostics diagnostics(SimulatedMember member) {
    return member.awaitResult(member.membership().diagnostics());
  }

  private void run(int seconds) {
    simulation.run(Duration.ofSeconds(seconds));
  }

  // Queries

  @Test
  void theActiveNodesAreInTheOrderOfTheirNumbers() {
    member(3).joinNow();
    SimulatedMember one = member(1).joinNow();
    member(2).joinNow();
    run(1);
    assertThat(info(one).active())
        .containsExactly(new Incarnation(1, 2), new Incarnation(2, 3), new Incarnation(3, 1));
    assertThat(info(one).epoch()).isEqualTo(3);
    assertThat(info(one).heartbeat()).isEqualTo(Heartbeat.DEFAULT);
  }

  @Test
  void aNodeIsUpFromItsJoinUntilItShowsNoSignOfLife() {
    SimulatedMember one = member(1).joinNow();
    assertThat(one.awaitResult(one.membership().isNodeUp(2))).isFalse();
    SimulatedMember two = member(2).joinNow();
    assertThat(one.awaitResult(one.membership().isNodeUp(1))).isTrue();
    assertThat(one.awaitResult(one.membership().isNodeUp(2))).isTrue();
    servers.expire(two.store().sessionId());
    run(1);
    assertThat(one.awaitResult(one.membership().isNodeUp(2))).isFalse();
    assertThat(info(one).active()).hasSize(2);
  }

  /** R26. */
  @Test
  void diagnosticsShowWhatADeathIsWaitingFor() {
    FenceAgent never =
        _ ->
            CompletableFuture.completedFuture(
                new FenceAgent.Answer.NotYet("the switch does not answer"));
    SimulatedMember one = member(1, ports -> ports.fencedBy(never)).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(10);
    servers.expire(two.store().sessionId());
    two.node().kill();
    run(1);
    assertThat(diagnostics(one).text())
        .contains("node 1 (incarnation 1): up")
        .containsPattern("node 2 .*waiting: its session has ended, its lease expires in \\d");
    run(60);
    assertThat(diagnostics(one).text())
        .contains(
            "its session has ended, fencing has not succeeded yet: the switch does not answer");
    assertThat(info(one).active()).hasSize(2);
    assertThat(one.ioRuns()).isTrue();
  }

  @Test
  void diagnosticsOfAJoinerShowWhatItWaitsFor() {
    member(1).joinNow().node().kill();
    SimulatedMember again = member(1).join();
    run(2);
    assertThat(diagnostics(again).text())
        .contains("this node: joining, waiting for node 1 (incarnation 1)");
  }

  // Fencing

  /** R26. */
  @Test
  void anOperatorCanConfirmAFenceButTheLeaseMustStillExpire() {
    FenceAgent never =
        _ -> CompletableFuture.completedFuture(new FenceAgent.Answer.NotYet("never"));
    SimulatedMember one = member(1, ports -> ports.fencedBy(never)).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(10);
    two.node().kill();
    Duration killed = simulation.time();
    assertThat(one.awaitResult(one.membership().eject(2, Vouch.FENCED, "it lies on the floor")))
        .isInstanceOf(ServiceResult.Done.class);
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(simulation.time().minus(killed)).isGreaterThan(Duration.ofMillis(5_500));
  }

  /** R26: a fence agent never succeeds, or a node has none. */
  @Test
  void aFenceAgentIsRetriedUntilItSucceeds() {
    List<Duration> asked = new ArrayList<>();
    FenceAgent third =
        victim -> {
          asked.add(simulation.time());
          return CompletableFuture.completedFuture(
              asked.size() < 3
                  ? new FenceAgent.Answer.NotYet("try " + asked.size() + " for " + victim)
                  : new FenceAgent.Answer.Fenced());
        };
    SimulatedMember one = member(1, ports -> ports.fencedBy(third)).joinNow();
    member(2).joinNow().node().kill();
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(asked).hasSize(3);
    assertThat(asked.get(1).minus(asked.get(0))).isGreaterThan(Duration.ofSeconds(4));
  }

  @Test
  void aFenceAgentThatThrowsHasNotSucceeded() {
    FenceAgent broken =
        _ -> {
          throw new IllegalStateException("no such program");
        };
    SimulatedMember one = member(1, ports -> ports.fencedBy(broken)).joinNow();
    member(2).joinNow().node().kill();
    run(60);
    assertThat(info(one).active()).hasSize(2);
    assertThat(diagnostics(one).text()).contains("no such program");
  }

  @Test
  void aNodeAskedToStopWhileSettlingFinishesSettlingFirst() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    two.hangAt("settle");
    var _ = one.membership().forceRegroup("test");
    run(2);
    var stopped = two.membership().shutdown();
    run(2);
    assertThat(two.ioRuns()).isFalse();
    assertThat(stopped).isNotDone();
    assertThat(info(one).stage()).isEqualTo(Stage.SETTLE);
  }

  // Regroups on demand

  @Test
  void aForcedRegroupTakesAllNodesThroughTheStages() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    two.notifications().clear();
    assertThat(one.awaitResult(one.membership().forceRegroup("test")))
        .isEqualTo(new ServiceResult.Done(3, "the regroup has finished"));
    run(1);
    assertThat(two.notifications())
        .containsExactly("hold REGROUP", "clean-up 1 []", "clean-up 2 []", "settle 3", "resume");
    assertThat(diagnostics(two).text()).contains("epoch 3, STABLE, by: forced: test");
  }

  @Test
  void aRegroupCannotBeForcedWhileADeathIsUnconfirmed() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(5);
    servers.expire(two.store().sessionId());
    two.node().kill();
    run(1);
    ServiceResult result = one.awaitResult(one.membership().forceRegroup("test"));
    assertThat(result.status()).isEqualTo(MembershipResultCode.TRANSIENT);
    assertThat(result.text()).contains("node 2 (incarnation 2) is unreachable");
    assertThat(one.ioRuns()).isTrue();
  }

  @Test
  void aNodeReportedAsUnreachableStaysIfItResponds() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    member(3).joinNow();
    run(1);
    assertThat(one.awaitResult(one.membership().nodeUnreachable(2)))
        .isInstanceOf(ServiceResult.Done.class);
    run(5);
    assertThat(info(two).epoch()).isEqualTo(4);
    assertThat(info(two).active()).hasSize(3);
    assertThat(diagnostics(two).cause())
        .isEqualTo("node 1 (incarnation 1) cannot reach node 2 (incarnation 2)");
  }

  @Test
  void aNodeReportedAsUnreachableIsEjectedIfItDoesNotRespond() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    member(3).joinNow();
    two.hangAt("clean-up 1");
    one.awaitResult(one.membership().nodeUnreachable(2));
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(two.halted()).contains(HaltCode.EJECTED);
  }

  @Test
  void operationsReturnTransientWithoutZooKeeper() {
    SimulatedMember one = member(1).joinNow();
    member(2).joinNow();
    one.node().cut();
    run(6);
    assertThat(one.awaitResult(one.membership().eject(2, Vouch.NO, "test")).status())
        .isEqualTo(MembershipResultCode.TRANSIENT);
    assertThat(one.awaitResult(one.membership().forceRegroup("test")).status())
        .isEqualTo(MembershipResultCode.TRANSIENT);
    assertThat(one.awaitResult(one.membership().nodeUnreachable(2)).status())
        .isEqualTo(MembershipResultCode.TRANSIENT);
    assertThat(one.awaitResult(one.membership().setQuorumOwner(1, Wait.NO)).status())
        .isEqualTo(MembershipResultCode.TRANSIENT);
    assertThat(diagnostics(one).text()).contains("the ZooKeeper servers are not responding");
  }

  // Decisions based on the newest view

  /**
   * A node's departure is reported in parts. Here its member entry is already gone, but it is still
   * in the view.
   */
  @Test
  void aDepartedNodeInAStaleViewDoesNotBlockARegroup() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    one.dropNotifications(MembershipZnodes.VIEW);
    two.awaitResult(two.membership().leave());
    run(1);
    assertThat(info(one).active()).hasSize(2);
    assertThat(one.awaitResult(one.membership().forceRegroup("test")).status())
        .isEqualTo(MembershipResultCode.DONE);
    assertThat(info(one).active()).containsExactly(one.id());
  }

  @Test
  void aReportAboutANodeThatLeavesMeanwhileIsAnsweredWithNotMember() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    // The first commit only makes the node catch up. The second one carries the report.
    long last = one.store().counts().commits() + 2;
    one.store().dropResponse(2, CommitOutcome.NOT_DONE);
    var report = one.membership().nodeUnreachable(2);
    assertThat(simulation.runUntil(() -> one.store().counts().commits() >= last, LONG)).isTrue();
    two.awaitResult(two.membership().leave());
    assertThat(report).isNotDone();
    assertThat(one.awaitResult(report).status()).isEqualTo(MembershipResultCode.NOT_MEMBER);
  }

  @Test
  void aRetriedReportAboutADepartedButListedNodeIsAnsweredWithNotMember() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    two.notifications().clear();
    // The report is stored, but its regroup waits for the disconnected reporter.
    one.store().dropResponse(2, CommitOutcome.DONE);
    var report = one.membership().nodeUnreachable(2);
    assertThat(simulation.runUntil(() -> two.notifications().contains("hold REGROUP"), LONG))
        .isTrue();
    two.awaitResult(two.membership().leave());
    assertThat(report).isNotDone();
    assertThat(one.awaitResult(report).status()).isEqualTo(MembershipResultCode.NOT_MEMBER);
  }

  @Test
  void aStaleViewDoesNotPreventReleasingTheQuorum() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    two.dropNotifications(MembershipZnodes.VIEW);
    one.awaitResult(one.membership().setQuorumOwner(2, Wait.NO));
    assertThat(info(two).quorumOwner()).isEmpty();
    assertThat(two.awaitResult(two.membership().giveUpQuorum(Wait.NO)).status())
        .isEqualTo(MembershipResultCode.DONE);
  }

  // Arbitration

  private UnaryOperator<MemberPorts> arbiter(boolean wins, List<Arbiter.Question> asked) {
    return ports ->
        ports.decidedBy(question -> {
          asked.add(question);
          return CompletableFuture.completedFuture(wins);
        });
  }

  @Test
  void theArbiterIsAskedWhenHalfOfTheViewSurvives() {
    List<Arbiter.Question> asked = new ArrayList<>();
    SimulatedMember one = member(1, arbiter(true, asked)).joinNow();
    SimulatedMember two = member(2).joinNow();
    assertThat(asked).isEmpty();
    two.node().kill();
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(asked).hasSize(1);
    assertThat(asked.getFirst().survivors()).containsExactly(one.id());
    assertThat(asked.getFirst().dead()).containsExactly(new Incarnation(2, 2));
    assertThat(info(one).winner()).contains(one.id());
  }

  @Test
  void theArbiterIsNotAskedForALeave() {
    List<Arbiter.Question> asked = new ArrayList<>();
    SimulatedMember one = member(1, arbiter(false, asked)).joinNow();
    SimulatedMember two = member(2).joinNow();
    two.awaitResult(two.membership().leave());
    run(5);
    assertThat(asked).isEmpty();
    assertThat(one.halted()).isEmpty();
  }

  @Test
  void aNodeThatLosesTheArbitrationAloneHalts() {
    SimulatedMember one = member(1, arbiter(false, new ArrayList<>())).joinNow();
    member(2).joinNow().node().kill();
    run(60);
    assertThat(one.halted()).contains(HaltCode.ARBITRATION_LOST);
    assertThat(one.notifications()).doesNotContain("died 2", "clean-up 1 [2]");
  }

  @Test
  void theMajorityOfThreeNeedsNoArbiter() {
    List<Arbiter.Question> asked = new ArrayList<>();
    SimulatedMember one = member(1, arbiter(false, asked)).joinNow();
    member(2, arbiter(false, asked)).joinNow();
    member(3).joinNow().node().kill();
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 3"), LONG)).isTrue();
    assertThat(asked).isEmpty();
  }

  @Test
  void anArbiterTimeoutCountsAsARefusal() {
    SimulatedMember one =
        member(1, ports -> ports.decidedBy(_ -> new CompletableFuture<>())).joinNow();
    member(2).joinNow().node().kill();
    Duration killed = simulation.time();
    assertThat(simulation.runUntil(() -> one.halted().isPresent(), LONG)).isTrue();
    assertThat(one.halted()).contains(HaltCode.ARBITRATION_LOST);
    assertThat(simulation.time().minus(killed)).isGreaterThan(Duration.ofSeconds(60));
  }

  @Test
  void theLoserOfATwoNodeArbitrationHalts() {
    List<Arbiter.Question> asked = new ArrayList<>();
    SimulatedMember one = member(1, arbiter(true, asked)).joinNow();
    SimulatedMember two = member(2, arbiter(false, new ArrayList<>())).joinNow();
    one.awaitResult(one.membership().nodeUnreachable(2));
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(asked).hasSize(1);
    assertThat(two.halted()).contains(HaltCode.ARBITRATION_LOST);
    run(5);
    assertThat(info(one).active()).containsExactly(one.id());
    assertThat(info(one).winner()).contains(one.id());
  }

  /**
   * Runs an accusation by node 1 against node 2, which owns the quorum, while both nodes are up.
   */
  private Duration accusedByOne(boolean ownerWins, SimulatedMember[] both) {
    both[0] = member(1, arbiter(true, new ArrayList<>())).joinNow();
    both[1] = member(2, arbiter(ownerWins, new ArrayList<>())).joinNow();
    run(1);
    both[0].awaitResult(both[0].membership().setQuorumOwner(2, Wait.NO));
    Duration asked = simulation.time();
    both[0].awaitResult(both[0].membership().nodeUnreachable(2));
    return asked;
  }

  @Test
  void aNodeThatJoinsWhileAllLoseTheArbitrationLosesItToo() {
    UnaryOperator<MemberPorts> loses = arbiter(false, new ArrayList<>());
    SimulatedMember one = member(1, loses).joinNow();
    member(2, loses).joinNow();
    SimulatedMember three = member(3, loses);
    three.waitAt("settle");
    three.join();
    run(1);
    assertThat(three.joined()).isEmpty();
    one.awaitResult(one.membership().nodeUnreachable(2));
    assertThat(simulation.runUntil(() -> three.joined().isPresent(), LONG)).isTrue();
    assertThat(three.joined().orElseThrow()).isInstanceOf(JoinResult.Transient.class);
    assertThat(three.membership().haltCode()).contains(HaltCode.ARBITRATION_LOST);
  }

  @Test
  void theQuorumOwnerWinsWithoutDelayIfBothNodesAreApproved() {
    var both = new SimulatedMember[2];
    Duration asked = accusedByOne(true, both);
    assertThat(both[0].awaitResult(both[0].membership().arbitrationWinner(Wait.FOR_REGROUP)))
        .isEqualTo(new QuorumResult.Chosen(Optional.of(both[1].id()), 3));
    assertThat(simulation.time().minus(asked)).isLessThan(Duration.ofSeconds(2));
  }

  @Test
  void theArbitrationDelayDoesNotRestartWhenTheOwnerAlsoReportsItsPeer() {
    var both = new SimulatedMember[2];
    Duration asked = accusedByOne(false, both);
    run(3);
    both[1].awaitResult(both[1].membership().nodeUnreachable(1));
    assertThat(both[0].halted()).isEmpty();
    assertThat(simulation.runUntil(() -> both[1].halted().isPresent(), LONG)).isTrue();
    assertThat(both[1].halted()).contains(HaltCode.ARBITRATION_LOST);
    assertThat(simulation.time().minus(asked))
        .isBetween(Duration.ofSeconds(7), Duration.ofSeconds(9));
    assertThat(info(both[0]).winner()).contains(both[0].id());
  }

  @Test
  void theNodeAccusedSecondHaltsIfItLost() {
    var decision = new CompletableFuture<Boolean>();
    SimulatedMember one = member(1, arbiter(false, new ArrayList<>())).joinNow();
    SimulatedMember two = member(2, ports -> ports.decidedBy(_ -> decision)).joinNow();
    run(1);
    one.awaitResult(one.membership().nodeUnreachable(2));
    run(1);
    two.awaitResult(two.membership().nodeUnreachable(1));
    run(1);
    assertThat(info(two).epoch()).as("the arbiters are queried once").isEqualTo(3);
    decision.complete(true);
    run(5);
    assertThat(one.halted()).contains(HaltCode.ARBITRATION_LOST);
    assertThat(two.halted()).isEmpty();
  }

  @Test
  void aPendingArbitrationRestartsWhenANodeDies() {
    List<Arbiter.Question> asked = new ArrayList<>();
    SimulatedMember one =
        member(
                1,
                ports ->
                    ports.decidedBy(question -> {
                      asked.add(question);
                      return asked.size() == 1
                          ? new CompletableFuture<>()
                          : CompletableFuture.completedFuture(true);
                    }))
            .joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    one.awaitResult(one.membership().nodeUnreachable(2));
    run(1);
    two.node().kill();
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(one.halted()).isEmpty();
    assertThat(asked).hasSizeGreaterThan(1);
  }

  // The quorum

  @Test
  void theWinnerCanBeQueriedWithAndWithoutWaiting() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    two.hangAt("hold");
    var forced = one.membership().forceRegroup("test");
    run(1);
    assertThat(one.awaitResult(one.membership().arbitrationWinner(Wait.NO)))
        .isInstanceOfSatisfying(
            QuorumResult.Otherwise.class,
            undecided -> {
              assertThat(undecided.chosen()).isEmpty();
              assertThat(undecided.text()).contains("it has not chosen a winner yet");
            });
    var waiting = one.membership().arbitrationWinner(Wait.FOR_REGROUP);
    run(1);
    assertThat(waiting).isNotDone();
    assertThat(one.awaitResult(waiting).status()).isEqualTo(MembershipResultCode.DONE);
    assertThat(one.awaitResult(forced).status()).isEqualTo(MembershipResultCode.DONE);
  }

  @Test
  void aRegroupWithoutArbitrationHasNoWinner() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    assertThat(info(two).winner()).isEmpty();
    assertThat(two.awaitResult(two.membership().arbitrationWinner(Wait.FOR_REGROUP)))
        .isEqualTo(new QuorumResult.Chosen(Optional.empty(), 2));
    two.node().kill();
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    run(1);
    assertThat(info(one).winner()).contains(one.id());
    one.awaitResult(one.membership().forceRegroup("test"));
    assertThat(info(one).winner()).isEmpty();
  }

  @Test
  void anyMemberTakesTheVacantQuorumAndTheOwnerHandsItOn() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    assertThat(two.awaitResult(two.membership().setQuorumOwner(2, Wait.NO)).status())
        .isEqualTo(MembershipResultCode.DONE);
    assertThat(two.awaitResult(two.membership().giveUpQuorum(Wait.NO)).status())
        .isEqualTo(MembershipResultCode.DONE);
    assertThat(one.awaitResult(one.membership().setQuorumOwner(1, Wait.NO)).status())
        .isEqualTo(MembershipResultCode.DONE);
    assertThat(two.awaitResult(two.membership().setQuorumOwner(2, Wait.NO)).status())
        .isEqualTo(MembershipResultCode.OTHERWISE);
    assertThat(one.awaitResult(one.membership().setQuorumOwner(2, Wait.NO)).status())
        .isEqualTo(MembershipResultCode.DONE);
    run(1);
    assertThat(info(one).quorumOwner()).contains(two.id());
    assertThat(one.awaitResult(one.membership().giveUpQuorum(Wait.NO)))
        .isInstanceOfSatisfying(
            QuorumResult.Otherwise.class,
            refused -> assertThat(refused.chosen()).contains(two.id()));
    assertThat(two.awaitResult(two.membership().giveUpQuorum(Wait.NO)).status())
        .isEqualTo(MembershipResultCode.DONE);
    run(1);
    assertThat(info(one).quorumOwner()).isEmpty();
    assertThat(one.awaitResult(one.membership().setQuorumOwner(9, Wait.NO)).status())
        .isEqualTo(MembershipResultCode.NOT_MEMBER);
  }

  @Test
  void anOwnerThatIsSetDuringARegroupIsRefusedIfAnotherHasTheQuorum() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(1);
    one.awaitResult(one.membership().setQuorumOwner(1, Wait.NO));
    run(1);
    var forced = one.membership().forceRegroup("test");
    simulation.run(Duration.ofMillis(2));
    assertThat(two.awaitResult(two.membership().setQuorumOwner(2, Wait.NO)).status())
        .isEqualTo(MembershipResultCode.OTHERWISE);
    assertThat(two.awaitResult(two.membership().setQuorumOwner(2, Wait.FOR_REGROUP)))
        .isInstanceOfSatisfying(
            QuorumResult.Otherwise.class,
            refused -> assertThat(refused.chosen()).contains(one.id()));
    assertThat(one.awaitResult(forced).status()).isEqualTo(MembershipResultCode.DONE);
    assertThat(one.awaitResult(one.membership().giveUpQuorum(Wait.FOR_REGROUP)).status())
        .isEqualTo(MembershipResultCode.DONE);
  }

  @Test
  void theQuorumOfADeadOwnerIsVacant() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    SimulatedMember three = member(3).joinNow();
    run(1);
    one.awaitResult(one.membership().setQuorumOwner(1, Wait.NO));
    one.node().kill();
    assertThat(simulation.runUntil(() -> two.notifications().contains("died 1"), LONG)).isTrue();
    run(1);
    assertThat(info(three).quorumOwner()).isEmpty();
    assertThat(two.awaitResult(two.membership().setQuorumOwner(2, Wait.NO)).status())
        .isEqualTo(MembershipResultCode.DONE);
  }

  // Lockspaces

  @Test
  void lockspacesAreNotifiedOfViewChanges() {
    SimulatedMember one = member(1).joinNow();
    List<String> views = new ArrayList<>();
    one.membership()
        .onViewChange(
            () -> views.add(one.membership().standing().view().stream().sorted().toList() + ""));
    SimulatedMember two = member(2).joinNow();
    assertThat(one.membership().standing().isGone(2)).isFalse();
    two.node().kill();
    simulation.runUntil(() -> one.notifications().contains("died 2"), LONG);
    assertThat(views).containsExactly("[1, 2]", "[1]");
    assertThat(one.membership().standing().isGone(2)).isTrue();
    assertThat(one.membership().standing().isGone(3)).isFalse();
    assertThat(one.membership().standing().check().path()).isEqualTo("/cluster/nodes/1-1");
  }

  @Test
  void idleNodesCauseNoTrafficButTheirLeases() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    run(5);
    var before = servers.counts();
    run(15);
    var after = servers.counts();
    assertThat(after.commits() - before.commits()).isEqualTo(20);
    assertThat(after.reads() - before.reads()).isZero();
    assertThat(one.ioRuns() && two.ioRuns()).isTrue();
  }

  @Tag("slow")
  @Test
  void sixteenNodesGoThroughARegroupTogether() {
    List<SimulatedMember> all = new ArrayList<>();
    for (int node = 1; node <= 16; node++) {
      all.add(member(node).joinNow());
    }
    run(2);
    all.forEach(each -> each.notifications().clear());
    long before = servers.counts().commits();
    assertThat(
            all.getFirst().awaitResult(all.getFirst().membership().forceRegroup("test")).status())
        .isEqualTo(MembershipResultCode.DONE);
    run(1);
    assertThat(all)
        .allSatisfy(each ->
            assertThat(each.notifications())
                .containsExactly(
                    "hold REGROUP", "clean-up 1 []", "clean-up 2 []", "settle 17", "resume"));
    // There are seven stages, and retries caused by other members' commits grow at most
    // quadratically.
    assertThat(servers.counts().commits() - before).isLessThan(7 * 16 * 16);
  }
}
