package io.mirrorctl.node.daemon.failover;

import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.nbd.failover.FailoverLease;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.PodHolder;
import io.mirrorctl.node.simulation.SimulatesNodes;
import java.time.Duration;
import java.util.Optional;
import java.util.function.BiConsumer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Holds a volume for pods in a {@link FailoverSimulation}. Its attachments keep writing when their
 * lease has run out, as pods do, and it detects a write after the admission of a successor.
 */
@Tag("slow")
@SimulatesNodes
class FailoverPodSimulationTest {
  private static final Duration EVICTION = FailoverSimulation.TAKEOVER.plusSeconds(2);

  private static void run(BiConsumer<FailoverSimulation, SimulatedCandidate> scenario) {
    for (int run = 0; run < Seeds.count(12); run++) {
      var world = FailoverSimulation.start(Seeds.first() + run);
      world.leave(true);
      world.hosts.forEach(host -> host.settings = FailoverSettings.FOR_PODS);
      SimulatedCandidate holder = world.hosts.get(world.random.nextInt(3));
      stage(world, holder, ofSeconds(2));
      scenario.accept(world, holder);
    }
  }

  private static void stage(FailoverSimulation world, SimulatedCandidate host, Duration limit) {
    host.stage();
    world.await(host + " serves", limit, host::serves);
  }

  private static void unstage(FailoverSimulation world, SimulatedCandidate host) {
    world.await(host + " has unstaged", ofSeconds(10), host.lease.leave(true, false)::isDone);
  }

  /** Returns the state that eviction sees, which is empty while the node cannot decide. */
  private static Optional<PodHolder.State> state(FailoverSimulation world, SimulatedCandidate on) {
    return world.execute(on, new FailoverRequest.Read(world.array))
            instanceof FailoverReply.Accepted reply
        ? PodHolder.of(reply.view()).map(PodHolder::state)
        : Optional.empty();
  }

  private static void awaitSilence(FailoverSimulation world, SimulatedCandidate on) {
    world.await(
        "the holder is silent",
        EVICTION,
        () -> state(world, on).equals(Optional.of(PodHolder.State.SILENT)));
  }

  @Test
  void aDeadHostIsReportedUntilItHasBeenReplaced() {
    run((world, holder) -> {
      SimulatedCandidate next = world.others(holder).getFirst();
      holder.powerOff();
      awaitSilence(world, next);
      world.run(ofSeconds(20));
      assertThat(state(world, next)).contains(PodHolder.State.SILENT);

      stage(world, next, ofSeconds(10));
      assertThat(state(world, next)).contains(PodHolder.State.HELD);
      unstage(world, next);
      world.await("the volume is free", ofSeconds(1), () -> !world.record().inUse());
    });
  }

  @Test
  void aDisplacedHostWithdraws() {
    run((world, holder) -> {
      SimulatedCandidate next = world.others(holder).getFirst();
      world.pause(holder.supervisor, ofSeconds(40));
      awaitSilence(world, next);
      stage(world, next, ofSeconds(15));

      world.await("the old host has withdrawn", ofSeconds(40), () -> !holder.isStaged());
      unstage(world, next);
      world.run(ofSeconds(30));
      assertThat(world.record().holder()).isEmpty();
      assertThat(world.record().inUse()).isFalse();
    });
  }

  @Test
  void aHolderThatResumesJustAfterItsEvictionRemainsTheOnlyWriter() {
    run((world, holder) -> {
      SimulatedCandidate next = world.others(holder).getFirst();
      holder.freeze(EVICTION.plus(world.below(ofSeconds(2))), world.random.nextBoolean());
      awaitSilence(world, next);
      world.run(world.below(ofSeconds(8)));
      next.stage();
      world.run(ofSeconds(40));

      assertThat(holder.serves()).isNotEqualTo(next.serves());
      unstage(world, holder);
      world.await("the new host serves", ofSeconds(30), next::serves);
    });
  }

  @Test
  void anOutageOfZooKeeperSilencesNoHolder() {
    run((world, holder) -> {
      SimulatedCandidate other = world.others(holder).getFirst();
      long term = world.record().term();
      Duration outage = world.below(ofSeconds(60));
      world.stopZooKeeper(outage);
      Duration end = world.simulation.time().plus(outage).plusSeconds(30);
      while (world.simulation.time().compareTo(end) < 0) {
        assertThat(state(world, other)).isNotEqualTo(Optional.of(PodHolder.State.SILENT));
        world.run(ofSeconds(1));
      }

      world.await("the holder serves", ofMinutes(1), holder::serves);
      assertThat(world.record().term()).as("terms").isEqualTo(term);
    });
  }

  @Test
  void aShutdownIsReportedButAnUnstagingIsNot() {
    run((world, holder) -> {
      SimulatedCandidate next = world.others(holder).getFirst();
      world.await("the holder has left", ofSeconds(5), holder.lease.handOver()::isDone);
      assertThat(state(world, next)).as("after a shutdown").contains(PodHolder.State.SHUT_DOWN);

      stage(world, next, ofSeconds(2));
      unstage(world, next);
      assertThat(state(world, next)).isEmpty();
    });
  }

  @Test
  void aForcedMoveMakesTheHolderWithdraw() {
    run((world, holder) -> {
      SimulatedCandidate next = world.others(holder).getFirst();
      next.stage();
      world.run(ofSeconds(30));
      assertThat(world.holder()).isEqualTo(holder);

      holder.mountBusy = true;
      var _ = world.execute(next, world.move(Optional.of(next.name), true));
      world.await("the new host serves", ofSeconds(10), next::serves);
      assertThat(holder.lease.checkpoint().phase()).isEqualTo(FailoverLease.Phase.LEFT);
      assertThat(world.record().candidate(holder.name)).isEmpty();
    });
  }

  @Test
  void podsAndServicesRefuseEachOther() {
    var world = FailoverSimulation.start(Seeds.first());
    SimulatedCandidate holder = world.holder();
    SimulatedCandidate other = world.others(holder).getFirst();
    unstage(world, other);
    var _ = world.execute(holder, world.change("a.service"));
    other.stage();
    world.run(ofSeconds(5));
    assertThat(other.lease.lastReply().orElseThrow())
        .as("refusal")
        .isInstanceOfSatisfying(
            FailoverReply.Refused.class,
            refused -> assertThat(refused.message()).contains("pods cannot use it"));

    world.leave(true);
    stage(world, other, ofSeconds(2));
    assertThat(world.execute(holder, world.change("b.service")))
        .isInstanceOfSatisfying(
            FailoverReply.Refused.class,
            refused -> assertThat(refused.message()).contains("Kubernetes pods use it"));
  }
}
