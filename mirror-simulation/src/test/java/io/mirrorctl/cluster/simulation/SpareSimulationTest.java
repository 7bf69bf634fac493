package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Scripted schedules for a simulated cluster with two members and a spare. Times are virtual. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class SpareSimulationTest {
  private static final Duration LIMIT = Duration.ofMinutes(1);

  /** A duration that is several times as long as it takes to make a returning disk a spare. */
  private static final Duration LONG_ENOUGH = Duration.ofSeconds(12);

  private static final Duration PROMPTLY = Duration.ofSeconds(5);
  private static final SectorRange DATA =
      SectorRange.ofLength(SimulatedCluster.DATA_OFFSET / 512, SimulatedCluster.ARRAY_SECTORS);

  private Simulation simulation;
  private SimulatedCluster world;
  private SimulatedDiskServers servers;
  private SimulatedSharedDisk member;
  private SimulatedSharedDisk other;
  private SimulatedSharedDisk spare;
  private SimulatedHost first;
  private SimulatedHost last;

  private interface Command {
    void run(ClusterArray array) throws IOException;
  }

  @BeforeEach
  void start() throws IOException {
    // The clients are slow, because the schedules last for minutes.
    SimulationProfile base = SimulationProfile.find("cut-way").orElseThrow();
    var load =
        new SimulationProfile.Load(
            SimulationProfile.AccessPattern.SAME_REGION, 3, 60_000, 1_000_000, 2);
    var profile =
        new SimulationProfile(
            base.name(), base.faults(), base.triggerPoints(), load, base.timing(), false, false);
    for (int seed = 0;
        world == null || world.disks().size() != 3 || world.hosts().size() != 2;
        seed++) {
      simulation = new Simulation(seed);
      world = new SimulatedCluster(profile, simulation, SimulationEventTrace.hashOnly(simulation));
      world.start();
    }
    servers = new SimulatedDiskServers(world);
    member = world.disks().get(0);
    other = world.disks().get(1);
    spare = world.disks().get(2);
    first = world.hosts().getFirst();
    last = world.hosts().getLast();
    awaitService(LIMIT);
    run(
        first,
        LIMIT,
        array -> {
          array.array().members().fail(spare.name());
          array.array().members().remove(spare.name());
          array.array().members().growMembers(2);
          add(array, spare);
        });
    simulation.run(Duration.ofSeconds(2)); // The nodes record the spare.
  }

  private void add(ClusterArray array, SimulatedSharedDisk disk) throws IOException {
    array.add(first.incarnation().orElseThrow().open(disk), true, SearchTime.limited(first.env()));
  }

  private void await(String what, Duration limit, BooleanSupplier condition) {
    long end = simulation.nanos() + limit.toNanos();
    while (!condition.getAsBoolean() && simulation.nanos() < end) {
      simulation.run(Duration.ofMillis(100));
    }
    assertThat(condition.getAsBoolean()).as(what).isTrue();
  }

  private void awaitService(Duration limit) {
    world.hosts().forEach(SimulatedHost::resetServed);
    await(
        "clients are served",
        limit,
        () ->
            world.hosts().stream().allMatch(host -> host.array().isPresent() && host.hasServed()));
  }

  private void run(SimulatedHost host, Command command) {
    run(host, PROMPTLY, command);
  }

  private void run(SimulatedHost host, Duration limit, Command command) {
    CompletableFuture<Void> done =
        host.incarnation()
            .orElseThrow()
            .submit(() -> {
              command.run(host.array().orElseThrow());
              return null;
            });
    await("the command ends in time", limit, done::isDone);
    done.join();
  }

  /** Returns the disk's state on each node. The nodes' own threads ask, because locks are taken. */
  private List<String> states(SimulatedSharedDisk disk) {
    List<CompletableFuture<ArrayStatus>> answers =
        world.hosts().stream()
            .map(host ->
                host.incarnation()
                    .orElseThrow()
                    .submit(() -> host.array().orElseThrow().array().status()))
            .toList();
    assertThat(
            simulation.runUntil(() -> answers.stream().allMatch(CompletableFuture::isDone), LIMIT))
        .isTrue();
    return answers.stream()
        .map(answer ->
            answer.join().members().stream()
                .filter(one -> one.disk().equals(disk.name()))
                .map(one -> one.state().word())
                .findFirst()
                .orElse("absent"))
        .toList();
  }

  private void awaitState(SimulatedSharedDisk disk, String state, Duration limit) {
    await("the disk becomes " + state, limit, () -> states(disk).stream().allMatch(state::equals));
  }

  private static Superblock superblock(SimulatedSharedDisk disk) {
    byte[] block = disk.storage().peek(0, 8192);
    var copy = new SimDisk("copy", disk.storage().sizeBytes());
    copy.corrupt(0, block);
    try {
      return MemberMetadata.readSuperblock(copy).examinable().orElseThrow();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private void awaitSuperblockWrite(SimulatedSharedDisk disk) {
    long offset = SimulatedCluster.SUPERBLOCK_OFFSET;
    byte[] before = disk.storage().peek(offset, 512);
    assertThat(
            simulation.runUntil(
                () -> !Arrays.equals(before, disk.storage().peek(offset, 512)), LIMIT))
        .isTrue();
  }

  private void assertSpareIsUnused() {
    assertThat(states(spare)).as("the spare is unused").containsOnly("spare");
  }

  private void assertStaysOut(SimulatedSharedDisk disk) {
    Superblock before = superblock(disk);
    simulation.run(LONG_ENOUGH);
    assertThat(superblock(disk)).as("the disk stays out").isEqualTo(before);
  }

  private void shutDown(SimulatedSharedDisk disk) {
    await(
        "the server may exit",
        Timeouts.DISK_RELEASE,
        () -> servers.announce(List.of(disk)).equals(Set.of(Vote.PROCEED)));
    servers.disconnect(world.hosts(), disk);
  }

  private void restart(List<SimulatedHost> hosts) {
    hosts.forEach(SimulatedHost::kill);
    hosts.forEach(SimulatedHost::restart);
    awaitService(LIMIT);
  }

  private void unplug(SimulatedSharedDisk disk) {
    world.hosts().forEach(host -> host.connectivity().cut(disk));
  }

  private void plugIn(SimulatedSharedDisk disk) {
    servers.restart(disk);
  }

  private void letTheSpareTakeOver() {
    unplug(member);
    awaitState(spare, "in-sync", LIMIT);
    simulation.run(Duration.ofSeconds(4)); // The nodes clear their bits.
  }

  /** Returns the node that does not perform automatic re-adds. */
  private SimulatedHost follower() {
    return Collections.max(
        world.hosts(), Comparator.comparingInt(host -> host.array().orElseThrow().slot()));
  }

  private void changeMembers(SimulatedHost host) {
    run(host, array -> array.array().members().growMembers(2));
  }

  @Test
  void aPlannedRebootNeitherStallsClientsNorUsesTheSpare() {
    shutDown(member);
    awaitService(PROMPTLY);
    simulation.run(Duration.ofSeconds(40));
    last.connectivity().cut(member); // The restarted node does not find the disk.
    restart(List.of(last));
    assertSpareIsUnused();

    plugIn(member);
    awaitState(member, "in-sync", LIMIT);
    assertSpareIsUnused();
  }

  @Test
  void aHostThatNeverReturnsFromItsRebootIsReplaced() {
    shutDown(member);
    awaitState(spare, "in-sync", Duration.ofMinutes(11));
  }

  @Test
  void aBriefAbsenceDoesNotUseTheSpareEvenIfAllNodesRestart() {
    unplug(member);
    awaitState(member, "faulty", LIMIT);
    restart(world.hosts());
    simulation.run(LONG_ENOUGH);
    assertSpareIsUnused();

    plugIn(member);
    awaitState(member, "in-sync", LIMIT);
    assertSpareIsUnused();
  }

  @Test
  void aDefectiveDiskIsReplacedImmediatelyAndStaysOut() {
    member.inject(SimFault.writes(DATA, IoFailure.MEDIUM));
    awaitState(spare, "in-sync", LONG_ENOUGH);
    member.heal();
    assertStaysOut(member);
  }

  @Test
  void failEndsTheWaitForAMember() {
    shutDown(member);
    run(last, array -> array.array().members().fail(member.name()));
    awaitState(spare, "in-sync", LONG_ENOUGH);
  }

  @Test
  void aDiskThatAnOperatorAddsDoesNotWait() {
    run(first, array -> array.array().members().remove(spare.name()));
    shutDown(member);
    run(first, LIMIT, array -> add(array, spare));
    awaitState(spare, "in-sync", LONG_ENOUGH);
  }

  @Test
  void aRebootingSpareDelaysNoChangeAndCatchesUp() {
    shutDown(spare);
    changeMembers(first);
    changeMembers(last);
    awaitService(PROMPTLY);
    assertSpareIsUnused();

    plugIn(spare);
    await(
        "the spare catches up",
        LIMIT,
        () -> superblock(spare).events() == superblock(member).events());
    assertSpareIsUnused();
  }

  @Test
  void aSilentSpareDelaysNoChangeAndTakesARoleWhenItResponds() {
    world.hosts().forEach(host -> host.connectivity().stall(spare));
    run(last, array -> array.array().members().fail(member.name()));
    awaitService(PROMPTLY);

    plugIn(spare);
    awaitState(spare, "in-sync", LIMIT);
    world.recoverAndVerify();
  }

  @Test
  void aSpareThatIsAbsentAtTheStartIsReportedAndReturns() {
    unplug(spare);
    restart(world.hosts());
    simulation.run(PROMPTLY);
    assertThat(last.array().orElseThrow().array().reAdd().missingSpares())
        .extracting(DiskId::name)
        .as("the spare is reported")
        .containsExactly(spare.name());

    plugIn(spare);
    awaitState(spare, "spare", LIMIT);
    assertThat(last.array().orElseThrow().array().reAdd().missingSpares()).isEmpty();
  }

  @Test
  void aSpareReturnsToTheOneNodeThatJoinedWithoutIt() {
    last.connectivity().cut(spare);
    restart(List.of(last));
    changeMembers(last);
    changeMembers(last);
    assertThat(states(spare)).containsExactly("spare", "absent");

    plugIn(spare);
    awaitState(spare, "spare", LIMIT);
  }

  @Test
  void aSpareThatMissedChangesIsASpareAtTheNextStart() {
    unplug(spare);
    restart(world.hosts());
    changeMembers(first);
    world.hosts().forEach(SimulatedHost::kill);
    plugIn(spare);
    restart(world.hosts());
    assertSpareIsUnused();
  }

  @Test
  void aSpareThatWasRemovedWhileAbsentStaysOut() {
    unplug(spare);
    restart(world.hosts());
    run(last, array -> array.array().members().remove(spare.name()));
    plugIn(spare);
    assertStaysOut(spare);

    restart(world.hosts());
    awaitState(spare, "absent", PROMPTLY);
  }

  @Test
  void aReplacedDiskBecomesTheSpareAndCanReplaceAnother() {
    letTheSpareTakeOver();
    plugIn(member);
    awaitState(member, "spare", LIMIT);
    assertThat(superblock(member).role()).isEqualTo(Superblock.ROLE_SPARE);
    assertThat(superblock(member).devRoles()).isEqualTo(superblock(other).devRoles());

    run(last, array -> array.array().members().fail(other.name()));
    awaitState(member, "in-sync", LIMIT);
    world.recoverAndVerify();
  }

  @Test
  void aReplacedDiskBecomesTheSpareAfterARestartWithoutIt() {
    letTheSpareTakeOver();
    restart(world.hosts());
    plugIn(member);
    awaitState(member, "spare", LIMIT);
  }

  @Test
  void aPowerCutWhileADiskBecomesTheSpareOnlyDelaysIt() {
    letTheSpareTakeOver();
    long events = superblock(other).events();
    plugIn(member);
    awaitSuperblockWrite(other);
    world.powerCut();
    assertThat(superblock(member).events()).as("the disk is written last").isLessThan(events);

    restart(world.hosts());
    awaitState(member, "spare", LIMIT);
    world.recoverAndVerify();
  }

  @Test
  void aNewSpareThatOneNodeCouldNotReadStillReturns() {
    letTheSpareTakeOver();
    SimulatedHost peer = follower();
    plugIn(member);
    awaitSuperblockWrite(other);
    peer.connectivity().cut(member);
    await(
        "the nodes disagree", LIMIT, () -> states(member).containsAll(List.of("spare", "faulty")));
    simulation.run(PROMPTLY);
    changeMembers(peer);

    plugIn(member);
    awaitState(member, "spare", LIMIT);
  }

  @Test
  void aSpareThatFailsDuringItsRebuildIsNotLost() {
    unplug(member);
    awaitState(spare, "recovering", LIMIT);
    unplug(spare);
    awaitState(spare, "faulty", LIMIT);

    plugIn(member);
    awaitState(member, "in-sync", LIMIT);
    plugIn(spare);
    awaitState(spare, "spare", LIMIT);
  }

  @Test
  void aReplacedDiskThatAnOperatorFailedStaysOut() {
    letTheSpareTakeOver();
    run(last, array -> array.array().members().fail(member.name()));
    plugIn(member);
    assertStaysOut(member);
  }

  @Test
  void aReplacedDiskStaysOutWhileACopyIsMissing() {
    letTheSpareTakeOver();
    run(last, array -> array.array().members().fail(other.name()));
    plugIn(member);
    assertStaysOut(member);

    run(last, array -> array.array().members().reAdd(other.name()));
    awaitState(member, "spare", LIMIT);
  }

  @Test
  void aReplacedDiskStaysOutIfOneNodeCouldReadNoCopy() {
    letTheSpareTakeOver();
    for (SimulatedSharedDisk copy : List.of(other, spare)) {
      copy.inject(SimFault.reads(SectorRange.ofLength(DATA.start(), 1), IoFailure.MEDIUM));
    }
    run(
        last,
        array ->
            assertThatThrownBy(() -> array.device().read(0, ByteBuffer.allocate(512)))
                .isInstanceOf(IOException.class));
    plugIn(member);
    assertStaysOut(member);
  }

  @Test
  void aSnapshotOfAReplacedDiskStaysOut() {
    byte[] snapshot = member.storage().peek(0, (int) SimulatedCluster.DATA_OFFSET);
    simulation.run(LONG_ENOUGH);
    run(first, array -> array.array().clearIdleBits());
    letTheSpareTakeOver();
    member.storage().corrupt(0, snapshot);
    plugIn(member);
    assertStaysOut(member);
  }

  @Test
  void aReplacedDiskStaysOutBesideANodeOfAnEarlierRelease() {
    letTheSpareTakeOver();
    SimulatedHost old = follower();
    old.actAsEarlierRelease(true);
    restart(List.of(old));
    plugIn(member);
    assertStaysOut(member);
  }
}
