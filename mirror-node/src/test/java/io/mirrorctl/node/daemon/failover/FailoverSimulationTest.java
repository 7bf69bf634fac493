package io.mirrorctl.node.daemon.failover;

import static io.mirrorctl.node.daemon.failover.FailoverSimulation.ELECTION;
import static io.mirrorctl.node.daemon.failover.FailoverSimulation.LEASE;
import static io.mirrorctl.node.daemon.failover.FailoverSimulation.TAKEOVER;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.IncompleteFlag;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.failover.FailoverLease.Phase;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Cause;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverReply.Refusal;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.InactiveUnit;
import io.mirrorctl.node.simulation.SimulatedNodeProcess;
import io.mirrorctl.node.simulation.SimulatedPool;
import io.mirrorctl.node.simulation.SimulatesNodes;
import io.mirrorctl.tiers.Shard;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BiConsumer;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Runs scenarios and random faults in a {@link FailoverSimulation}, which checks safety throughout.
 * {@code -Dfailover.seed=NUMBER} replays one run, and {@code -Dfailover.runs} sets the number of
 * runs of each scenario.
 */
@Tag("slow")
@SimulatesNodes
class FailoverSimulationTest {
  private static final int RUNS = Integer.getInteger("failover.runs", Seeds.count(12));
  private static final int FEW_RUNS = Math.ceilDiv(RUNS, 4);

  /** A scenario, which receives the host that holds the array at its start. */
  private interface Scenario extends BiConsumer<FailoverSimulation, SimulatedCandidate> {}

  private static void run(int runs, Scenario scenario) {
    run(LongStream.range(0, runs), scenario);
  }

  private static void run(LongStream runs, Scenario scenario) {
    Long one = Long.getLong("failover.seed");
    (one == null ? runs.map(run -> Seeds.first() + run) : LongStream.of(one))
        .forEach(seed -> {
          var world = FailoverSimulation.start(seed);
          try {
            scenario.accept(world, world.holder());
          } catch (AssertionError e) {
            throw new AssertionError(world.simulation + ": " + e.getMessage(), e);
          }
        });
  }

  private static void run(Scenario scenario) {
    run(RUNS, scenario);
  }

  private static void assertUndisturbed(FailoverSimulation world, SimulatedCandidate holder) {
    world.run(ofSeconds(45));
    assertThat(world.record().term()).as("terms").isEqualTo(1);
    assertThat(holder.kills).as("lapses").isZero();
    assertThat(holder.starts).as("starts").isEqualTo(1);
    world.await("the holder serves", ofSeconds(30), holder::serves);
  }

  private static Cause lastCause(FailoverSimulation world) {
    return world.record().lastMove().orElseThrow().reason().cause();
  }

  private static void assertRefused(FailoverReply reply, Refusal code) {
    assertThat(reply)
        .as("refusal")
        .isInstanceOfSatisfying(
            FailoverReply.Refused.class, refused -> assertThat(refused.code()).isEqualTo(code));
  }

  private static void accept(FailoverSimulation world, FailoverRequest request) {
    SimulatedCandidate host =
        world.hosts.stream().filter(one -> one.kernel.isRunning()).findFirst().orElseThrow();
    assertThat(world.execute(host, request)).isInstanceOf(FailoverReply.Accepted.class);
  }

  private static FailoverRequest standingBy(
      FailoverSimulation world, SimulatedCandidate host, long sequence) {
    return new FailoverRequest.Heartbeat(
        new FailoverRequest.Enrollment(world.array, "vol", host.name, host.settings),
        host.lease.checkpoint().client(),
        host.lease.checkpoint().run(),
        sequence,
        FailoverRequest.Intent.STAND_BY,
        false,
        false,
        Optional.empty(),
        Optional.empty(),
        Optional.empty());
  }

  private static void randomFaults(FailoverSimulation world, SimulatedCandidate first) {
    for (int i = world.random.nextInt(2, 9); i > 0; i--) {
      world.injectRandomEvent();
      world.run(world.below(ofSeconds(world.random.nextBoolean() ? 3 : 30)));
    }
    world.awaitService();
    if (world.random.nextInt(8) == 0) {
      world.cluster.awaitInSync(world.volume);
      world.eraseZooKeeper();
      world.injectRandomEvent();
      world.awaitService();
    }
    world.detach();
    world.cluster.verifyAndDelete(world.volume);
  }

