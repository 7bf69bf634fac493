package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Scripted runs of three nodes in which only the test sends requests. The simulation itself detects
 * a write beside a sole writer (I19). All times are virtual.
 */
@ExtendWith(SuppressLogging.class)
class SoleWriterSimulationTest {
  private static final int SECTORS = 8;
  private static final Duration LONG_ENOUGH = Duration.ofSeconds(60);

  private Simulation simulation;
  private SimulatedCluster world;
  private SimulatedHost first;
  private SimulatedHost second;
  private SimulatedHost third;

  /** The commits that concern the array's locks. */
  private final List<String> lockCommits = new ArrayList<>();

  private long dataReads;

  @BeforeEach
  void start() throws IOException {
    long seed = 0;
    do {
      simulation = new Simulation(++seed);
      world =
          new SimulatedCluster(
              SimulationProfile.find("sole-writer").orElseThrow(),
              simulation,
              SimulationEventTrace.withSink(simulation, this::countDataReads));
      world.start();
    } while (world.hosts().size() != 3 || world.disks().size() != 3);
    world.stopClients();
    first = world.hosts().get(0);
    second = world.hosts().get(1);
    third = world.hosts().get(2);
    world.hosts().forEach(host -> await("the array runs", () -> host.array().isPresent()));
    awaitChecksums();
    world
        .zooKeeper()
        .onCommit(commit -> {
          String ops = commit.ops().toString();
          if (ops.contains("md-")) {
            lockCommits.add(ops);
          }
        });
  }

  private void countDataReads(String event) {
    if (event.contains("read of 4096 bytes at " + SimulatedCluster.DATA_OFFSET + " ")) {
      dataReads++;
    }
  }

  private void await(String what, BooleanSupplier condition) {
    assertThat(simulation.runUntil(condition, LONG_ENOUGH)).as(what).isTrue();
  }

  private void awaitChecksums() {
    simulation.run(Duration.ofSeconds(2));
    await(
        "all checksums are stored",
        () ->
            world.hosts().stream()
                .flatMap(host -> host.array().stream())
                .allMatch(array -> array.array().checksums().work().isComplete()));
  }

  private static boolean isSoleWriter(SimulatedHost host) {
    return host.incarnation()
        .flatMap(SimulatedHost.Incarnation::array)
        .filter(ClusterArray::isSoleWriter)
        .isPresent();
  }

  private CompletableFuture<Void> startWrite(
      SimulatedHost host, int block, Function<ClusterArray, BlockDevice> device) {
    ClusterArray array = host.array().orElseThrow();
    ByteBuffer data = world.oracle().issue(block * SECTORS, SECTORS, false);
    return host.incarnation()
        .orElseThrow()
        .submit(() -> {
          device.apply(array).write(512L * SECTORS * block, data);
          world.oracle().acknowledge(block * SECTORS, SECTORS, false);
          return null;
        });
  }

  private void awaitSuccess(CompletableFuture<?> request) {
    await("the request ends", request::isDone);
    assertThat(request).isCompleted();
  }

  private void write(SimulatedHost host) {
    awaitSuccess(startWrite(host, 0, ClusterArray::device));
  }

  private CompletableFuture<Void> startRead(SimulatedHost host, ClusterArray array) {
    int[] minVersions = world.oracle().minReadVersions(0, SECTORS);
    return host.incarnation()
        .orElseThrow()
        .submit(() -> {
          world
              .oracle()
              .checkRead(0, SimulatedClient.read(array.device(), 0, SECTORS), minVersions);
          return null;
        });
  }

  private void read(SimulatedHost host) {
    awaitSuccess(startRead(host, host.array().orElseThrow()));
  }

  /** Writes through the host until it is the sole writer. */
  private void makeSoleWriter(SimulatedHost host) {
    for (int i = 0; i < 100 && !isSoleWriter(host); i++) {
      write(host);
      simulation.run(Duration.ofMillis(200));
    }
    assertThat(isSoleWriter(host)).as("%s is the sole writer", host).isTrue();
  }

  private void joinAndWrite(SimulatedHost host) {
    host.setArrayWanted(true);
    host.restart();
    await("the node joins", () -> host.array().isPresent());
    write(host);
  }

  private void stopArray(SimulatedHost host) {
    host.setArrayWanted(false);
    simulation.run(Duration.ofSeconds(3));
    assertThat(host.array()).isEmpty();
  }

