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

  private final List<Incarnation> asked = new ArrayList<>();

  private SimulatedMember member(int number, FenceAgent agent) {
    return new SimulatedMember(
        simulation, servers, MemberSettings.of(number), ports -> ports.fencedBy(agent));
  }

  private SimulatedMember without(int number) {
    return member(number, FenceAgent.none());
  }

  private SimulatedMember with(int number) {
    return member(number, victim -> answer(fenceable.contains(victim.node())));
  }

  private static CompletableFuture<FenceAgent.Answer> answer(boolean fenced) {
    return CompletableFuture.completedFuture(
        fenced ? new FenceAgent.Answer.Fenced() : new FenceAgent.Answer.NotYet("it does not say"));
  }

  private void run(int seconds) {
    simulation.run(Duration.ofSeconds(seconds));
  }

  private boolean hears(SimulatedMember member, String what) {
    return simulation.runUntil(() -> member.heard().contains(what), LONG);
  }

  private static Diagnostics diagnostics(SimulatedMember member) {
    return member.answer(member.membership().diagnostics());
  }

  private static ServiceResult requireFencing(SimulatedMember member, boolean required) {
    return member.answer(member.membership().requireFencing(required));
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
    SimulatedMember one = with(1).joinNow();
    with(2).joinNow();
    SimulatedMember three = without(3).joinNow();
    one.node().kill();
    run(60);
    assertThat(three.heard()).doesNotContain("died 1");
    assertThat(diagnostics(three).text())
        .contains("its session has ended, waiting for the fence agent of another node");
    fenceable.add(1);
    assertThat(hears(three, "died 1")).isTrue();
  }

  @Test
  void aNodeWithNoAgentLeftReportsThatAndWaitsForTheOperator() {
    SimulatedMember one = with(1).joinNow();
    SimulatedMember two = without(2).joinNow();
    SimulatedMember three = without(3).joinNow();
    fenceable.add(1);
    one.node().kill();
    assertThat(hears(two, "unfenced 1")).isTrue();
    run(60);
    assertThat(two.heard()).doesNotContain("died 1").containsOnlyOnce("unfenced 1");
    assertThat(diagnostics(two).text()).contains("no node that is up has a fence agent");
    assertThat(diagnostics(two).peers().getFirst().unfenced()).isTrue();
    assertThat(diagnostics(two).fencingRequired()).isTrue();
    assertThat(three.answer(three.membership().eject(1, Vouch.FENCED, "it is off")))
        .isInstanceOf(ServiceResult.Done.class);
    assertThat(hears(two, "died 1")).isTrue();
  }

  @Test
  void aNodeWithAnAgentThatJoinsInTheMidstOfADeathEndsTheWaiting() {
    SimulatedMember one = with(1).joinNow();
    SimulatedMember two = without(2).joinNow();
    one.node().kill();
    run(60);
    assertThat(two.heard()).doesNotContain("died 1");
    fenceable.add(1);
    with(3).joinNow();
    assertThat(two.heard()).contains("died 1");
  }

  @Test
  void allDieAtOnceAndWhoComesBackWithoutAnAgentWaitsForOneThatHas() {
    SimulatedMember one = with(1).joinNow();
    SimulatedMember two = without(2).joinNow();
    one.node().kill();
    two.node().kill();
    SimulatedMember twoAgain = without(2).join(LONG);
    run(90);
    assertThat(twoAgain.joined()).isEmpty();
    assertThat(twoAgain.heard()).contains("unfenced 1");
    fenceable.addAll(Set.of(1, 2));
    with(1).joinNow();
    assertThat(simulation.runUntil(() -> twoAgain.joined().isPresent(), LONG)).isTrue();
    assertThat(twoAgain.id()).isEqualTo(new Incarnation(2, 4));
  }

  @Test
  void aConfirmationOutlivesTheFencingNodeAndCoversOnlyOneIncarnation() {
    SimulatedMember one = with(1).joinNow();
    SimulatedMember two = without(2).joinNow();
    SimulatedMember three = without(3).joinNow();
    SimulatedMember four = without(4).joinNow();
    four.node().kill(); // No node can fence it, so the view does not change.
    run(60);
    fenceable.add(3);
    three.node().kill();
    assertThat(simulation.runUntil(() -> inView(3).vouched(), LONG)).isTrue();
    assertThat(inView(4).vouched()).isFalse();
    one.node().kill();
    run(30);
    for (int node : new int[] {1, 4}) {
      assertThat(two.answer(two.membership().eject(node, Vouch.FENCED, "it is off")))
          .isInstanceOf(ServiceResult.Done.class);
    }
    assertThat(hears(two, "died 3")).isTrue();
    SimulatedMember threeAgain = without(3).joinNow();
    threeAgain.node().kill();
    run(60);
    assertThat(inView(3).id()).isEqualTo(threeAgain.id());
    assertThat(inView(3).vouched()).isFalse();
  }

  @Test
  void aClusterInWhichNobodyEverHadAnAgentGoesByTheLeaseAlone() {
    without(1).joinNow().node().kill();
    SimulatedMember two = without(2).joinNow();
    assertThat(two.heard()).doesNotContain("unfenced 1");
    assertThat(diagnostics(two).fencingRequired()).isFalse();
    assertThat(servers.peek(MembershipZnodes.FENCING)).isEmpty();
  }

  @Test
  void fencingIsRequiredFromTheFirstAgentUntilItIsEndedWhenNobodyHasOne() {
    SimulatedMember one = without(1).joinNow();
    SimulatedMember two = with(2).joinNow();
    run(1);
    assertThat(diagnostics(one).fencingRequired()).isTrue();
    assertThat(requireFencing(one, false))
        .isInstanceOf(ServiceResult.Refused.class)
        .returns(true, refused -> refused.text().endsWith("these nodes have one: " + two.id()));
    two.answer(two.membership().leave());
    SimulatedMember twoAgain = without(2).joinNow();
    run(1);
    assertThat(diagnostics(twoAgain).fencingRequired()).isTrue();
    assertThat(requireFencing(one, false)).isInstanceOf(ServiceResult.Done.class);
    assertThat(diagnostics(twoAgain).fencingRequired()).isFalse();
    assertThat(requireFencing(one, false).text()).isEqualTo("fencing is not required, as before");
    one.node().kill();
    assertThat(hears(twoAgain, "died 1")).isTrue();
  }

  @Test
  void theRuleDoesNotEndOverADeathThatWaitsForIt() {
    SimulatedMember one = with(1).joinNow();
    SimulatedMember two = without(2).joinNow();
    one.node().kill();
    run(60);
    assertThat(requireFencing(two, false)).isInstanceOf(ServiceResult.Transient.class);
    assertThat(two.heard()).doesNotContain("died 1");
  }

  @Test
  void fencingCanBeRequiredWithoutAnyAgent() {
    SimulatedMember one = without(1).joinNow();
    SimulatedMember two = without(2).joinNow();
    assertThat(requireFencing(two, true)).isInstanceOf(ServiceResult.Done.class);
    one.node().kill();
    assertThat(hears(two, "unfenced 1")).isTrue();
    run(60);
    assertThat(two.heard()).doesNotContain("died 1");
    assertThat(two.answer(two.membership().eject(1, Vouch.FENCED, "it is off")))
        .isInstanceOf(ServiceResult.Done.class);
    assertThat(hears(two, "died 1")).isTrue();
  }

  /**
   * Returns a member whose fence agent always succeeds and records the nodes that it was asked to
   * fence.
   */
  private SimulatedMember asking(int number, PastIncarnationIoTracker past) {
    return new SimulatedMember(
        simulation,
        servers,
        MemberSettings.of(number),
        ports ->
            ports
                .after(past)
                .fencedBy(victim -> {
                  asked.add(victim);
                  return answer(true);
                }));
  }

  @Test
  void aNodeThatWasPausedChecksWhetherTheOthersReturnedBeforeFencingThem() {
    SimulatedMember one = asking(1, new PastIncarnationIoTracker()).joinNow();
    var lives = List.of(new PastIncarnationIoTracker(), new PastIncarnationIoTracker());
    SimulatedMember two = asking(2, lives.getFirst()).joinNow();
    SimulatedMember three = asking(3, lives.getLast()).joinNow();
    run(10);
    servers.expire(two.store().sessionId());
    servers.expire(three.store().sessionId());
    simulation.run(DeathDetector.OUTAGE_GRACE_PERIOD.minusSeconds(1));
    assertThat(diagnostics(one).text()).contains("the fence agent will be called in");
    assertThat(diagnostics(one).peers()).noneMatch(Diagnostics.Peer::unfenced);
    one.node().stall();
    SimulatedMember twoAgain = asking(2, lives.getFirst()).join();
    SimulatedMember threeAgain = asking(3, lives.getLast()).join();
    run(5);
    one.node().unstall();
    assertThat(
            simulation.runUntil(
                () -> twoAgain.joined().isPresent() && threeAgain.joined().isPresent(), LONG))
        .isTrue();
    assertThat(asked).isEmpty();
    assertThat(one.heard()).contains("died 2", "died 3");
  }

  @Test
  void aNodeThatDiesAloneIsFencedWithoutAGracePeriod() {
    asking(1, new PastIncarnationIoTracker()).joinNow();
    SimulatedMember two = asking(2, new PastIncarnationIoTracker()).joinNow();
    asking(3, new PastIncarnationIoTracker()).joinNow();
    run(10);
    two.node().kill();
    run(11);
    assertThat(asked).isNotEmpty().containsOnly(two.id());
  }

  @Test
  void aNodeThatNeverReturnsFromAnOutageIsFencedAfterTheGracePeriod() {
    PastIncarnationIoTracker past = new PastIncarnationIoTracker();
    SimulatedMember one = asking(1, past).joinNow();
    SimulatedMember two = asking(2, new PastIncarnationIoTracker()).joinNow();
    two.node().kill();
    servers.expire(one.store().sessionId());
    assertThat(simulation.runUntil(() -> one.halted().isPresent(), LONG)).isTrue();
    SimulatedMember again = asking(1, past).join();
    simulation.run(DeathDetector.OUTAGE_GRACE_PERIOD.minusSeconds(2));
    assertThat(asked).isEmpty();
    run(15);
    assertThat(asked).containsExactly(two.id());
    assertThat(again.joined()).containsInstanceOf(JoinResult.Joined.class);
  }

  @Test
  void aNodeWhoseRequestsHangIsNotVouchedForByItsOwnAgent() {
    PastIncarnationIoTracker past = new PastIncarnationIoTracker();
    SimulatedMember one = asking(1, past).joinNow();
    one.waitAt("halted");
    servers.expire(one.store().sessionId());
    assertThat(simulation.runUntil(() -> one.halted().isPresent(), LONG)).isTrue();
    SimulatedMember again = asking(1, past).join(LONG);
    run(60);
    one.node().loop().close();
    assertThat(asked).isEmpty();
    assertThat(inView(1).vouched()).isFalse();
    assertThat(again.heard()).containsOnlyOnce("unfenced 1");
    assertThat(again.joined()).isEmpty();

    one.completeCallbacks();

    assertThat(simulation.runUntil(() -> again.joined().isPresent(), LONG)).isTrue();
    assertThat(again.joined()).containsInstanceOf(JoinResult.Joined.class);
    assertThat(asked).isEmpty();
  }

  @Test
  void theWordOfANodeIsForItsOwnSessionOnly() {
    PastIncarnationIoTracker past = new PastIncarnationIoTracker();
    past.ending(new Incarnation(2, 2), 1234).complete(null);
    SimulatedMember one = asking(1, past).joinNow();
    SimulatedMember two = asking(2, new PastIncarnationIoTracker()).joinNow();
    run(10);
    assertThat(two.id()).isEqualTo(new Incarnation(2, 2));
    one.answer(one.membership().forceRegroup("test"));
    assertThat(inView(2).vouched()).isFalse();
  }

  @Test
  void aMemberOfTheFirstReleaseDoesNotTellWhetherItHasAnAgent() throws Exception {
    var record =
        new MemberRecord(
            new Incarnation(1, 1), 9_000, MemberSettings.of(1).announced(), Optional.empty());
    assertThat(MemberRecord.decode("m", record.encode()).fenceAgent())
        .isEqualTo(Diagnostics.Agent.NOT_TOLD);
  }
}