  @Test
  void invariantsHoldUnderRandomFaults() {
    run(5 * RUNS, FailoverSimulationTest::randomFaults);
  }

  @Tag("nightly")
  @Test
  void invariantsHoldInManyRuns() {
    Shard.current()
        .runSeeds(0, 3000, seed -> run(LongStream.of(seed), FailoverSimulationTest::randomFaults));
  }

  // ---- The holder fails

  @Test
  void standbysWaitForARollbackThatHasNotWrittenYet() {
    run(
        1,
        (world, holder) -> {
          holder.powerOff();
          world.cluster.liveNodes().forEach(node -> node.core().arrays().setBarred(Set.of("vol")));
          world.run(TAKEOVER.multipliedBy(2));
          assertThat(world.record().term()).as("terms").isEqualTo(1);

          world.cluster.liveNodes().forEach(node -> node.core().arrays().setBarred(Set.of()));
          var _ = world.awaitSuccessor(holder, ofSeconds(10));
        });
  }

  @Test
  void standbysWaitForAnIncompleteRollback() {
    run(
        1,
        (world, holder) -> {
          holder.powerOff();
          SimulatedNodeProcess node = world.cluster.nodeRunning("vol");
          IncompleteFlag flag = node.running("vol").orElseThrow().mirror().incomplete();
          accept(world, new FailoverRequest.Pause(world.array, true));
          var _ =
              world.cluster.submit(
                  node,
                  _ -> {
                    flag.set();
                    return true;
                  });
          world.await("the flag is set", ofSeconds(60), flag::isSet);
          world.run(ofSeconds(1));
          accept(world, new FailoverRequest.Pause(world.array, false));
          world.run(TAKEOVER.multipliedBy(2));
          assertThat(world.record().term()).as("terms").isEqualTo(1);
          assertThat(world.record().hosts()).allMatch(host -> host.failure().isEmpty());
          var _ =
              world.cluster.submit(
                  node,
                  _ -> {
                    flag.clear();
                    return true;
                  });
          var _ = world.awaitSuccessor(holder, ofSeconds(10));
        });
  }

  @Test
  void aDeadHolderIsReplacedInTimeAndDoesNotFailBack() {
    run((world, holder) -> {
      holder.powerOff();
      assertThat(world.awaitSuccessor(holder, TAKEOVER.plusSeconds(3))).isGreaterThan(LEASE);
      holder.boot();
      world.awaitCalm(ofSeconds(20));
      world.run(ofSeconds(25));
      assertThat(world.record().term()).as("terms").isEqualTo(2);
      assertThat(lastCause(world)).isEqualTo(Cause.SILENCE);
    });
  }

  @Test
  void aDeadHolderThatLedZooKeeperIsReplacedInTime() {
    run((world, holder) -> {
      holder.powerOff();
      world.stopZooKeeper(ELECTION);
      var _ = world.awaitSuccessor(holder, ofSeconds(25));
    });
  }

  @Test
  void onlyOneOfTwoRacingStandbysWins() {
    run((world, holder) -> {
      world.hosts.forEach(host -> host.supervisor.pause());
      world.run(TAKEOVER.plusSeconds(1));
      world
          .others(holder)
          .forEach(host -> {
            var _ = world.submit(host.node(), List.of(standingBy(world, host, Long.MAX_VALUE)));
          });
      world.run(ofSeconds(1));
      assertThat(world.holders).as("the first holder and the winners").hasSize(2);
    });
  }

  @Test
  void aHolderWithAFrozenSupervisorIsEvictedWhileItWrites() {
    run((world, holder) -> {
      world.diskDelay = ofSeconds(2);
      world.pause(holder.supervisor, ofSeconds(40));
      var _ = world.awaitSuccessor(holder, TAKEOVER.plusSeconds(10));
      world.awaitCalm(ofSeconds(40));
      assertThat(holder.aborts).isEqualTo(1);
    });
  }

