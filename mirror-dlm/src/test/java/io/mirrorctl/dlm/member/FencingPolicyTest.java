package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.member.Membership.Vouch;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.StoreEntry;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/**
 * Tests that fencing applies to the whole cluster: a node without a fence agent waits for the nodes
 * that have one.
 */
class FencingPolicyTest {
  private static final Duration LONG = Duration.ofMinutes(3);

  private final Simulation simulation = new Simulation(15);
  private final SimulatedZooKeeper servers = new SimulatedZooKeeper(simulation);

  /** Nodes that the agents can fence now. */
  private final Set<Integer> fenceable = new HashSet<>();

  private final List<Incarnation> fenceRequests = new ArrayList<>();

  private SimulatedMember member(int number, FenceAgent agent) {
    return new SimulatedMember(
        simulation, servers, MemberSettings.of(number), ports -> ports.fencedBy(agent));
  }

  private SimulatedMember withoutAgent(int number) {
    return member(number, FenceAgent.none());
  }

  private SimulatedMember withAgent(int number) {
    return member(number, victim -> answer(fenceable.contains(victim.node())));
  }

  private static CompletableFuture<FenceAgent.Answer> answer(boolean fenced) {
    return CompletableFuture.completedFuture(
        fenced ? new FenceAgent.Answer.Fenced() : new FenceAgent.Answer.NotYet("it does not say"));
  }

  private void run(int seconds) {
    simulation.run(Duration.ofSeconds(seconds));
  }

  private boolean awaitNotification(SimulatedMember member, String what) {
    return simulation.runUntil(() -> member.notifications().contains(what), LONG);
  }

  private static Diagnostics diagnostics(SimulatedMember member) {
    return member.awaitResult(member.membership().diagnostics());
  }

  private static ServiceResult requireFencing(SimulatedMember member, boolean required) {
    return member.awaitResult(member.membership().requireFencing(required));
  }

  private MembershipViewEntry inView(int node) {
    StoreEntry entry = servers.peek(MembershipZnodes.VIEW).orElseThrow();
    try {
      return ClusterViewCodec.decode(MembershipZnodes.VIEW, entry.data()).node(node).orElseThrow();
    } catch (UnreadableRecordException e) {
      throw new AssertionError(e);
    }
  }

  /** R26. */
  @Test
  void aNodeWithoutAnAgentWaitsForAnotherNodesConfirmation() {
    SimulatedMember one = withAgent(1).joinNow();
    withAgent(2).joinNow();
    SimulatedMember three = withoutAgent(3).joinNow();
    one.node().kill();
    run(60);
    assertThat(three.notifications()).doesNotContain("died 1");
    assertThat(diagnostics(three).text())
        .contains("its session has ended, waiting for the fence agent of another node");
    fenceable.add(1);
    assertThat(awaitNotification(three, "died 1")).isTrue();
  }

  @Test
  void aNodeWithNoAgentLeftReportsThatAndWaitsForTheOperator() {
    SimulatedMember one = withAgent(1).joinNow();
    SimulatedMember two = withoutAgent(2).joinNow();
    SimulatedMember three = withoutAgent(3).joinNow();
    fenceable.add(1);
    one.node().kill();
    assertThat(awaitNotification(two, "unfenced 1")).isTrue();
    run(60);
    assertThat(two.notifications()).doesNotContain("died 1").containsOnlyOnce("unfenced 1");
    assertThat(diagnostics(two).text()).contains("no node that is up has a fence agent");
    assertThat(diagnostics(two).peers().getFirst().unfenced()).isTrue();
    assertThat(diagnostics(two).fencingRequired()).isTrue();
    assertThat(three.awaitResult(three.membership().eject(1, Vouch.FENCED, "it is off")))
        .isInstanceOf(ServiceResult.Done.class);
    assertThat(awaitNotification(two, "died 1")).isTrue();
  }

  @Test
  void aJoiningNodeWithAnAgentCompletesAPendingFence() {
    SimulatedMember one = withAgent(1).joinNow();
    SimulatedMember two = withoutAgent(2).joinNow();
    one.node().kill();
    run(60);
    assertThat(two.notifications()).doesNotContain("died 1");
    fenceable.add(1);
    withAgent(3).joinNow();
    assertThat(two.notifications()).contains("died 1");
  }

  @Test
  void afterAllNodesDieANodeWithoutAnAgentWaitsForOneWithAnAgent() {
    SimulatedMember one = withAgent(1).joinNow();
    SimulatedMember two = withoutAgent(2).joinNow();
    one.node().kill();
    two.node().kill();
    SimulatedMember twoAgain = withoutAgent(2).join(LONG);
    run(90);
    assertThat(twoAgain.joined()).isEmpty();
    assertThat(twoAgain.notifications()).contains("unfenced 1");
    fenceable.addAll(Set.of(1, 2));
    withAgent(1).joinNow();
    assertThat(simulation.runUntil(() -> twoAgain.joined().isPresent(), LONG)).isTrue();
    assertThat(twoAgain.id()).isEqualTo(new Incarnation(2, 4));
  }

