package io.mirrorctl.node.daemon.sharing;

import static io.mirrorctl.node.daemon.sharing.SharingSimulation.IO_TIMEOUT;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import io.mirrorctl.nbd.server.SimulatedSession;
import io.mirrorctl.node.simulation.SimulatedNodeProcess;
import io.mirrorctl.node.simulation.SimulatesNodes;
import io.mirrorctl.tiers.Shard;
import java.time.Duration;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.LongStream;
import org.assertj.core.util.introspection.FieldSupport;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Runs scenarios and random faults in a {@link SharingSimulation}, which checks safety throughout.
 * {@code -Dsharing.seed=NUMBER} replays one run, and {@code -Dsharing.runs} sets the number of runs
 * of each scenario.
 */
@Tag("slow")
@SimulatesNodes
class SharingSimulationTest {
  private static final int RUNS = Integer.getInteger("sharing.runs", Seeds.count(12));

  private static void run(int runs, Consumer<SharingSimulation> scenario) {
    run(LongStream.range(0, runs), scenario);
  }

  private static void run(LongStream runs, Consumer<SharingSimulation> scenario) {
    Long one = Long.getLong("sharing.seed");
    (one == null ? runs.map(run -> Seeds.first() + run) : LongStream.of(one))
        .forEach(seed -> {
          var world = SharingSimulation.start(seed);
          try {
            scenario.accept(world);
          } catch (AssertionError e) {
            throw new AssertionError(world.simulation + ": " + e.getMessage(), e);
          }
        });
  }

  private static void run(Consumer<SharingSimulation> scenario) {
    run(RUNS, scenario);
  }

  private static SimulatedClient sharer(SharingSimulation world, String host, int node) {
    return world.awaitWrite(world.share(host, node, IO_TIMEOUT));
  }

  /** Keeps a client on the node that it was given. */
  private static SimulatedClient pinned(SimulatedClient client) {
    client.roams = false;
    return client;
  }