  @Test
  void anEvictionWaitsQuietlyForASlowWrite() {
    run((world, holder) -> {
      holder.supervisor.pause();
      world.run(TAKEOVER.minusSeconds(4));
      world.diskDelay = ofSeconds(12);
      world.await("a host wins", ofSeconds(10), () -> world.record().term() == 2);
      world.diskDelay = Duration.ZERO;
      var commits = new AtomicInteger();
      world.cluster.zooKeeper().onCommit(_ -> commits.incrementAndGet());
      world.run(ofSeconds(2));
      assertThat(commits).as("commits during the eviction").hasValueLessThan(120);
      var _ = world.awaitSuccessor(holder, ofSeconds(15));
    });
  }

  @Test
  void aCutOffHolderStopsBeforeItsSuccessorStartsEvenAfterASlowReply() {
    run((world, holder) -> {
      // Only the holder's reply is slow, and it arrives after the holder's last request.
      world.replyDelay = Duration.ofMillis(5500);
      world.run(ofSeconds(3));
      world.replyDelay = Duration.ZERO;
      holder.setNetwork(false, true);
      var _ = world.awaitSuccessor(holder, TAKEOVER.plusSeconds(3));
      assertThat(holder.lease.checkpoint().phase()).isEqualTo(Phase.LAPSED);
      holder.dataPathBroken = true;
      holder.setNetwork(true, true);
      world.awaitCalm(ofSeconds(10));
    });
  }

  @Test
  void aPausedVirtualMachineIsDisplacedWhenItResumes() {
    run((world, holder) -> {
      holder.freeze(ofSeconds(30), true);
      var _ = world.awaitSuccessor(holder, TAKEOVER.plusSeconds(3));
      world.await("the host resumes", ofSeconds(30), holder.kernel::isRunning);
      world.await("it is displaced", ofSeconds(3), () -> holder.aborts == 1);
      world.awaitCalm(ofSeconds(10));
    });
  }

  @Test
  void aWinnerThatFreezesBeforeItAttachesNeverDisplacesItsSuccessor() {
    run((world, holder) -> {
      world.hosts.forEach(host -> host.attachDelay = ofSeconds(25));
      holder.powerOff();
      world.await("a host wins", ofSeconds(30), () -> world.record().term() == 2);
      world.run(Duration.ofMillis(100));
      SimulatedCandidate winner = world.holder();
      winner.supervisor.pause();
      world.hosts.forEach(host -> host.attachDelay = Duration.ZERO);
      var _ = world.awaitSuccessor(winner, ofSeconds(24));
      SimulatedCandidate successor = world.holder();
      successor.dataPathBroken = true;
      world.run(ofSeconds(20));
      assertThat(winner.attachment.permanentRefusal).isPresent();
      successor.dataPathBroken = false;
      world.await("the successor reconnects", ofSeconds(10), successor::serves);
      assertThat(successor.starts).isEqualTo(1);
    });
  }

  @Test
  void aHolderWithoutAConnectionGivesWayToAStandby() {
    run((world, holder) -> {
      holder.dataPathBroken = true;
      assertThat(world.awaitSuccessor(holder, ofSeconds(70)))
          .isGreaterThan(Timeouts.FAILOVER_GIVE_UP);
      assertThat(lastCause(world)).isEqualTo(Cause.NO_ACCESS);
    });
  }

  @Test
  void thePreviousHolderComesFirstAfterAllHostsLostPower() {
    run((world, holder) -> {
      world.hosts.forEach(SimulatedCandidate::powerOff);
      world.run(ofSeconds(20));
      world.cluster.pools().forEach(pool -> pool.setReachable(false));
      world.others(holder).forEach(SimulatedCandidate::boot);
      world.run(ofSeconds(30));
      world.cluster.pools().forEach(SimulatedPool::heal);
      var _ = world.cluster.nodeRunning("vol");
      world.run(ofSeconds(2));
      holder.boot();
      world.awaitCalm(ofSeconds(30));
      assertThat(world.holder()).as("the holder after the restart").isEqualTo(holder);
    });
  }

  // ---- Something else fails

  @Test
  void nothingMovesWhenAnotherHostDiesWithZooKeepersLeader() {
    run((world, holder) -> {
      world.others(holder).getFirst().powerOff();
      world.stopZooKeeper(ELECTION);
      assertUndisturbed(world, holder);
      assertThat(world.record().standbys()).as("standbys").hasSize(1);
    });
  }

