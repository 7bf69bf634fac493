package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.simulation.SimulationFaultTriggers.TriggerPoint;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Checks that silent members of an array with three copies stall the clients for one timeout at
 * most, and not at all once their failure is recorded. Times are virtual.
 */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class SilentMemberTest {
  private static final Duration LIMIT = Duration.ofMinutes(3);
  private static final Duration ONE_TIMEOUT = Timeouts.SLOW_DISK.plusSeconds(7);
  private static final Duration NO_TIMEOUT = Duration.ofSeconds(5);

  private long seed;
  private Simulation simulation;
  private SimulatedCluster world;
  private SimulatedHost first;
  private SimulatedSharedDisk one;
  private SimulatedSharedDisk other;

  private interface Command {
    void run(Members members) throws IOException;
  }

  @BeforeEach
  void start() throws IOException {
    do {
      simulation = new Simulation(seed++);
      world =
          new SimulatedCluster(
              SimulationProfile.find("cut-way").orElseThrow(),
              simulation,
              SimulationEventTrace.hashOnly(simulation));
      world.start();
    } while (world.disks().size() != 3 || world.hosts().size() != 3);
    first = world.hosts().getFirst();
    one = world.disks().get(0);
    other = world.disks().get(1);
    awaitService(world.hosts());
  }

  private void await(BooleanSupplier condition) {
    assertThat(simulation.runUntil(condition, LIMIT)).isTrue();
  }

  private void awaitService(List<SimulatedHost> hosts) {
    hosts.forEach(SimulatedHost::resetServed);
    await(() -> hosts.stream().allMatch(host -> host.array().isPresent() && host.hasServed()));
  }

  private void submit(Command command) {
    var _ =
        first
            .incarnation()
            .orElseThrow()
            .submit(() -> {
              command.run(first.array().orElseThrow().array().members());
              return true;
            });
  }

  private void fail(SimulatedSharedDisk disk) {
    submit(members -> members.fail(disk.name()));
    await(() -> !world.bitmapChecker().isInUse(disk));
    awaitService(world.hosts());
  }

  /** Makes disks hang at the given superblock write from now on, and returns when they do. */
  private void hangAtSuperblockWrite(int count, SimulatedSharedDisk... disks) {
    world
        .triggers()
        .schedule(
            Optional.empty(),
            TriggerPoint.CHANGE,
            count,
            _ -> List.of(disks).forEach(SimulatedSharedDisk::hang));
    await(disks[0]::isHanging);
  }

  /** Asserts how soon the hosts serve without the disks, and that they keep their incarnations. */
  private void assertStall(Duration limit, List<SimulatedHost> hosts, SimulatedSharedDisk... out) {
    var incarnations = hosts.stream().map(SimulatedHost::incarnation).toList();
    long start = simulation.nanos();
    await(() -> List.of(out).stream().noneMatch(world.bitmapChecker()::isInUse));
    simulation.run(Duration.ofMillis(300));
    awaitService(hosts);
    assertThat(Duration.ofNanos(simulation.nanos() - start)).as("the stall").isLessThan(limit);
    assertThat(hosts.stream().map(SimulatedHost::incarnation)).isEqualTo(incarnations);
  }

  @Test
  void twoDisksThatHangTogetherCostOneTimeout() {
    one.hang();
    other.hang();
    assertStall(ONE_TIMEOUT, world.hosts(), one, other);
  }

  /** The other nodes are late only in some schedules, so this test tries several. */
  @Test
  void aDiskThatHangsWhileAnotherIsFailedCostsOneTimeout() throws IOException {
    for (int schedule = 0; schedule < 5; schedule++) {
      if (schedule > 0) {
        start();
      }
      one.hang();
      simulation.run(Timeouts.SLOW_DISK.minusSeconds(5));
      other.hang();
      assertStall(ONE_TIMEOUT, world.hosts(), one, other);
    }
  }

  @Test
  void aDiskThatHangsDuringItsReAddCostsOneTimeout() {
    fail(one);
    submit(members -> members.reAdd(one.name()));
    hangAtSuperblockWrite(1, one);
    assertStall(ONE_TIMEOUT, world.hosts(), one);
  }

  @Test
  void aRemovedDiskThatHangsDuringItsReAddCostsOneTimeout() {
    fail(one);
    submit(members -> members.remove(one.name()));
    simulation.run(Duration.ofSeconds(1));
    submit(members -> members.reAdd(first.incarnation().orElseThrow().open(one)));
    hangAtSuperblockWrite(1, one);
    assertStall(ONE_TIMEOUT, world.hosts(), one);
  }

  @Test
  void aMemberAndAReturningDiskThatHangTogetherCostOneTimeout() {
    fail(one);
    submit(members -> members.reAdd(one.name()));
    hangAtSuperblockWrite(2, one, other);
    assertStall(ONE_TIMEOUT, world.hosts(), one, other);
  }

  @Test
  void aFaultyDiskThatHangsDelaysNeitherAChangeNorATakeover() {
    fail(one);
    SimulatedHost last = world.hosts().getLast();
    last.kill();
    last.restart(); // The node opens the faulty disk, which it has never abandoned.
    awaitService(world.hosts());
    one.hang();
    submit(members -> members.fail(other.name()));
    assertStall(NO_TIMEOUT, world.hosts(), other);
    first.crash();
    assertStall(NO_TIMEOUT, world.hosts().subList(1, 3));
  }
}
