package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.ForwardingStore;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** Tests which nodes may join the cluster, and the errors that rejected nodes receive. */
class ClusterJoinProcedureTest extends MemberSetup {
  @Test
  void theFirstNodeJoinsAloneAndItsIoRuns() {
    SimulatedMember one = member(1).joinNow();
    var joined = (JoinResult.Joined) one.joined().orElseThrow();
    assertThat(joined.self()).isEqualTo(new Incarnation(1, 1));
    assertThat(joined.sessionTimeout()).isEqualTo(Duration.ofSeconds(9));
    assertThat(numbers(joined.cluster())).containsExactly(1);
    assertThat(one.notifications())
        .containsExactly(
            "hold REGROUP", "clean-up 1 []", "clean-up 2 []", "settle 1", "resume", "up 1");
    assertThat(one.mayWrite()).isTrue();
    assertThat(one.membership().lease().length()).isEqualTo(Duration.ofSeconds(6));
  }

  @Test
  void everyMemberIsNotifiedOfAJoinAndPausesItsIo() {
    SimulatedMember one = member(1).joinNow();
    one.notifications().clear();
    SimulatedMember two = member(2).joinNow();
    assertThat(one.notifications())
        .containsExactly(
            "hold REGROUP", "clean-up 1 []", "clean-up 2 []", "settle 2", "resume", "up 2");
    assertThat(two.notifications()).isEqualTo(one.notifications());
    assertThat(numbers(info(one))).containsExactly(1, 2);
    simulation.run(Duration.ofSeconds(1));
    assertThat(info(two)).isEqualTo(info(one));
    assertThat(info(one).stage()).isEqualTo(Stage.STABLE);
  }

  @Test
  void aSecondJoinReturnsAlready() {
    SimulatedMember one = member(1).joinNow();
    assertThat(one.awaitResult(one.membership().join(LONG))).isInstanceOf(JoinResult.Already.class);
  }

  @Test
  void otherParametersAreRefusedWithBothValuesNamed() {
    member(MemberSettings.of(1).with(Map.of("array", "a", "sector", "512"))).joinNow();
    SimulatedMember two =
        member(MemberSettings.of(2).with(Map.of("array", "b", "policy", "first"))).join();
    simulation.run(LONG);
    assertThat(two.joined().orElseThrow())
        .isEqualTo(
            new JoinResult.Fault(
                "node 2 cannot join: array: this node has \"b\", the cluster has \"a\";"
                    + " policy: this node has \"first\", the cluster has none;"
                    + " sector: this node has none, the cluster has \"512\""));
    assertThat(two.notifications()).hasSize(1).first().asString().startsWith("join failed: ");
  }

  @Test
  void anotherVersionIsRefusedWithBothNamed() {
    member(1).joinNow();
    MemberSettings of = MemberSettings.of(2);
    SimulatedMember two =
        member(
                new MemberSettings(
                    2,
                    of.maxNodes(),
                    9,
                    of.parameters(),
                    of.heartbeat(),
                    of.ioMargin(),
                    of.stageLimit(),
                    of.arbitrationTimeout(),
                    of.equaliser(),
                    of.fenceRetry()))
            .join();
    simulation.run(LONG);
    assertThat(two.joined().orElseThrow().text())
        .contains("mirrorctl.version: this node has \"9\", the cluster has \"1\"");
  }

  @Test
  void theFirstNodesHeartbeatIsInheritedAndDeterminesTheSessionTimeout() {
    member(MemberSettings.of(1).with(new Heartbeat(200, 5, 4))).joinNow();
    SimulatedMember two = member(2).joinNow();
    assertThat(two.requested()).containsExactly(Duration.ofSeconds(9), Duration.ofSeconds(4));
    assertThat(info(two).heartbeat()).isEqualTo(new Heartbeat(200, 5, 4));
    assertThat(two.membership().lease().length()).isEqualTo(Duration.ofMillis(2_666));
  }

  @Test
  void anEmptyClusterAdoptsTheSettingsOfTheFirstNode() {
    SimulatedMember one = member(MemberSettings.of(1).with(Map.of("array", "a"))).joinNow();
    one.awaitResult(one.membership().leave());
    MemberSettings others =
        MemberSettings.of(2).with(Map.of("array", "b")).with(new Heartbeat(100, 5, 10));
    SimulatedMember two = member(others).joinNow();
    assertThat(info(two).heartbeat()).isEqualTo(others.heartbeat());
    assertThat(two.id()).isEqualTo(new Incarnation(2, 2));
  }