  @Test
  void nothingMovesWhenTheHoldersNodeDiesOrFreezes() {
    run((world, holder) -> {
      world.pause(holder.node().process(), ofSeconds(40));
      assertUndisturbed(world, holder);
      holder.attachment.server().node().process().kill();
      assertUndisturbed(world, holder);
    });
  }

  @Test
  void nothingMovesWhenTheSupervisorRestartsDuringAnElection() {
    run((world, holder) -> {
      world.stopZooKeeper(ELECTION);
      world.run(world.below(ELECTION));
      holder.supervisor.kill();
      assertUndisturbed(world, holder);
    });
  }

  @Test
  void nothingMovesWhileNoNodeCanUseTheDisks() {
    run((world, holder) -> {
      world.diskDelay = ofSeconds(25);
      world.run(ofSeconds(1));
      world.diskDelay = Duration.ZERO;
      world.run(ofSeconds(25));
      world.cluster.pools().forEach(SimulatedPool::hang);
      world.run(Timeouts.NODE_REQUEST.plusSeconds(80));
      world.cluster.pools().forEach(SimulatedPool::heal);
      assertUndisturbed(world, holder);
    });
  }

  @Test
  void theHolderRestartsInPlaceAfterZooKeeperWasDown() {
    run((world, holder) -> {
      world.stopZooKeeper(ofMinutes(2));
      world.run(LEASE);
      assertThat(holder.runsServices()).isFalse();
      world.await("the holder serves", ofMinutes(3), holder::serves);
      assertThat(world.record().term()).as("terms").isEqualTo(1);
      assertThat(holder.aborts).isZero();
    });
  }

  /** The holder is silent for too long, but the nodes cannot know whether that is their fault. */
  @Test
  void aNodeThatRegainsZooKeeperGivesTheHolderTimeToRenew() {
    run((world, holder) -> {
      world.pause(holder.supervisor, TAKEOVER.plusSeconds(3));
      world.run(TAKEOVER.minusSeconds(5));
      world.stopZooKeeper(ofSeconds(5));
      world.run(ofSeconds(20));
      assertThat(world.record().term()).as("terms").isEqualTo(1);
    });
  }

  @Test
  void aStallOfTheNodesDoesNotCountAsSilence() {
    run((world, holder) -> {
      world.pause(holder.supervisor, TAKEOVER.plusSeconds(2));
      for (int i = 0; i < 3; i++) {
        world.hosts.forEach(host -> world.pause(host.node().process(), ofSeconds(4)));
        world.run(ofSeconds(5));
      }
      world.run(ofSeconds(15));
      assertThat(world.record().term()).as("terms").isEqualTo(1);
    });
  }

  @Test
  void theServicesDoNotOverlapAfterZooKeeperWasErased() {
    run((world, holder) -> {
      holder.supervisor.pause();
      world.eraseZooKeeper();
      var _ = world.awaitSuccessor(holder, ofSeconds(40));
      holder.supervisor.resume();
      world.awaitCalm(ofSeconds(20));
      world.eraseZooKeeper();
      world.run(ofSeconds(10));
      world.awaitCalm(ofSeconds(40));
    });
  }

  /** After a complete erasure, the volume's forced start takes longer than a lease anyway. */
  @Test
  void theServicesDoNotOverlapAfterTheRecordWasLost() {
    run((world, holder) -> {
      holder.supervisor.pause();
      world.run(ofSeconds(1));
      world.removeRecord();
      var _ = world.awaitSuccessor(holder, TAKEOVER.plusSeconds(3));
    });
  }

  // ---- Operators and failing services

  @Test
  void aMoveReachesItsDestinationQuicklyAndKeepsTheLeaseDuringASlowStop() {
    run((world, holder) -> {
      for (Duration stopTime : List.of(Duration.ZERO, ofSeconds(30))) {
        SimulatedCandidate from = world.holder();
        SimulatedCandidate to = world.others(from).getLast();
        from.stopTime = stopTime;
        var move = world.move(Optional.of(to.name), false);
        accept(world, move);
        world.await("the destination serves", stopTime.plusSeconds(3), to::serves);
        world.awaitCalm(ofSeconds(3));
        accept(world, move);
        assertThat(world.record().move()).as("a repeated move").isEmpty();
        assertThat(from.kills).isZero();
        assertThat(lastCause(world)).isEqualTo(Cause.REQUEST);
      }
    });
  }