  @Test
  void aWriteIsResentOnlyAfterItsFirstCopyHasEnded() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      world.delays.getFirst().disk = ofSeconds(20);
      world.run(ofSeconds(1));
      world.delays.getFirst().disk = Duration.ZERO;
      world.run(ofSeconds(25));
      world.awaitWrite(one);
    });
  }

  @Test
  void aSharerSurvivesAFrozenNodeThatHoldsItsWrite() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      SimulatedClient two = sharer(world, "h2", 1);
      world.delays.getFirst().node = ofSeconds(2);
      world.run(ofSeconds(1));
      world.pause(world.node(0).process(), ofSeconds(30));
      world.awaitWrite(one, ofSeconds(25));
      world.run(ofSeconds(30));
      world.awaitWrite(two);
    });
  }

  @Test
  void aRevocationWaitsForTheWritesOfItsHost() {
    for (int revoker : List.of(1, 0)) {
      run(world -> {
        SimulatedClient one = sharer(world, "h1", 0);
        world.delays.getFirst().disk = ofSeconds(15);
        world.run(ofSeconds(1));
        var revocation = world.revoke("h1", revoker);
        world.await("the revocation completes", revocation::isDone);
        assertThat(revocation).isCompletedWithValue(Revocation.COMPLETE);
        world.run(ofSeconds(20));
        assertThat(one.isRefused).isTrue();
      });
    }
  }

  @Test
  void aRevokedHostIsEvictedAndCanAttachAfresh() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      SimulatedClient two = sharer(world, "h2", 1);
      world.await("the revocation completes", ofSeconds(2), world.revoke("h1", 2)::isDone);
      world.await("h1 is refused", () -> one.isRefused);
      var _ = sharer(world, "h1", 0);
      world.awaitWrite(two);
    });
  }

  @Test
  void aWriteThatWaitsInANodeIsDroppedOnceItsHostHasBeenSilentForTheTimeout() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      long before = one.landed;
      world.delays.getFirst().node = IO_TIMEOUT.plusSeconds(2);
      world.run(ofSeconds(1));
      one.process.pause();
      world.run(ofSeconds(70));
      assertThat(one.landed).as("the late write").isEqualTo(before);
    });
  }

  @Test
  void aHostThatWasPausedWithItsNodeIsRefusedWhenItResumes() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      long before = one.landed;
      Duration time = IO_TIMEOUT.multipliedBy(5).dividedBy(4);
      world.pause(one.process, time);
      world.pause(world.node(0).process(), time);
      world.run(time.plusSeconds(30));
      assertThat(one.landed).as("the late write").isEqualTo(before);
      assertThat(one.isRefused).isTrue();
    });
  }

  @Test
  void aSharerOutlastsAPauseThatIsShorterThanItsTimeout() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      world.run(ofSeconds(70).plus(world.below(ofSeconds(5))));
      one.disconnectFor(IO_TIMEOUT.minusSeconds(2));
      world.awaitWrite(one, ofMinutes(2));
    });
  }

  @Test
  void aConnectedSharerKeepsAnExclusiveClientOutOnEveryNode() {
    for (int node : List.of(1, 0)) {
      run(world -> {
        SimulatedClient one = sharer(world, "h1", 0);
        SimulatedClient exclusive = pinned(world.attachExclusively("h2", node));
        world.run(ofSeconds(80));
        world.awaitWrite(one).end(true);
        world.awaitWrite(exclusive, ofSeconds(10));
      });
    }
  }

  @Test
  void aConnectedExclusiveClientKeepsASharerOutOnEveryNode() {
    for (int node : List.of(1, 0)) {
      run(world -> {
        SimulatedClient exclusive = world.awaitWrite(world.attachExclusively("h2", 0));
        SimulatedClient one = pinned(world.share("h1", node, IO_TIMEOUT));
        world.run(ofSeconds(80));
        world.awaitWrite(exclusive).end(true);
        world.awaitWrite(one, ofSeconds(10));
      });
    }
  }

  /** Runs a scenario with both kinds of attachment, on the first node and on another one. */
  private static void runWithAttachments(
      BiConsumer<SharingSimulation, Supplier<SimulatedClient>> scenario) {
    for (int node : List.of(1, 0)) {
      run(
          Math.ceilDiv(RUNS, 4),
          world -> scenario.accept(world, () -> pinned(world.attachExclusively("h1", node))));
      run(
          Math.ceilDiv(RUNS, 4),
          world -> scenario.accept(world, () -> pinned(world.share("h1", node, IO_TIMEOUT))));
    }
  }

  @Test
  void anUnattachedClientKeepsAttachmentsOutFromItsFirstWriteUntilItDisconnects() {
    runWithAttachments((world, attach) -> {
      SimulatedSession writer = world.connectUnattached(0);
      assertThat(world.awaitUnattachedWrite(writer)).isTrue();
      SimulatedClient host = attach.get();
      world.run(ofSeconds(20));
      assertThat(world.awaitUnattachedWrite(writer)).isTrue();
      world.disconnect(writer);
      world.awaitWrite(host, ofSeconds(10));
    });
  }

  @Test
  void anUnattachedClientCannotWriteWhileAnAttachmentReconnects() {
    runWithAttachments((world, attach) -> {
      SimulatedSession earlier = world.connectUnattached(0);
      SimulatedClient host = world.awaitWrite(attach.get(), ofSeconds(5));
      host.disconnectFor(ofSeconds(10));
      world.run(ofSeconds(2));
      assertThat(world.awaitUnattachedWrite(earlier)).isFalse();
      assertThat(world.connectUnattached(2).mayWrite()).isFalse();
      world.awaitWrite(host, ofSeconds(12)).end(true);
      world.run(ofSeconds(2));
      assertThat(world.awaitUnattachedWrite(world.connectUnattached(2))).isTrue();
    });
  }

  @Test
  void anAttachmentWaitsForTheFailedWriteOfAnUnattachedClient() {
    runWithAttachments((world, attach) -> {
      SimulatedSession writer = world.connectUnattached(0);
      world.cluster.pools().getLast().setReachable(false);
      world.run(ofSeconds(5));
      assertThat(world.awaitUnattachedWrite(writer)).isTrue();
      world.cluster.pools().getFirst().hang();
      var _ = world.writeUnattached(writer);
      world.run(ofSeconds(1));
      world.disconnect(writer);
      world.run(world.cluster.timing().request());
      SimulatedClient host = attach.get();
      world.run(ofSeconds(5));
      world.cluster.pools().getFirst().heal();
      world.awaitWrite(host);
    });
  }

  @Test
  void anAttachmentOrAnUnattachedWriterWinsARace() {
    for (int millis = 0; millis < 60; millis += 5) {
      Duration lead = Duration.ofMillis(millis);
      run(
          Math.ceilDiv(RUNS, 4),
          world -> {
            SimulatedSession writer = world.connectUnattached(0);
            SimulatedClient host = pinned(world.share("h1", 1, IO_TIMEOUT));
            world.run(lead);
            boolean hasWritten = world.awaitUnattachedWrite(writer);
            world.run(ofSeconds(8));
            assertThat(host.wasAdmitted).as("the attachment is admitted").isNotEqualTo(hasWritten);
          });
    }
  }

  @Test
  void onlyOneModeWinsARace() {
    run(
        4 * RUNS,
        world -> {
          SimulatedClient exclusive = world.attachExclusively("h0", world.random.nextInt(3));
          List<SimulatedClient> sharers =
              List.of(world.share("h1", 0, IO_TIMEOUT), world.share("h2", 1, IO_TIMEOUT));
          world.run(ofSeconds(15));
          assertThat(sharers).allMatch(sharer -> sharer.wasAdmitted != exclusive.wasAdmitted);
        });
  }

  @Test
  void aDisconnectedExclusiveClientHasItsGracePeriodAndIsRefusedAfterSharing() {
    run(world -> {
      SimulatedClient exclusive = world.awaitWrite(world.attachExclusively("h2", 0));
      SimulatedClient one = pinned(world.share("h1", 1, IO_TIMEOUT));
      exclusive.disconnectFor(ofSeconds(40));
      world.awaitWrite(exclusive).disconnectFor(ofSeconds(80));
      world.awaitWrite(one, ofSeconds(70)).end(true);
      world.await("h2 is refused", () -> exclusive.isRefused);
    });
  }

  @Test
  void everyReconnectionOfASharerRestartsTheGracePeriod() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      var _ = pinned(world.attachExclusively("h2", 1));
      for (int i = 0; i < 3; i++) {
        one.disconnectFor(ofSeconds(40));
        world.awaitWrite(one);
      }
    });
  }

  @Test
  void aSharerIsRefusedAfterAnExclusiveClientEvenIfSharingHasBegunAgain() {
    run(world -> {
      SimulatedClient one = world.awaitWrite(world.share("h1", 0, ofHours(1)));
      one.disconnectFor(ofSeconds(80));
      world.awaitWrite(pinned(world.attachExclusively("h2", 1)), ofSeconds(70)).end(true);
      var _ = sharer(world, "h3", 2);
      world.await("h1 is refused", () -> one.isRefused);
    });
  }

  @Test
  void onlyTheLastSharerReleasesTheArray() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      SimulatedClient two = sharer(world, "h2", 1);
      one.disconnectFor(ofSeconds(20));
      two.end(true);
      world.awaitWrite(one);
    });
  }

  @Test
  void aWaitingExclusiveClientDoesNotDelaySharers() {
    run(world -> {
      var _ = sharer(world, "h1", 0);
      SimulatedClient two = pinned(sharer(world, "h2", 1));
      queueLikeAnEarlierRelease(world);
      var _ = pinned(world.attachExclusively("h3", 2));
      for (int node : List.of(2, 1, 0, 2)) {
        world.run(ofSeconds(5).plus(world.below(ofSeconds(5))));
        two.nextNode = node;
        two.disconnectFor(Duration.ZERO);
        world.awaitWrite(two, ofSeconds(2));
      }
    });
  }

  /** Adds a node that requests the attach lock, and waits for it forever. */
  private static void queueLikeAnEarlierRelease(SharingSimulation world) {
    world.cluster.addHost();
    world.cluster.awaitInSync(world.volume);
    var _ =
        world.cluster.submit(
            world.node(SharingSimulation.NODES),
            node -> {
              // A node has only one handle for each lock.
              Lock lock =
                  FieldSupport.extraction()
                      .fieldValue(
                          "group.attached.lock",
                          Lock.class,
                          SimulatedSession.sharingOf(node, world.volume).orElseThrow());
              return lock.convert(LockMode.NL).thenCompose(_ -> lock.convert(LockMode.EX)).join();
            });
  }

  /** Stalls the server of the only copy, which then holds a write of the client. */
  private static void stallTheLastCopy(SharingSimulation world, SimulatedClient client) {
    world.cluster.pools().getLast().setReachable(false);
    world.run(ofSeconds(5));
    world.awaitWrite(client);
    world.cluster.pools().getFirst().hang();
    world.run(ofSeconds(1));
  }

  @Test
  void aRevocationWaitsForAFailedWriteThatItsServerStillHolds() {
    run(world -> {
      SimulatedClient one = sharer(world, "h1", 0);
      stallTheLastCopy(world, one);
      one.end(false);
      world.run(world.cluster.timing().request());
      var revocation = world.revoke("h1", 1);
      world.run(ofSeconds(5));
      world.cluster.pools().getFirst().heal();
      world.run(ofSeconds(5));
      assertThat(one.landed).as("the failed write").isGreaterThan(one.acknowledged);
      assertThat(revocation).isCompletedWithValue(Revocation.COMPLETE);
    });
  }

  @Test
  void theNextClientWaitsForAFailedWriteThatItsServerStillHolds() {
    run(world -> {
      SimulatedClient one = world.awaitWrite(world.attachExclusively("h1", 0));
      stallTheLastCopy(world, one);
      one.end(true);
      world.run(world.cluster.timing().request());
      SimulatedClient two = pinned(world.attachExclusively("h2", 1));
      world.run(ofSeconds(5));
      world.cluster.pools().getFirst().heal();
      world.awaitWrite(two);
      assertThat(one.landed).as("the failed write").isGreaterThan(one.acknowledged);
    });
  }

  @Test
  void aReservedVolumeThatRunsNowhereIsNotDeleted() {
    run(world -> {
      world.awaitWrite(world.attachExclusively("h1", 0)).end(false);
      world.run(ofSeconds(1));
      for (SimulatedNodeProcess process : world.cluster.nodes()) {
        var stopped =
            world.cluster.submit(
                process,
                node -> {
                  node.stopByOperator(world.volume);
                  return true;
                });
        world.await("the volume stops", stopped::isDone);
        assertThat(stopped).isCompletedWithValue(true);
      }
      world.cluster.assertDeletionIsRefused(world.volume);
    });
  }

  private static void survivesRandomEvents(SharingSimulation world) {
    for (int i = 0; i < 40; i++) {
      world.injectRandomEvent();
      world.run(world.below(ofSeconds(world.random.nextBoolean() ? 1 : 30)));
    }
    world.awaitService();
    world.detach();
    world.cluster.verifyAndDelete(world.volume);
  }

  @Test
  void randomEventsViolateNoRule() {
    run(2 * RUNS, SharingSimulationTest::survivesRandomEvents);
  }

  @Tag("nightly")
  @Test
  void manyRandomEventsViolateNoRule() {
    Shard.current()
        .runSeeds(
            0,
            500L * RUNS,
            seed -> run(LongStream.of(seed), SharingSimulationTest::survivesRandomEvents));
  }
}