  @Test
  void theNumberOfALiveNodeIsRefused() {
    member(1).joinNow();
    SimulatedMember twin = member(1).join();
    assertThat(simulation.runUntil(() -> twin.joined().isPresent(), Duration.ofSeconds(5)))
        .isTrue();
    assertThat(twin.joined().orElseThrow())
        .isEqualTo(
            new JoinResult.Fault(
                "node 1 cannot join: node 1 (incarnation 1) is up: two nodes cannot have"
                    + " the same number; stop one of them, or give it another name"));
  }

  @Test
  void aRestartedNodeWaitsForTheLeaseOfItsDeadIncarnation() {
    SimulatedMember other = member(2).joinNow();
    SimulatedMember first = member(1).joinNow();
    simulation.run(Duration.ofSeconds(20));
    first.node().kill();
    Duration killed = simulation.time();
    SimulatedMember again = member(1).joinNow();
    assertThat(simulation.time().minus(killed)).isGreaterThan(Duration.ofMillis(5_500));
    assertThat(again.id()).isEqualTo(new Incarnation(1, 3));
    assertThat(other.notifications())
        .endsWith("up 1")
        .containsSubsequence("died 1", "down [1]", "up 1");
  }

  @Test
  void aNodeRejoinsEvenIfItsLastIncarnationHaltedWithHungIo() {
    SimulatedMember first = member(1).joinNow();
    first.hangAt("halted");
    first.membership().halt("test");
    first.membership().close();
    SimulatedMember again = member(1).joinNow();
    assertThat(numbers(info(again))).containsExactly(1);
    assertThat(again.id()).isEqualTo(new Incarnation(1, 2));
  }

  @Test
  void theSessionOfAClosedNodeEndsWhileItStillHasItsLoop() {
    MemberSettings slowDisks = MemberSettings.of(1).withIoMargin(Duration.ofSeconds(10));
    SimulatedMember one = member(slowDisks).joinNow();
    one.hangAt("halted");
    one.membership().halt("test");
    one.membership().close();
    simulation.run(slowDisks.lastTasks());
    assertThat(servers.isAlive(one.store().sessionId())).isFalse();
  }

  @Test
  void aNodeThatRejoinsAloneRemovesItsDeadIncarnation() {
    member(1).joinNow().node().kill();
    Duration killed = simulation.time();
    SimulatedMember again = member(1).joinNow();
    assertThat(simulation.time().minus(killed)).isGreaterThan(Duration.ofSeconds(7));
    assertThat(numbers(info(again))).containsExactly(1);
    assertThat(again.id()).isEqualTo(new Incarnation(1, 2));
  }

  @Test
  void aTimedOutJoinReportsWhatItWaitedForAndLeavesNoState() {
    member(1).joinNow().node().kill();
    SimulatedMember again = member(1).join(Duration.ofSeconds(3));
    simulation.runUntil(() -> again.joined().isPresent(), LONG);
    assertThat(again.joined().orElseThrow().status()).isEqualTo(MembershipResultCode.TIMEOUT);
    assertThat(again.joined().orElseThrow().text())
        .startsWith("node 1 has not joined in 3000 ms; it waited for: node 1 (incarnation 1)");
    simulation.run(Duration.ofSeconds(30));
    assertThat(servers.peekChildren(MembershipZnodes.NODES)).isEmpty();
  }

  @Test
  void aJoinIsWithdrawnIfItsRegroupTimesOut() {
    SimulatedMember one = member(1).joinNow();
    one.hangAt("settle");
    SimulatedMember two = member(2).join(Duration.ofSeconds(3));
    simulation.runUntil(() -> two.joined().isPresent(), LONG);
    assertThat(two.joined().orElseThrow().status()).isEqualTo(MembershipResultCode.TIMEOUT);
    assertThat(two.joined().orElseThrow().text())
        .contains("SETTLE of epoch 2; not completed by [node 1 (incarnation 1)]");
    simulation.run(Duration.ofSeconds(1));
    assertThat(numbers(info(one))).containsExactly(1);
    assertThat(two.mayWrite()).isFalse();
  }

