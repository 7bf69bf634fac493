package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.member.Membership.Vouch;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import java.time.Duration;
import java.util.ArrayList;
import org.junit.jupiter.api.Test;

class MembershipTest extends MemberSetup {
  private static final Duration IO_MARGIN = MemberSettings.of(1).ioMargin();

  // Leaving

  @Test
  void aLeavingNodeIsRemovedImmediatelyAndCleanly() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    one.notifications().clear();
    Duration before = simulation.time();
    assertThat(two.awaitResult(two.membership().leave())).isInstanceOf(ServiceResult.Done.class);
    assertThat(simulation.runUntil(() -> one.notifications().contains("down [2]"), LONG)).isTrue();
    assertThat(simulation.time().minus(before)).isLessThan(Duration.ofSeconds(1));
    assertThat(one.notifications())
        .containsExactly(
            "hold REGROUP",
            "clean-up 1 []",
            "clean-up 2 []",
            "settle 3",
            "resume",
            "left 2",
            "down [2]");
    assertThat(two.notifications()).endsWith("hold LEAVING");
    assertThat(two.mayWrite()).isFalse();
    assertThat(two.halted()).isEmpty();
  }

  @Test
  void theLastOneLeavesAnEmptyView() {
    SimulatedMember one = member(1).joinNow();
    one.awaitResult(one.membership().leave());
    simulation.run(Duration.ofSeconds(1));
    assertThat(servers.peekChildren(MembershipZnodes.NODES)).isEmpty();
    assertThat(servers.peekChildren(MembershipZnodes.LEASES)).isEmpty();
    assertThat(one.awaitResult(one.membership().leave()))
        .isInstanceOf(ServiceResult.NotMember.class);
  }

  @Test
  void aNodeThatHasShutDownIsNotAwaited() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    assertThat(two.awaitResult(two.membership().shutdown())).isInstanceOf(ServiceResult.Done.class);
    assertThat(two.mayWrite()).isFalse();
    assertThat(numbers(info(one))).containsExactly(1, 2);
    two.node().pause();
    assertThat(one.awaitResult(one.membership().forceRegroup("test")))
        .isInstanceOf(ServiceResult.Done.class);
    two.node().resume();
    two.membership().close();
    Duration closed = simulation.time();
    assertThat(simulation.runUntil(() -> one.notifications().contains("left 2"), LONG)).isTrue();
    assertThat(simulation.time().minus(closed)).isLessThan(Duration.ofSeconds(1));
  }

  // Deaths

  /** R1: nodes act on a death before the dead node's lease has ended. */
  @Test
  void aDeathIsReportedOnlyAfterTheLeaseExpires() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    one.notifications().clear();
    simulation.run(Duration.ofSeconds(20));
    servers.expire(two.store().sessionId());
    Duration lease = two.membership().lease().remaining();
    Duration killed = simulation.time();
    two.node().kill();
    assertThat(simulation.runUntil(() -> !one.notifications().isEmpty(), LONG)).isTrue();
    assertThat(simulation.time().minus(killed)).isGreaterThan(lease.plusSeconds(1));
    assertThat(simulation.runUntil(() -> one.notifications().contains("down [2]"), LONG)).isTrue();
    assertThat(one.notifications())
        .containsExactly(
            "hold REGROUP",
            "clean-up 1 [2]",
            "clean-up 2 [2]",
            "settle 3",
            "resume",
            "died 2",
            "down [2]");
  }

  @Test
  void anEjectedNodeHaltsAndLeavesTheViewOnceNoLateIoIsPossible() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    Duration before = simulation.time();
    assertThat(one.awaitResult(one.membership().eject(2, Vouch.NO, "test")))
        .isInstanceOf(ServiceResult.Done.class);
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(simulation.time().minus(before))
        .isBetween(IO_MARGIN, IO_MARGIN.plus(Duration.ofSeconds(1)));
    assertThat(two.halted()).contains(HaltCode.EJECTED);
    assertThat(two.notifications().getLast()).contains("node 1: test");
    assertThat(two.mayWrite()).isFalse();
  }

  @Test
  void anEjectedNodeThatKeepsGoingIsWaitedForButCannotRenew() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    two.hangAt("halted");
    simulation.run(Duration.ofSeconds(10));
    Duration before = simulation.time();
    one.awaitResult(one.membership().eject(2, Vouch.NO, "test"));
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(simulation.time().minus(before)).isGreaterThan(Duration.ofMillis(5_500));
    assertThat(servers.isAlive(two.store().sessionId())).isTrue();
  }

  @Test
  void ejectingAnEarlierIncarnationDoesNotAffectTheNextOne() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    Incarnation earlier = two.id();
    two.awaitResult(two.membership().leave());
    SimulatedMember again = member(2).joinNow();
    assertThat(one.awaitResult(one.membership().eject(earlier, Vouch.NO, "late")).status())
        .isEqualTo(MembershipResultCode.NOT_MEMBER);
    assertThat(one.awaitResult(one.membership().eject(again.id(), Vouch.NO, "now")).status())
        .isEqualTo(MembershipResultCode.DONE);
    assertThat(simulation.runUntil(() -> again.halted().isPresent(), LONG)).isTrue();
    assertThat(again.halted()).contains(HaltCode.EJECTED);
  }

  @Test
  void aNodeThatCannotFollowHaltsAndTheOthersNeedNotWaitForItsLease() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    Duration before = simulation.time();
    two.membership().halt("no such size");
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(simulation.time().minus(before)).isLessThan(Duration.ofSeconds(2));
    assertThat(two.notifications().getLast())
        .startsWith("halted CALLBACK_FAILED")
        .contains("no such size");
    assertThat(two.mayWrite()).isFalse();
  }

  @Test
  void lockspacesAreNotifiedOnceWhenTheIncarnationEnds() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    var ends = new ArrayList<String>();
    two.membership().onViewChange(() -> two.membership().standing().end().ifPresent(ends::add));
    member(3).joinNow();
    assertThat(ends).isEmpty();
    one.awaitResult(one.membership().eject(2, Vouch.NO, "test"));
    simulation.run(LONG);
    assertThat(ends).singleElement().asString().contains("node 1: test");
    var left = new ArrayList<String>();
    one.membership().onViewChange(() -> one.membership().standing().end().ifPresent(left::add));
    one.awaitResult(one.membership().leave());
    simulation.run(LONG);
    assertThat(left).singleElement().asString().contains("left");
  }

  @Test
  void ejectingTheLocalNodeOrANonMemberIsRefused() {
    SimulatedMember one = member(1).joinNow();
    assertThat(one.awaitResult(one.membership().eject(1, Vouch.NO, "test")).status())
        .isEqualTo(MembershipResultCode.REFUSED);
    assertThat(one.awaitResult(one.membership().eject(2, Vouch.NO, "test")).status())
        .isEqualTo(MembershipResultCode.NOT_MEMBER);
    SimulatedMember stranger = member(3);
    assertThat(stranger.awaitResult(stranger.membership().eject(1, Vouch.NO, "test")).status())
        .isEqualTo(MembershipResultCode.NOT_MEMBER);
  }

  @Test
  void aNodeWhoseLoopHangsIsEjectedThoughItsSessionLives() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    two.node().stall();
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 2"), LONG)).isTrue();
    assertThat(servers.isAlive(two.store().sessionId())).isTrue();
    assertThat(two.membership().lease().isValid()).isFalse();
    two.node().unstall();
    simulation.run(Duration.ofSeconds(1));
    assertThat(two.halted()).isPresent();
    assertThat(two.ioRuns()).isFalse();
  }

  @Test
  void aMemberThatDoesNotPassAStageIsEjected() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    two.hangAt("settle");
    var forced = one.membership().forceRegroup("test");
    assertThat(one.awaitResult(forced)).isInstanceOf(ServiceResult.Done.class);
    assertThat(two.halted()).contains(HaltCode.EJECTED);
    assertThat(two.notifications().getLast()).contains("has not completed SETTLE of epoch 3");
  }

  // Unconfirmed deaths

  private Stage stage() {
    try {
      return ClusterViewCodec.decode(
              MembershipZnodes.VIEW, servers.peek(MembershipZnodes.VIEW).orElseThrow().data())
          .stage();
    } catch (UnreadableRecordException e) {
      throw new AssertionError(e);
    }
  }

  /** Makes node 2 hang and then die in the given callback of a regroup. */
  private SimulatedMember dyingAt(String callback, Stage at, SimulatedMember one) {
    SimulatedMember two = neverFencing(2).joinNow();
    neverFencing(3).joinNow();
    simulation.run(Duration.ofSeconds(1));
    two.hangAt(callback);
    one.notifications().clear();
    var _ = one.membership().forceRegroup("test");
    simulation.runUntil(() -> stage() == at, LONG);
    simulation.run(Duration.ofSeconds(1));
    assertThat(one.ioRuns()).isEqualTo(at == Stage.RESUME);
    servers.expire(two.store().sessionId());
    two.node().kill();
    return two;
  }

  @Test
  void aDeathBeforeItsIoWasPausedPostponesARegroup() {
    SimulatedMember one = neverFencing(1).joinNow();
    dyingAt("hold", Stage.HOLD, one);
    assertThat(simulation.runUntil(one::ioRuns, Duration.ofSeconds(1))).isTrue();
    assertThat(one.notifications()).containsExactly("hold REGROUP", "resume");
    simulation.run(LONG);
    assertThat(info(one).stage()).isEqualTo(Stage.PUT_OFF);
    assertThat(one.awaitResult(one.membership().diagnostics()).cause())
        .isEqualTo("put off: node 2 (incarnation 2) is away");
    assertThat(one.mayWrite()).isTrue();
    one.notifications().clear();
    one.awaitResult(one.membership().eject(2, Vouch.FENCED, "it lies on the floor"));
    assertThat(simulation.runUntil(() -> one.notifications().contains("down [2]"), LONG)).isTrue();
    assertThat(one.notifications())
        .containsSubsequence("hold REGROUP", "clean-up 1 [2]", "resume", "died 2");
    assertThat(numbers(info(one))).containsExactly(1, 3);
  }

  @Test
  void aRegroupContinuesWithoutANodeThatDiedWithItsIoPaused() {
    SimulatedMember one = neverFencing(1).joinNow();
    dyingAt("clean-up 1", Stage.CLEAN_UP_1, one);
    assertThat(simulation.runUntil(() -> stage() == Stage.STABLE, Duration.ofSeconds(1))).isTrue();
    simulation.run(Duration.ofSeconds(1));
    assertThat(one.mayWrite()).isTrue();
    assertThat(one.notifications()).doesNotContain("died 2").contains("clean-up 1 []");
    assertThat(numbers(info(one))).containsExactly(1, 2, 3);
    assertThat(one.awaitResult(one.membership().diagnostics()).text())
        .containsPattern("node 2 .*: quiet, .*its lease expires in");
  }

  @Test
  void aQuietNodeDoesNotDelayTheRemovalOfOthers() {
    SimulatedMember one = neverFencing(1).joinNow();
    dyingAt("clean-up 1", Stage.CLEAN_UP_1, one);
    SimulatedMember four = neverFencing(4).joinNow();
    four.awaitResult(four.membership().leave());
    assertThat(simulation.runUntil(() -> one.notifications().contains("down [4]"), LONG)).isTrue();
    SimulatedMember five = neverFencing(5).joinNow();
    one.awaitResult(one.membership().eject(5, Vouch.FENCED, "test"));
    five.node().kill();
    assertThat(simulation.runUntil(() -> one.notifications().contains("died 5"), LONG)).isTrue();
    simulation.run(Duration.ofSeconds(1));
    assertThat(numbers(info(one))).containsExactly(1, 2, 3);
    assertThat(one.mayWrite()).isTrue();
  }

  @Test
  void aQuietNodeDoesNothingEvenIfItKeepsRunning() {
    SimulatedMember one = neverFencing(1).joinNow();
    SimulatedMember two = neverFencing(2).joinNow();
    neverFencing(3).joinNow();
    two.hangAt("clean-up 1");
    var _ = one.membership().forceRegroup("test");
    simulation.runUntil(() -> stage() == Stage.CLEAN_UP_1, LONG);
    simulation.run(Duration.ofSeconds(1));
    two.node().pause();
    one.awaitResult(one.membership().eject(2, Vouch.NO, "test"));
    assertThat(simulation.runUntil(() -> stage() == Stage.STABLE, Duration.ofSeconds(1))).isTrue();
    two.node().resume();
    simulation.run(Duration.ofSeconds(1));
    assertThat(two.ioRuns()).isFalse();
    assertThat(two.halted()).contains(HaltCode.EJECTED);
  }

  @Test
  void aDeathWhileItsNodeSettlesIsWaitedFor() {
    SimulatedMember one = neverFencing(1).joinNow();
    dyingAt("settle", Stage.SETTLE, one);
    simulation.run(LONG);
    assertThat(stage()).isEqualTo(Stage.SETTLE);
    assertThat(one.ioRuns()).isFalse();
    one.awaitResult(one.membership().eject(2, Vouch.FENCED, "it lies on the floor"));
    assertThat(simulation.runUntil(one::ioRuns, Duration.ofSeconds(1))).isTrue();
  }

  @Test
  void aDeathInTheResumeStageDoesNotBlockTheRegroup() {
    SimulatedMember one = neverFencing(1).joinNow();
    dyingAt("resume", Stage.RESUME, one);
    assertThat(simulation.runUntil(() -> stage() == Stage.STABLE, Duration.ofSeconds(1))).isTrue();
    simulation.run(LONG);
    assertThat(one.notifications()).containsOnlyOnce("hold REGROUP").doesNotContain("died 2");
    assertThat(one.mayWrite()).isTrue();
  }

  // Leases and connections

  /** R23: a short loss of ZooKeeper stops all I/O. */
  @Test
  void aBriefDisconnectionDoesNotPauseIo() {
    SimulatedMember one = member(1).joinNow();
    one.notifications().clear();
    one.node().cut();
    simulation.run(Duration.ofSeconds(3));
    one.node().restore();
    simulation.run(Duration.ofSeconds(10));
    assertThat(one.notifications()).isEmpty();
    assertThat(one.mayWrite()).isTrue();
  }

  @Test
  void aLongZooKeeperOutagePausesIoUntilItEnds() {
    SimulatedMember one = member(1).joinNow();
    SimulatedMember two = member(2).joinNow();
    one.notifications().clear();
    two.notifications().clear();
    servers.stop();
    simulation.run(Duration.ofSeconds(8));
    assertThat(one.notifications()).containsExactly("hold LEASE");
    servers.start();
    simulation.run(Duration.ofSeconds(15));
    assertThat(one.notifications()).containsExactly("hold LEASE", "resume");
    assertThat(two.notifications()).containsExactly("hold LEASE", "resume");
    assertThat(one.mayWrite() && two.mayWrite()).isTrue();
  }

  /** R2. */
  @Test
  void theLeaseStartsWhenTheRenewalIsSent() {
    SimulatedMember one = member(1).joinNow();
    servers.latency(Duration.ofMillis(1_500), Duration.ofMillis(1_501));
    Duration longest = Duration.ZERO;
    simulation.run(Duration.ofSeconds(10));
    for (int i = 0; i < 1_000; i++) {
      simulation.run(Duration.ofMillis(10));
      Duration left = one.membership().lease().remaining();
      longest = left.compareTo(longest) > 0 ? left : longest;
    }
    assertThat(longest).isPositive().isLessThan(Duration.ofSeconds(3));
  }

  @Test
  void aLostSessionHaltsTheNode() {
    SimulatedMember one = member(1).joinNow();
    servers.expire(one.store().sessionId());
    simulation.run(LONG);
    assertThat(one.halted()).contains(HaltCode.SESSION_LOST);
    assertThat(one.mayWrite()).isFalse();
    assertThat(one.awaitResult(one.membership().isNodeUp(1))).isFalse();
  }

  @Test
  void aRevokedMembershipHaltsTheNode() {
    SimulatedMember one = member(1).joinNow();
    one.membership().standing().membershipRevoked("test");
    simulation.run(LONG);
    assertThat(one.halted()).contains(HaltCode.OVERTURNED);
  }
}