  @Test
  void aConfirmationOutlivesTheFencingNodeAndCoversOnlyOneIncarnation() {
    SimulatedMember one = withAgent(1).joinNow();
    SimulatedMember two = withoutAgent(2).joinNow();
    SimulatedMember three = withoutAgent(3).joinNow();
    SimulatedMember four = withoutAgent(4).joinNow();
    four.node().kill(); // No node can fence it, so the view does not change.
    run(60);
    fenceable.add(3);
    three.node().kill();
    assertThat(simulation.runUntil(() -> inView(3).fenceConfirmed(), LONG)).isTrue();
    assertThat(inView(4).fenceConfirmed()).isFalse();
    one.node().kill();
    run(30);
    for (int node : new int[] {1, 4}) {
      assertThat(two.awaitResult(two.membership().eject(node, Vouch.FENCED, "it is off")))
          .isInstanceOf(ServiceResult.Done.class);
    }
    assertThat(awaitNotification(two, "died 3")).isTrue();
    SimulatedMember threeAgain = withoutAgent(3).joinNow();
    threeAgain.node().kill();
    run(60);
    assertThat(inView(3).id()).isEqualTo(threeAgain.id());
    assertThat(inView(3).fenceConfirmed()).isFalse();
  }

  @Test
  void aClusterThatNeverHadAnAgentReliesOnLeasesOnly() {
    withoutAgent(1).joinNow().node().kill();
    SimulatedMember two = withoutAgent(2).joinNow();
    assertThat(two.notifications()).doesNotContain("unfenced 1");
    assertThat(diagnostics(two).fencingRequired()).isFalse();
    assertThat(servers.peek(MembershipZnodes.FENCING)).isEmpty();
  }

  @Test
  void theFirstAgentMakesFencingRequiredAndDisablingItRequiresThatNoAgentRemains() {
    SimulatedMember one = withoutAgent(1).joinNow();
    SimulatedMember two = withAgent(2).joinNow();
    run(1);
    assertThat(diagnostics(one).fencingRequired()).isTrue();
    assertThat(requireFencing(one, false))
        .isInstanceOf(ServiceResult.Refused.class)
        .returns(true, refused -> refused.text().endsWith("these nodes have one: " + two.id()));
    two.awaitResult(two.membership().leave());
    SimulatedMember twoAgain = withoutAgent(2).joinNow();
    run(1);
    assertThat(diagnostics(twoAgain).fencingRequired()).isTrue();
    assertThat(requireFencing(one, false)).isInstanceOf(ServiceResult.Done.class);
    assertThat(diagnostics(twoAgain).fencingRequired()).isFalse();
    assertThat(requireFencing(one, false).text()).isEqualTo("fencing is not required, as before");
    one.node().kill();
    assertThat(awaitNotification(twoAgain, "died 1")).isTrue();
  }

  @Test
  void fencingCannotBeDisabledWhileADeadNodeAwaitsIt() {
    SimulatedMember one = withAgent(1).joinNow();
    SimulatedMember two = withoutAgent(2).joinNow();
    one.node().kill();
    run(60);
    assertThat(requireFencing(two, false)).isInstanceOf(ServiceResult.Transient.class);
    assertThat(two.notifications()).doesNotContain("died 1");
  }

  @Test
  void fencingCanBeRequiredWithoutAnyAgent() {
    SimulatedMember one = withoutAgent(1).joinNow();
    SimulatedMember two = withoutAgent(2).joinNow();
    assertThat(requireFencing(two, true)).isInstanceOf(ServiceResult.Done.class);
    one.node().kill();
    assertThat(awaitNotification(two, "unfenced 1")).isTrue();
    run(60);
    assertThat(two.notifications()).doesNotContain("died 1");
    assertThat(two.awaitResult(two.membership().eject(1, Vouch.FENCED, "it is off")))
        .isInstanceOf(ServiceResult.Done.class);
    assertThat(awaitNotification(two, "died 1")).isTrue();
  }

  /**
   * Returns a member whose fence agent always succeeds and records the nodes that it was asked to
   * fence.
   */
  private SimulatedMember withRecordingAgent(int number, PastIncarnationIoTracker past) {
    return new SimulatedMember(
        simulation,
        servers,
        MemberSettings.of(number),
        ports ->
            ports
                .after(past)
                .fencedBy(victim -> {
                  fenceRequests.add(victim);
                  return answer(true);
                }));
  }