  @Test
  void aStopContinuesAfterALapse() {
    run((world, holder) -> {
      holder.stopTime = LEASE.plusSeconds(5);
      var left = holder.lease.leave(false, true);
      world.stopZooKeeper(LEASE.plusSeconds(1));
      world.await("the holder leaves", ofMinutes(1), left::isDone);
    });
  }

  @Test
  void aMoveIsReservedForASlowDestinationButNotForever() {
    run((world, holder) -> {
      SimulatedCandidate to = world.others(holder).getFirst();
      holder.stopTime = ofSeconds(2);
      var move = world.move(Optional.of(to.name), false);
      accept(world, move);
      world.await(
          "it stops", ofSeconds(3), () -> holder.lease.checkpoint().phase() == Phase.STOPPING);
      to.powerOff();
      world.run(Timeouts.MOVE_RESERVATION);
      assertThat(world.record().holder()).as("the holder during the reservation").isEmpty();
      var _ = world.awaitSuccessor(to, ofSeconds(10));
      assertThat(world.record().failedMove().orElseThrow().id()).isEqualTo(move.id());
    });
  }

  @Test
  void aMoveToABadDestinationStopsNothing() {
    run((world, holder) -> {
      SimulatedCandidate dead = world.others(holder).getFirst();
      assertRefused(
          world.execute(holder, world.move(Optional.of("h9"), false)), Refusal.UNKNOWN_HOST);
      assertRefused(
          world.execute(holder, world.move(Optional.of(holder.name), false)),
          Refusal.ALREADY_THERE);
      dead.powerOff();
      var move = world.move(Optional.of(dead.name), false);
      accept(world, move);
      assertRefused(
          world.execute(holder, world.move(Optional.empty(), false)), Refusal.MOVE_IN_PROGRESS);
      assertUndisturbed(world, holder);
      assertThat(world.record().failedMove().orElseThrow().id()).isEqualTo(move.id());
      assertRefused(
          world.execute(holder, world.move(Optional.of(dead.name), false)), Refusal.NO_STANDBY);
    });
  }

  @Test
  void aBusyMountFailsAMoveUnlessItIsForced() {
    run((world, holder) -> {
      holder.mountBusy = true;
      var move = world.move(Optional.empty(), false);
      accept(world, move);
      world.run(ofSeconds(10));
      assertThat(world.record().failedMove())
          .contains(new FailoverRecord.FailedMove(move.id(), "a shell uses /data"));
      assertThat(holder.serves()).isTrue();
      assertThat(holder.starts).isEqualTo(2);
      accept(world, world.move(Optional.empty(), true));
      var _ = world.awaitSuccessor(holder, ofSeconds(5));
    });
  }

  @Test
  void aPauseSuspendsTakeoversButNotMoves() {
    run((world, holder) -> {
      accept(world, new FailoverRequest.Pause(world.array, true));
      accept(world, world.move(Optional.empty(), false));
      var _ = world.awaitSuccessor(holder, ofSeconds(5));
      SimulatedCandidate second = world.holder();
      second.powerOff();
      world.run(ofSeconds(40));
      assertThat(world.record().term()).as("terms").isEqualTo(2);
      accept(world, new FailoverRequest.Pause(world.array, false));
      var _ = world.awaitSuccessor(second, ofSeconds(3));
    });
  }

  @Test
  void aServiceThatFailsEverywhereStaysOnTheLastHostUntilItIsResumed() {
    run(
        FEW_RUNS,
        (world, holder) -> {
          world.hosts.forEach(host -> host.serviceBroken = true);
          holder.failService();
          world.run(Timeouts.FAILOVER_ABSTENTION.plusMinutes(1));
          assertThat(world.record().term()).as("terms").isEqualTo(3);
          assertThat(lastCause(world)).isEqualTo(Cause.FAILURE);
          assertThat(world.record().standbys()).as("standbys after the abstention").hasSize(2);
          SimulatedCandidate last = world.holder();
          assertThat(last.attachment.connected).isTrue();
          world.hosts.forEach(host -> host.serviceBroken = false);
          accept(world, new FailoverRequest.Pause(world.array, false));
          world.await("the last host serves", ofSeconds(5), last::serves);
        });
  }

