package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.member.Arbiter;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.member.PastIncarnationIoTracker;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Simulates blackouts of three hosts after which only one disk returns. */
@ExtendWith(SuppressLogging.class)
class DegradedStartTest {
  private final Simulation simulation = new Simulation(6);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.find("nodes").orElseThrow(),
          simulation,
          SimulationEventTrace.hashOnly(simulation));
  private SimulatedHost first;
  private SimulatedHost second;
  private SimulatedHost third;
  private SimulatedSharedDisk disk;
  private UUID array;

  @BeforeEach
  void start() throws IOException {
    world.start();
    assertThat(world.hosts()).hasSize(3);
    first = world.hosts().get(0);
    second = world.hosts().get(1);
    third = world.hosts().get(2);
    disk = world.disks().getFirst();
    await(() ->
        world.hosts().stream().allMatch(host -> host.array().isPresent() && host.hasServed()));
    array = first.array().orElseThrow().array().status().uuid();
  }

  @Test
  void aMajorityStartsFromACurrentDisk() {
    blackout();
    boot(first, second);
    assertThat(outcome()).isEqualTo("started");
    first.resetServed();
    await(first::hasServed);
  }

  @Test
  void aFailedDiskIsRefused() {
    failDisk();
    blackout();
    boot(first, second);
    assertThat(outcome()).contains("is stale");
  }

  @Test
  void aMinorityCannotRuleOutARestoredBackup() {
    assertRefusedAloneAfterRestore();
  }

  private void assertRefusedAloneAfterRestore() {
    var backup = new SimulatedZooKeeperBackup(world.zooKeeper());
    first.crash();
    failDisk();
    blackout();
    backup.restore();
    boot(first);
    assertThat(outcome()).contains("only 1 of 3");
  }

  @Test
  void votesInABackupDoNotCount() {
    world.hosts().forEach(host -> run(host, () -> host.safetyCheck(array).vote()));
    assertRefusedAloneAfterRestore();
  }

  @Test
  void oneNodeWithALaterStateOverrulesTheMajority() {
    var backup = new SimulatedZooKeeperBackup(world.zooKeeper());
    first.crash();
    second.crash();
    failDisk();
    blackout();
    backup.restore();
    boot(first, second, third);
    assertThat(outcome()).contains("restored from a backup");
  }

  @Test
  void anArrayThatAnOperatorStoppedIsRefused() {
    run(third, () -> third.safetyCheck(array).recordOperatorStop());
    blackout();
    boot(first, second);
    assertThat(outcome()).contains("stopped by an operator");
  }

  @Test
  void aJoinByAnEarlierReleaseVoidsTheProof() {
    blackout();
    SimulatedNode old = simulation.node("old");
    Env env = old.threadedEnv();
    Loop loop = env.loops().start("old", (_, e) -> simulation.fail(new AssertionError(e)));
    // Like an earlier release, a bare membership does not register in the ledger.
    CompletableFuture<JoinResult> joined =
        Membership.of(
                MemberSettings.of(3).with(SimulatedHost.SETTINGS.heartbeat()),
                new MemberPorts(
                    loop,
                    env,
                    timeout -> world.zooKeeper().connectAsync(old, loop, timeout),
                    new MembershipListener() {},
                    Arbiter.zooKeeperMajority(),
                    FenceAgent.none(),
                    new PastIncarnationIoTracker()))
            .join(Duration.ofMinutes(1));
    await(joined::isDone);
    assertThat(joined.join()).isInstanceOf(JoinResult.Joined.class);
    old.kill();
    boot(first, second);
    assertThat(outcome()).contains("a node of an earlier release");
  }

  private void failDisk() {
    simulation.run(Duration.ofSeconds(4));
    run(third, () -> third.array().orElseThrow().array().members().fail(disk.name()));
    third.resetServed();
    await(third::hasServed);
  }

  private void blackout() {
    world.hosts().forEach(SimulatedHost::crash);
    simulation.run(Duration.ofSeconds(10));
  }

  private void boot(SimulatedHost... hosts) {
    for (SimulatedHost host : hosts) {
      host.setArrayWanted(false);
      host.requireSafetyCheck();
      host.restartWithOnly(disk);
      await(() -> host.incarnation().isPresent());
      run(host, () -> host.safetyCheck(array).vote());
    }
  }

  private String outcome() {
    first.setArrayWanted(true);
    await(() -> first.array().isPresent() || first.refusal().isPresent());
    return first.refusal().orElse("started");
  }

  private void run(SimulatedHost host, ClusterPort.Work work) {
    CompletableFuture<Boolean> done =
        host.incarnation()
            .orElseThrow()
            .submit(() -> {
              work.run();
              return true;
            });
    await(done::isDone);
    assertThat(done).isCompleted();
  }

  private void await(BooleanSupplier condition) {
    assertThat(simulation.runUntil(condition, Duration.ofMinutes(2))).isTrue();
  }
}