  @Test
  void theFirstWriteIsNeverReadBackAndAPeriodNeedsNoUpkeep() {
    dataReads = 0;

    write(first);
    simulation.run(Duration.ofSeconds(40));

    assertThat(first.array().orElseThrow().array().checksums().hasMarks()).isFalse();
    assertThat(dataReads).isZero();
    lockCommits.clear();
    read(first);
    simulation.run(Duration.ofSeconds(40));
    assertThat(dataReads).isOne();
    assertThat(lockCommits).isEmpty();
    assertThat(isSoleWriter(first)).isTrue();
  }

  @Test
  void readsAndChecksOfOtherNodesDoNotDisplaceANodeWithClients() {
    first.reportClients(1, true);
    makeSoleWriter(first);
    awaitChecksums();

    read(second);
    ClusterArray checking = third.array().orElseThrow();
    awaitSuccess(
        third
            .incarnation()
            .orElseThrow()
            .submit(() ->
                Await.uninterruptibly(
                    checking.sync().scrub(new Scrubbing.Correction.Mend()), "checking")));

    assertThat(isSoleWriter(first)).isTrue();
  }

  @Test
  void theRoleFollowsAClientThatMovesAndOnlyReads() {
    makeSoleWriter(first);
    awaitChecksums();

    read(second);

    assertThat(List.of(isSoleWriter(first), isSoleWriter(second))).containsExactly(false, true);
  }

  @Test
  void aWriteEndsAnotherNodesPeriod() {
    makeSoleWriter(first);

    awaitSuccess(startWrite(second, 0, array -> array.array().device()));

    assertThat(isSoleWriter(first)).isFalse();
    read(first);
    makeSoleWriter(second);
    makeSoleWriter(first);
  }

  @Tag("slow")
  @Test
  void twoBusyWritersDoNotPassTheArrayBackAndForth() {
    makeSoleWriter(first);

    for (int i = 0; i < 200; i++) {
      write(second);
      write(first);
      assertThat(world.hosts()).noneMatch(SoleWriterSimulationTest::isSoleWriter);
      simulation.run(Duration.ofMillis(100));
    }

    makeSoleWriter(first);
  }

  @Test
  void aWriteBetweenTheYieldAndTheLockDefeatsTheClaim() {
    CompletableFuture<Void> claiming = startWrite(first, 1, ClusterArray::device);
    await(
        "both other nodes yield",
        () -> lockCommits.stream().filter(ops -> ops.contains("/writer")).count() >= 2);
    first.process().pause();
    simulation.run(Duration.ofMillis(30));

    // This device starts no claim of the second node.
    awaitSuccess(startWrite(second, 0, array -> array.array().device()));
    first.process().resume();
    awaitSuccess(claiming);

    write(second);
    assertThat(isSoleWriter(first)).isFalse();
  }

  @Test
  void aNodeJoinsAndWritesImmediately() {
    stopArray(third);
    makeSoleWriter(first);

    joinAndWrite(third);

    read(first);
    makeSoleWriter(first);
  }

  @Test
  void aNodeLeavesAndReturns() {
    makeSoleWriter(first);

    stopArray(third);
    joinAndWrite(third);

    makeSoleWriter(first);
  }

  @Test
  void aNodeDiesAndReturns() {
    makeSoleWriter(first);

    third.kill();
    simulation.run(Duration.ofSeconds(5));
    joinAndWrite(third);

    makeSoleWriter(first);
  }

  @Test
  void aNodeDiesDuringTheClaimAndReturns() {
    first.reportClients(1, true);
    third.kill();

    CompletableFuture<Void> claiming = startWrite(first, 1, ClusterArray::device);
    // A period that began now could outlast the takeover, which frees an unlocked slot.
    assertThat(simulation.runUntil(() -> isSoleWriter(first), Duration.ofSeconds(5)))
        .as("W4: a period has begun")
        .isFalse();
    awaitSuccess(claiming);
    joinAndWrite(third);

    makeSoleWriter(first);
  }

  @Test
  void aPausedSoleWriterIsReplacedAndReturnsNoOldData() {
    makeSoleWriter(first);
    CompletableFuture<Void> lateRead = startRead(first, first.array().orElseThrow());
    ClusterArray old = first.array().orElseThrow();
    first.process().pause();

    read(third);
    assertThat(isSoleWriter(first)).as("a read has not waited for the death").isTrue();
    write(second);
    CompletableFuture<Void> newRead = startRead(first, old);
    first.process().resume();

    await("the reads end", () -> lateRead.isDone() && newRead.isDone());
    assertThat(newRead).isCompletedExceptionally();
    makeSoleWriter(second);
  }

  @Test
  void aSoleWriterThatDiesWithNotesLeavesValidChecksums() {
    makeSoleWriter(first);
    write(first);

    first.kill();
    makeSoleWriter(second);

    awaitChecksums();
    read(third);
  }
}