  @Test
  void aJoinBlockedByADeadNodeNamesThatNode() {
    neverFencing(1).joinNow();
    neverFencing(3).joinNow().node().kill();
    SimulatedMember two = neverFencing(2).join(Duration.ofSeconds(40));
    simulation.runUntil(() -> two.joined().isPresent(), LONG);
    assertThat(two.joined().orElseThrow().text())
        .endsWith("it waited for: [node 3 (incarnation 2)] to be declared dead");
  }

  @Test
  void aJoinFailsIfItsLastAttemptIsRejectedAfterTheDeadline() {
    SimulatedMember one = neverFencing(1).joinNow();
    SimulatedMember dead = neverFencing(3).joinNow();
    var slow = new CompletableFuture<Void>();
    var two =
        new SimulatedMember(
            simulation,
            servers,
            MemberSettings.of(2),
            ports ->
                new MemberPorts(
                    ports.loop(),
                    ports.env(),
                    timeout ->
                        ports.connector().connect(timeout).thenApply(s -> delayJoinUntil(slow, s)),
                    ports.listener(),
                    ports.arbiter(),
                    NEVER));
    two.join(Duration.ofSeconds(3));
    simulation.run(Duration.ofSeconds(1));
    one.awaitResult(one.membership().forceRegroup("test"));
    dead.node().kill();
    simulation.run(Duration.ofSeconds(20));
    slow.complete(null);
    simulation.run(LONG);
    assertThat(two.joined().orElseThrow().text())
        .startsWith("node 2 has not joined in 3000 ms; it waited for: node 3 (incarnation 2)");
  }

  /**
   * Returns a store that delays the commits by which nodes enter the view until {@code slow}
   * completes.
   */
  private static Store delayJoinUntil(CompletableFuture<Void> slow, Store store) {
    return new ForwardingStore(store) {
      @Override
      public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
        boolean enters =
            ops.stream().anyMatch(op -> op.path().startsWith(MembershipZnodes.NODES + "/"));
        return enters ? slow.thenCompose(_ -> store.commit(ops)) : store.commit(ops);
      }
    };
  }

  @Test
  void aJoinRetriesUntilASessionIsAvailable() {
    for (Kind kind : Kind.values()) {
      if (!kind.isPermanent()) {
        servers.refuse(Optional.of(kind));
        SimulatedMember one = member(1).join();
        simulation.run(Duration.ofSeconds(50));
        assertThat(one.joined()).as(kind.name()).isEmpty();
        assertThat(one.awaitResult(one.membership().diagnostics()).text()).contains(kind.name());
        servers.refuse(Optional.empty());
        simulation.run(Duration.ofSeconds(5));
        assertThat(one.joined().orElseThrow()).isInstanceOf(JoinResult.Joined.class);
        one.awaitResult(one.membership().leave());
      }
    }
  }

  @Test
  void aJoinThatReachesNoServerInTimeReportsATransientErrorWithTheReason() {
    servers.stop();
    SimulatedMember one = member(1).join();
    simulation.run(Duration.ofSeconds(59));
    assertThat(one.joined()).isEmpty();
    simulation.run(Duration.ofSeconds(2));
    assertThat(one.joined().orElseThrow())
        .isEqualTo(
            new JoinResult.Transient(
                "node 1 has not joined in 60000 ms; it waited for: a session with the ZooKeeper servers:"
                    + " n1 is refused: NO_QUORUM"));
    int tries = one.requested().size();
    servers.start();
    simulation.run(LONG);
    assertThat(one.requested()).hasSize(tries);
  }

  @Test
  void aJoinWithAPermanentErrorFailsImmediately() {
    for (Kind kind : Kind.values()) {
      if (kind.isPermanent()) {
        servers.refuse(Optional.of(kind));
        SimulatedMember one = member(1).join();
        simulation.run(Duration.ofMillis(100));
        assertThat(one.joined().orElseThrow())
            .isEqualTo(new JoinResult.Fault("node 1 cannot join: n1 is refused: " + kind.name()));
        assertThat(one.requested()).hasSize(1);
      }
    }
  }
}