  @Test
  void aStartThatOutlastsTheAbstentionDoesNotReturnToAFailedHost() {
    run(
        1,
        (world, first) -> {
          world.hosts.forEach(host -> host.startHangs = true);
          first.failService();
          world.run(ofSeconds(15));
          world.holder().failService();
          world.run(Timeouts.FAILOVER_ABSTENTION.plusSeconds(15));
          world.holder().failService();
          world.run(ofSeconds(15));
          assertThat(world.record().term()).as("terms").isEqualTo(3);
        });
  }

  @Test
  void aHostAbstainsAfterAFailureAndAFailedHolderWaitsForAStandby() {
    run((world, holder) -> {
      holder.failService();
      var _ = world.awaitSuccessor(holder, ofSeconds(5));
      SimulatedCandidate second = world.holder();
      SimulatedCandidate third =
          world.others(holder).stream()
              .filter(host -> !host.equals(second))
              .findAny()
              .orElseThrow();
      third.powerOff();
      second.failService();
      world.run(ofSeconds(30));
      assertThat(world.record().term()).as("terms").isEqualTo(2);
      third.boot();
      world.await("the third host serves", ofSeconds(20), third::serves);
    });
  }

  /** Lets the service fail on all hosts, and returns the last one. */
  private static SimulatedCandidate failEverywhere(FailoverSimulation world) {
    world.hosts.forEach(host -> host.serviceBroken = true);
    world.holder().failService();
    world.run(ofSeconds(15));
    assertThat(world.record().term()).as("terms").isEqualTo(3);
    return world.holder();
  }

  @Test
  void aLostHolderIsReplacedAlthoughTheServiceHasFailedEverywhere() {
    run(
        FEW_RUNS,
        (world, _) -> {
          SimulatedCandidate last = failEverywhere(world);
          world.hosts.forEach(host -> host.serviceBroken = false);
          last.start(last.attachment.client);
          world.await("the repaired service runs", ofSeconds(3), last::serves);
          last.powerOff();
          var _ = world.awaitSuccessor(last, TAKEOVER.plusSeconds(3));
        });
  }

  @Test
  void eachHostGetsOneAttemptAfterTheHolderIsLost() {
    run(
        FEW_RUNS,
        (world, _) -> {
          SimulatedCandidate last = failEverywhere(world);
          last.powerOff();
          world.run(ofMinutes(1));
          assertThat(world.record().term()).as("terms").isEqualTo(5);
        });
  }

  @Test
  void aStandbyWithoutARecentFailureComesFirst() {
    run(
        FEW_RUNS,
        (world, failed) -> {
          failed.failService();
          var _ = world.awaitSuccessor(failed, ofSeconds(5));
          SimulatedCandidate second = world.holder();
          SimulatedCandidate third =
              world.others(failed).stream()
                  .filter(host -> !host.equals(second))
                  .findAny()
                  .orElseThrow();
          world.pause(third.supervisor, ofSeconds(4));
          var _ = second.lease.leave(false, true);
          var _ = world.awaitSuccessor(second, ofSeconds(8));
          assertThat(world.holder()).as("the successor").isEqualTo(third);
        });
  }

  @Test
  void aStoppedUnitIsRecordedAndMovesNothing() {
    run(
        1,
        (world, holder) -> {
          var stopped =
              List.of(new InactiveUnit("db.service", InactiveUnit.State.STOPPED, List.of()));
          holder.lease.inactive(stopped);
          assertUndisturbed(world, holder);
          assertThat(world.record().holder().orElseThrow().inactive()).isEqualTo(stopped);
        });
  }

