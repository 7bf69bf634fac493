package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.member.Membership.Wait;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient.CommitOutcome;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Test;

/** Tests the effect of members that hang, pause or die on the remaining members. */
class UnresponsiveMemberTest {
  private static final Duration LONG = Duration.ofMinutes(2);

  private final Simulation simulation = new Simulation(11);
  private final SimulatedZooKeeper servers = new SimulatedZooKeeper(simulation);

  private SimulatedMember member(int number) {
    return member(MemberSettings.of(number));
  }

  private SimulatedMember member(MemberSettings settings) {
    return new SimulatedMember(simulation, servers, settings, UnaryOperator.identity());
  }

  private boolean awaitNotification(SimulatedMember member, String what, Duration limit) {
    return simulation.runUntil(() -> member.notifications().contains(what), limit);
  }

  @Test
  void aNodeDoesNotEjectOthersBecauseOfItsOwnStall() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    simulation.run(Duration.ofSeconds(20));
    var hangs = new AtomicBoolean();
    servers.onCommit(done -> {
      boolean renewal =
          done.ops().stream().anyMatch(op -> op.path().equals(MembershipZnodes.lease(one.id())));
      if (renewal && !hangs.getAndSet(true)) {
        // The node stalls while the response is in flight.
        one.node().stall();
        simulation.after(Duration.ofMillis(9_900), one.node()::unstall);
      }
    });
    simulation.run(Duration.ofSeconds(30));
    assertThat(hangs).isTrue();
    assertThat(two.halted()).isEmpty();
    assertThat(one.halted()).isEmpty();
    assertThat(one.mayWrite() && two.mayWrite()).isTrue();
  }

  @Test
  void repeatedJoinsDoNotPreventEjectingAHungMember() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    two.hangAt("settle");
    var _ = one.membership().forceRegroup("test");
    for (int i = 0; i < 4 && two.halted().isEmpty(); i++) {
      simulation.run(Duration.ofSeconds(4));
      SimulatedMember joiner = member(3).join(Duration.ofSeconds(10));
      simulation.runUntil(() -> joiner.joined().isPresent(), Duration.ofSeconds(12));
    }
    assertThat(two.halted()).contains(HaltCode.EJECTED);
    assertThat(one.halted()).isEmpty();
    assertThat(awaitNotification(one, "died 2", LONG)).isTrue();
  }

  @Test
  void aCallbackThatWaitsForADeadNodeIsNotifiedWhenTheRegroupRestarts() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    SimulatedMember three = member(3).joinNow();
    simulation.run(Duration.ofSeconds(1));
    one.waitAt("settle");
    two.waitAt("settle");
    three.hangAt("settle");
    var _ = one.membership().forceRegroup("test");
    simulation.run(Duration.ofSeconds(1));
    three.node().kill();

    assertThat(awaitNotification(one, "down [3]", LONG)).isTrue();
    assertThat(awaitNotification(two, "down [3]", LONG)).isTrue();
    assertThat(one.halted()).isEmpty();
    assertThat(two.halted()).isEmpty();
    assertThat(one.mayWrite() && two.mayWrite()).isTrue();
  }

  @Test
  void aNodeThatLeavesBeforeAllHaveSettledRestartsTheRegroup() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    simulation.run(Duration.ofSeconds(1));
    two.hangAt("clean-up 2");
    one.notifications().clear();
    var _ = one.membership().forceRegroup("test");
    simulation.run(Duration.ofSeconds(1));
    two.awaitResult(two.membership().leave());

    assertThat(awaitNotification(one, "down [2]", Duration.ofSeconds(1))).isTrue();
    assertThat(one.notifications()).containsSubsequence("settle 4", "resume", "left 2");
    assertThat(one.notifications()).doesNotContain("settle 3");
  }

  @Test
  void aNodeWithDifferentSettingsCanJoinIfAllMembersAreDead() {
    SimulatedMember one = member(MemberSettings.of(1).with(Map.of("array", "a"))).joinNow();
    simulation.run(Duration.ofSeconds(5));
    one.node().kill();
    SimulatedMember two = member(MemberSettings.of(2).with(Map.of("array", "b"))).joinNow();
    assertThat(two.awaitResult(two.membership().clusterInfo()).active()).containsExactly(two.id());
  }

  @Test
  void aNodeHaltsIfItCannotResumeIoAfterALeaseExpiry() {
    SimulatedMember one = member(1).joinNow();
    one.failAt("resume");
    servers.stop();
    assertThat(awaitNotification(one, "hold LEASE", LONG)).isTrue();
    servers.start();
    simulation.runUntil(() -> one.halted().isPresent(), LONG);
    assertThat(one.halted()).contains(HaltCode.CALLBACK_FAILED);
  }

  @Test
  void aNodeThatSurvivesTheQuorumOwnerSkipsTheArbitrationDelay() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    assertThat(one.awaitResult(one.membership().setQuorumOwner(1, Wait.FOR_REGROUP)).status())
        .isEqualTo(MembershipResultCode.DONE);
    one.node().kill();
    two.notifications().clear();
    assertThat(awaitNotification(two, "hold REGROUP", LONG)).isTrue();
    assertThat(awaitNotification(two, "down [1]", Duration.ofSeconds(2))).isTrue();
  }

  @Test
  void aNodeThatReleasedTheQuorumDetectsSuccessDespiteALostResponse() {
    SimulatedMember one = member(1).joinNow();
    one.awaitResult(one.membership().setQuorumOwner(1, Wait.FOR_REGROUP));
    one.store().dropResponse(1, CommitOutcome.DONE);
    assertThat(one.awaitResult(one.membership().giveUpQuorum(Wait.FOR_REGROUP)))
        .isInstanceOfSatisfying(
            QuorumResult.Chosen.class,
            chosen -> assertThat(chosen.node()).isEqualTo(Optional.empty()));
  }
}