  @Test
  void aNodeThatWasPausedChecksWhetherTheOthersReturnedBeforeFencingThem() {
    SimulatedMember one = withRecordingAgent(1, new PastIncarnationIoTracker()).joinNow();
    var trackers = List.of(new PastIncarnationIoTracker(), new PastIncarnationIoTracker());
    SimulatedMember two = withRecordingAgent(2, trackers.getFirst()).joinNow();
    SimulatedMember three = withRecordingAgent(3, trackers.getLast()).joinNow();
    run(10);
    servers.expire(two.store().sessionId());
    servers.expire(three.store().sessionId());
    simulation.run(DeathDetector.OUTAGE_GRACE_PERIOD.minusSeconds(1));
    assertThat(diagnostics(one).text()).contains("the fence agent will be called in");
    assertThat(diagnostics(one).peers()).noneMatch(Diagnostics.Peer::unfenced);
    one.node().stall();
    SimulatedMember twoAgain = withRecordingAgent(2, trackers.getFirst()).join();
    SimulatedMember threeAgain = withRecordingAgent(3, trackers.getLast()).join();
    run(5);
    one.node().unstall();
    assertThat(
            simulation.runUntil(
                () -> twoAgain.joined().isPresent() && threeAgain.joined().isPresent(), LONG))
        .isTrue();
    assertThat(fenceRequests).isEmpty();
    assertThat(one.notifications()).contains("died 2", "died 3");
  }

  @Test
  void aNodeThatDiesAloneIsFencedWithoutAGracePeriod() {
    withRecordingAgent(1, new PastIncarnationIoTracker()).joinNow();
    SimulatedMember two = withRecordingAgent(2, new PastIncarnationIoTracker()).joinNow();
    withRecordingAgent(3, new PastIncarnationIoTracker()).joinNow();
    run(10);
    two.node().kill();
    run(11);
    assertThat(fenceRequests).isNotEmpty().containsOnly(two.id());
  }

  @Test
  void aNodeThatNeverReturnsFromAnOutageIsFencedAfterTheGracePeriod() {
    PastIncarnationIoTracker past = new PastIncarnationIoTracker();
    SimulatedMember one = withRecordingAgent(1, past).joinNow();
    SimulatedMember two = withRecordingAgent(2, new PastIncarnationIoTracker()).joinNow();
    two.node().kill();
    servers.expire(one.store().sessionId());
    assertThat(simulation.runUntil(() -> one.halted().isPresent(), LONG)).isTrue();
    SimulatedMember again = withRecordingAgent(1, past).join();
    simulation.run(DeathDetector.OUTAGE_GRACE_PERIOD.minusSeconds(2));
    assertThat(fenceRequests).isEmpty();
    run(15);
    assertThat(fenceRequests).containsExactly(two.id());
    assertThat(again.joined()).containsInstanceOf(JoinResult.Joined.class);
  }

  @Test
  void aNodeWithHungRequestsIsNotConfirmedAsFencedByItsOwnAgent() {
    PastIncarnationIoTracker past = new PastIncarnationIoTracker();
    SimulatedMember one = withRecordingAgent(1, past).joinNow();
    one.waitAt("halted");
    servers.expire(one.store().sessionId());
    assertThat(simulation.runUntil(() -> one.halted().isPresent(), LONG)).isTrue();
    SimulatedMember again = withRecordingAgent(1, past).join(LONG);
    run(60);
    one.node().loop().close();
    assertThat(fenceRequests).isEmpty();
    assertThat(inView(1).fenceConfirmed()).isFalse();
    assertThat(again.notifications()).containsOnlyOnce("unfenced 1");
    assertThat(again.joined()).isEmpty();

    one.completeCallbacks();

    assertThat(simulation.runUntil(() -> again.joined().isPresent(), LONG)).isTrue();
    assertThat(again.joined()).containsInstanceOf(JoinResult.Joined.class);
    assertThat(fenceRequests).isEmpty();
  }

  @Test
  void aNodeConfirmsQuiescenceOnlyForItsOwnSession() {
    PastIncarnationIoTracker past = new PastIncarnationIoTracker();
    past.beginDrain(new Incarnation(2, 2), 1234).complete(null);
    SimulatedMember one = withRecordingAgent(1, past).joinNow();
    SimulatedMember two = withRecordingAgent(2, new PastIncarnationIoTracker()).joinNow();
    run(10);
    assertThat(two.id()).isEqualTo(new Incarnation(2, 2));
    one.awaitResult(one.membership().forceRegroup("test"));
    assertThat(inView(2).fenceConfirmed()).isFalse();
  }

  @Test
  void aMemberOfTheFirstReleaseDoesNotReportWhetherItHasAnAgent() throws Exception {
    var record =
        new NodeMembershipRecord(
            new Incarnation(1, 1),
            9_000,
            MemberSettings.of(1).sharedParameters(),
            Optional.empty());
    assertThat(NodeMembershipRecord.decode("m", record.encode()).fenceAgent())
        .isEqualTo(Diagnostics.Agent.NOT_TOLD);
  }
}