  @Test
  void aShutdownWaitsForTheSuccessorButNotForLong() {
    run(
        FEW_RUNS,
        (world, holder) -> {
          world.hosts.forEach(host -> host.attachDelay = ofSeconds(3));
          world.await("the holder leaves", ofSeconds(8), holder.lease.handOver()::isDone);
          assertThat(world.others(holder))
              .as("the hosts after the handover")
              .anyMatch(SimulatedCandidate::serves);
          world.hosts.forEach(host -> host.attachDelay = ofSeconds(50));
          world.await(
              "the second host leaves",
              Timeouts.FAILOVER_HANDOVER.plusSeconds(3),
              world.holder().lease.handOver()::isDone);
          world.await(
              "the last host leaves", ofSeconds(2), world.holder().lease.handOver()::isDone);
        });
  }

  @Test
  void upgradedSupervisorsRenameTheirEntriesWithoutAMove() {
    run(
        FEW_RUNS,
        (world, _) -> {
          world.detach();
          for (SimulatedCandidate host : world.hosts) {
            host.kernelName = host.name + ".example.com";
            host.hasOldSupervisor = true;
            host.shuttingDown = false;
            host.supervisor.kill();
          }
          world.awaitCalm(ofSeconds(10));
          SimulatedCandidate to =
              world.hosts.stream().filter(host -> !host.serves()).findFirst().orElseThrow();
          accept(world, world.move(Optional.of(to.name), false));
          world.await("the destination serves", ofSeconds(5), to::serves);
          long term = world.record().term();
          for (SimulatedCandidate host : world.hosts) {
            host.hasOldSupervisor = false;
            host.supervisor.kill();
            world.run(ofSeconds(4));
          }
          assertThat(world.record().candidates())
              .as("the candidates")
              .extracting(FailoverRecord.Candidate::host)
              .containsExactly("h1", "h2", "h3");
          assertThat(world.record().term()).as("terms").isEqualTo(term);
          assertThat(world.holder()).isEqualTo(to);
          assertRefused(
              world.execute(to, world.move(Optional.of(to.kernelName), false)),
              Refusal.ALREADY_THERE);
        });
  }

  @Test
  void aStoppingHostReleasesWithoutWaitingAndNeverAcquires() {
    run((world, holder) -> {
      world.others(holder).forEach(host -> host.shuttingDown = true);
      world.await("the holder leaves", ofSeconds(2), holder.lease.leave(false, true)::isDone);
      world.run(ofSeconds(30));
      assertThat(world.record().term()).as("terms").isEqualTo(1);
      world.others(holder).getFirst().shuttingDown = false;
      var _ = world.awaitSuccessor(holder, ofSeconds(3));
      assertThat(lastCause(world)).isEqualTo(Cause.STOP);
    });
  }

  @Test
  void aVolumeIsNotDeletedWhileItsCandidatesAreOffline() {
    run((world, _) -> {
      world.leave(false);
      world.cluster.assertDeletionIsRefused(world.volume);
    });
  }

  @Test
  void aDelayedHeartbeatDoesNotUndoAWithdrawal() {
    run((world, holder) -> {
      SimulatedCandidate standby = world.others(holder).getFirst();
      world.pause(standby.node().process(), ofSeconds(3));
      world.run(Duration.ofMillis(1100));
      world.await("it leaves", ofSeconds(2), standby.lease.leave(true, false)::isDone);
      world.run(ofSeconds(10));
      var _ = world.execute(holder, standingBy(world, standby, 1));
      assertThat(world.record().candidate(standby.name)).as("the withdrawn host").isEmpty();
    });
  }

  @Test
  void aHostWithOtherSettingsIsRefusedAndNeverAcquires() {
    run((world, holder) -> {
      for (SimulatedCandidate standby : world.others(holder)) {
        standby.powerOff();
        standby.settings = Map.of("--at", "/other");
        standby.boot();
      }
      var enrollment =
          new FailoverRequest.Enrollment(world.array, "vol", "h4", Map.of("--at", "/other"));
      assertRefused(
          world.execute(holder, new FailoverRequest.Enroll(enrollment)), Refusal.SETTINGS_DIFFER);
      world.await("the holder leaves", ofSeconds(2), holder.lease.leave(false, true)::isDone);
      world.run(ofSeconds(40));
      assertThat(world.record().term()).as("terms").isEqualTo(1);
    });
  }
}
