package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.LocalInSyncRecordStore;
import io.mirrorctl.cluster.WitnessVoter;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Simulates degraded starts that depend on voters which did not run the array at its last change.
 */
@ExtendWith(SuppressLogging.class)
class DegradedStartVotesTest {
  private final Simulation simulation = new Simulation(6);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.find("nodes").orElseThrow(),
          simulation,
          SimulationEventTrace.hashOnly(simulation));
  private final LocalInSyncRecordStore witnessCopies = new SimulatedInSyncRecordStore();
  private SimulatedHost first;
  private SimulatedHost second;
  private SimulatedHost third;

  /** The only disk that returns after the blackout. */
  private SimulatedSharedDisk disk;

  private SimulatedSharedDisk otherDisk;
  private UUID array;

  @BeforeEach
  void create() throws IOException {
    world.start();
    assertThat(world.hosts()).hasSize(3);
    first = world.hosts().get(0);
    second = world.hosts().get(1);
    third = world.hosts().get(2);
    disk = world.disks().getFirst();
    otherDisk = world.disks().getLast();
  }

  @Test
  void aNodeThatMissedTheLastChangeCompletesTheMajority() {
    serve(first, second, third);
    second.crash();
    failAndRebuild(first, otherDisk);
    blackout();
    assertThat(outcome(first, second)).isEqualTo("started");
  }

  @Test
  void anArrayThatOneNodeUsesStarts() {
    second.setArrayWanted(false);
    third.setArrayWanted(false);
    serve(first);
    blackout();
    assertThat(outcome(first, second)).isEqualTo("started");
  }

  @Test
  void aNodeThatDidNotRunTheArrayExposesARestoredBackup() {
    second.setArrayWanted(false);
    serve(first, third);
    var backup = new SimulatedZooKeeperBackup(world.zooKeeper());
    first.crash();
    fail(third, disk);
    blackout();
    backup.restore();
    assertThat(outcome(first, second)).contains("restored from a backup");
  }

  @Test
  void aNodeWithoutACopyDoesNotCount() {
    second.crash();
    serve(first, third);
    var backup = new SimulatedZooKeeperBackup(world.zooKeeper());
    first.crash();
    fail(third, disk);
    blackout();
    backup.restore();
    assertThat(outcome(first, second)).contains("only 1 of 3");
  }

  @Test
  void olderVotesAloneProveNothing() {
    serve(first, second, third);
    first.crash();
    second.crash();
    failAndRebuild(third, otherDisk);
    var backup = new SimulatedZooKeeperBackup(world.zooKeeper());
    fail(third, disk);
    blackout();
    backup.restore();
    assertThat(outcome(first, second)).contains("no running node can confirm");
  }

  @Test
  void aWitnessBreaksATie() {
    SimulatedNode witness = serveOnTwoNodesWithAWitness();
    witness.kill();
    blackout();
    var _ = startWitness();
    assertThat(outcome(first)).isEqualTo("started");
  }

  @Test
  void aWitnessExposesARestoredBackup() {
    restoreAfterAChangeThatTheFirstNodeMissed();
    var _ = startWitness();
    assertThat(outcome(first)).contains("restored from a backup");
  }

  @Test
  void theVoteOfAWitnessInABackupDoesNotCount() {
    restoreAfterAChangeThatTheFirstNodeMissed();
    assertThat(outcome(first)).contains("only 1 of 2");
  }

  private void restoreAfterAChangeThatTheFirstNodeMissed() {
    SimulatedNode witness = serveOnTwoNodesWithAWitness();
    var backup = new SimulatedZooKeeperBackup(world.zooKeeper());
    first.crash();
    fail(second, disk);
    witness.kill();
    blackout();
    backup.restore();
  }

  /** The record appears, which makes everybody vote, and is erased at each moment of the voting. */
  @Test
  void noVoteOutlastsTheRecordOfADeletedVolume() {
    var _ = serveOnTwoNodesWithAWitness();
    Store store = connect(simulation.node("eraser"));
    Bytes record = world.zooKeeper().peek("/in-sync/" + array).orElseThrow().data();
    int mostVotes = 0;
    for (int round = 0; round < 200; round++) {
      var volume = new UUID(1, round);
      String path = "/in-sync/" + volume;
      commit(store, new StoreOp.Create(path, record, StoreOp.Lifetime.PERSISTENT));
      simulation.run(Duration.ofNanos(round * 50_000L));
      mostVotes = Math.max(mostVotes, votesOn(volume).size());
      remove(store, path);
      while (!votesOn(volume).isEmpty()) {
        remove(store, votesOn(volume).getFirst());
      }
      run(first, () -> first.safetyCheck(volume).vote());
      simulation.run(Duration.ofMillis(20));
      assertThat(votesOn(volume)).as("leftover votes").isEmpty();
    }
    assertThat(mostVotes).isEqualTo(3);
  }

  private List<String> votesOn(UUID volume) {
    return Stream.of("/in-sync-votes", "/in-sync-witnesses")
        .flatMap(parent ->
            world.zooKeeper().peekChildren(parent).stream().map(name -> parent + "/" + name))
        .filter(path -> path.contains(volume.toString()))
        .toList();
  }

  private void remove(Store store, String path) {
    commit(store, new StoreOp.Delete(path, world.zooKeeper().peek(path).orElseThrow().version()));
  }

  private void commit(Store store, StoreOp op) {
    await(store.commit(List.of(op))::isDone);
  }

  private SimulatedNode serveOnTwoNodesWithAWitness() {
    third.crash();
    SimulatedNode witness = startWitness();
    serve(first, second);
    return witness;
  }

  private SimulatedNode startWitness() {
    SimulatedNode process = simulation.node("witness" + simulation.nanos());
    WitnessVoter.start(connect(process), "witness", witnessCopies, process.threadedEnv().io());
    return process;
  }

  private Store connect(SimulatedNode process) {
    Env env = process.threadedEnv();
    Loop loop = env.loops().start("client", (_, e) -> simulation.fail(new AssertionError(e)));
    var session =
        world
            .zooKeeper()
            .connectAsync(process, loop, SimulatedHost.SETTINGS.heartbeat().sessionTimeout())
            .toCompletableFuture();
    await(session::isDone);
    return session.join();
  }

  private void serve(SimulatedHost... hosts) {
    await(() -> Stream.of(hosts).allMatch(host -> host.array().isPresent() && host.hasServed()));
    array = hosts[0].array().orElseThrow().array().status().uuid();
  }

  private void fail(SimulatedHost host, SimulatedSharedDisk member) {
    run(host, () -> host.array().orElseThrow().array().members().fail(member.name()));
    host.resetServed();
    await(host::hasServed);
    simulation.run(Duration.ofMillis(300));
  }

  private void failAndRebuild(SimulatedHost host, SimulatedSharedDisk member) {
    fail(host, member);
    run(host, () -> host.array().orElseThrow().array().members().reAdd(member.name()));
    await(() -> world.bitmapChecker().isInSync(member));
    simulation.run(Duration.ofMillis(300));
  }

  private void blackout() {
    world.hosts().forEach(SimulatedHost::crash);
    simulation.run(Duration.ofSeconds(10));
  }

  /** Boots the hosts, and returns the result of the first node's automatic start. */
  private String outcome(SimulatedHost... hosts) {
    for (SimulatedHost host : hosts) {
      host.setArrayWanted(false);
      host.requireSafetyCheck();
      host.restartWithOnly(disk);
      await(() -> host.incarnation().isPresent());
    }
    run(first, () -> first.safetyCheck(array).vote());
    simulation.run(Duration.ofSeconds(2));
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
