package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.VolumeLivenessChecker.awaitRecovery;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.MoreFiles;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.node.simulation.VolumeLivenessChecker.Exemption;
import io.mirrorctl.volume.state.VolumeReport.StrayFile;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests the automatic replacement of lost copies, and the rules that keep replaced files. */
@SimulatesNodes
class VolumeReplacementSimulationTest {
  private static final Duration LONG_TIME = SimulatedVolumes.REPLACE_AFTER.multipliedBy(3);

  /** A speed at which a rebuild takes several seconds. */
  private static final SyncSpeed SLOW = new SyncSpeed(16 << 10, 16 << 10);

  private final SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);

  private UUID createAndLoseFirstPool() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    world.pool("h1:p").setReachable(false);
    world.write("v");
    return array;
  }

  private void awaitReplacement(UUID array) {
    world.await("the new copy exists", () -> world.poolsOf(array).contains("h3:p"));
    world.awaitInSync("v");
    world.await(
        "the old copy is in the trash", () -> !world.strays(StrayKind.PENDING_REMOVAL).isEmpty());
  }

  /** A node that loses a disk in the middle of this change abandons the array. */
  private void awaitRemovalOfOldMember() {
    world.await(
        "the old copy has left the array",
        () ->
            world.nodes().stream()
                .allMatch(node ->
                    world
                        .status(node, "v")
                        .filter(status -> status.members().size() == 2)
                        .isPresent()));
  }

  /** A node that loses a disk before it has applied this change abandons the array. */
  private void awaitRebuildOnAllNodes() {
    world.await(
        "all nodes use the new copy",
        () -> world.nodes().stream().allMatch(node -> showsRebuild(world.status(node, "v"))));
  }

  private boolean isRebuilding(String name) {
    return showsRebuild(world.status(name));
  }

  private static boolean showsRebuild(Optional<ArrayStatus> found) {
    return found.stream()
        .flatMap(status -> status.members().stream())
        .anyMatch(member -> member.state() instanceof MemberState.Recovering);
  }

  private static void damageSuperblock(SimulatedPool pool) {
    long arrayName = 4096 + 32;
    pool.disk().files().values().forEach(file -> file.poke(arrayName, new byte[] {1}));
  }

  @Test
  void aNewFileThatWasNeverAddedDoesNotPreventAStart() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    world.setStepListener(step -> {
      if (step.what().equals("after create")) {
        world.zooKeeper().stop();
      }
    });
    var _ =
        world.submit(
            world.anyNode(),
            node -> {
              node.volumes().setDrained("h1:p", true);
              return true;
            });
    world.await("the new file exists", () -> world.poolsOf(array).contains("h3:p"));
    world.run(Duration.ofSeconds(12));
    world.setStepListener(_ -> {});
    world.startNodes();

    world.verify("v");
    world.awaitTidy();
    assertThat(world.poolsOf(array)).containsExactly("h2:p", "h3:p");
  }

  @Test
  void aMemberWithADamagedSuperblockIsLeftOutAndReplaced() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    world.stopNodes();
    damageSuperblock(world.pool("h1:p"));
    world.startNodes();

    world.await(
        "all nodes run the volume without a new copy",
        () -> world.nodes().stream().allMatch(node -> node.running("v").isPresent()));
    assertThat(world.poolsOf(array)).hasSize(2);
    world.verify("v");
    world.await("the new copy exists", () -> world.poolsOf(array).contains("h3:p"));
    world.awaitInSync("v");
    world.run(LONG_TIME);
    assertThat(world.poolsOf(array)).containsExactly("h1:p", "h2:p", "h3:p");
  }

  @Tag("slow")
  @Test
  void aStaleCopyDoesNotStartInPlaceOfOneWithADamagedSuperblock() throws IOException {
    world.setReplaceAfter(Optional.empty());
    var _ = createAndLoseFirstPool();
    world.stopNodes();
    damageSuperblock(world.pool("h2:p"));
    world.heal();

    assertThat(world.runUntil(LONG_TIME, () -> world.status("v").isPresent())).isFalse();
  }

  @Test
  void anOperatorStartsAVolumeWithoutAFileWithADamagedSuperblock() throws IOException {
    SimulatedVolumes host = SimulatedVolumes.singleHost(Seeds.first(), 2);
    UUID array = host.create("v", "h1:p1", "h1:p2");
    host.execute(node -> node.stopByOperator("v"));
    damageSuperblock(host.pool("h1:p1"));

    host.execute(node -> {
      assertThat(node.volumes().disksToStart("v", array, true)).as("unprobed files").hasSize(2);
      assertThat(node.volumes().disksToStart("v", array, false)).as("intact files").hasSize(1);
      node.startByOperator("v", false);
    });
    host.verify("v");
  }

  @Tag("slow")
  @Test
  void aLostHostIsReplacedTwoVolumesAtATime() throws IOException {
    world.setSyncSpeed(SLOW);
    List<String> names = List.of("a", "b", "c", "d", "e");
    for (String name : names) {
      var _ = world.create(name, "h1:p", "h2:p");
    }
    world.node(1).process().kill();
    world.pool("h1:p").setReachable(false);
    world.run(Duration.ofSeconds(8));
    for (String name : names) {
      world.write(name);
    }
    world.await(
        "the wait is reported", () -> world.waits("a").equals(List.of(WaitKind.REPLACEMENT_DUE)));
    assertThat(world.pool("h3:p").disk().files()).isEmpty();

    Set<Long> counts = new TreeSet<>();
    world.await(
        "all volumes have two copies",
        () -> {
          counts.add(names.stream().filter(this::isRebuilding).count());
          return names.stream().noneMatch(name -> world.status(name).orElseThrow().degraded());
        });
    assertThat(Collections.max(counts)).as("concurrent rebuilds").isEqualTo(2);
    world.heal();
    world.awaitTidy();
    assertThat(world.pool("h1:p").disk().files()).isEmpty();
    for (String name : names) {
      world.verify(name);
    }
  }

  @Test
  void aCopyThatReturnsInTimeIsReAdded() throws IOException {
    UUID array = createAndLoseFirstPool();
    world.run(Duration.ofSeconds(5));
    world.heal();
    world.run(LONG_TIME);

    assertThat(world.poolsOf(array)).containsExactly("h1:p", "h2:p");
    assertThat(world.status("v").orElseThrow().degraded()).isFalse();
  }

  @Test
  void aCopyThatReturnsDuringTheRebuildLeavesNoSpare() throws IOException {
    world.setSyncSpeed(SLOW);
    UUID array = createAndLoseFirstPool();
    world.await("the rebuild runs", () -> isRebuilding("v"));
    world.heal();
    world.write("v");
    world.awaitTidy();

    assertThat(world.poolsOf(array)).containsExactly("h2:p", "h3:p");
    assertThat(world.status("v").orElseThrow().members()).hasSize(2);
    world.verify("v");
  }

  @Tag("slow")
  @Test
  void theNewFileIsDiscardedIfTheOldOneIsReAddedFirst() throws IOException {
    UUID array = createAndLoseFirstPool();
    world.setStepListener(step -> {
      if (step.what().equals("after create")) {
        world.pool("h1:p").setReachable(true);
        step.node().sleep(Duration.ofSeconds(10));
      }
    });
    world.await("the new copy exists", () -> world.poolsOf(array).contains("h3:p"));
    world.awaitTidy();

    assertThat(world.poolsOf(array)).containsExactly("h1:p", "h2:p");
    world.verify("v");
  }

  @Tag("slow")
  @Test
  void theSourceMayFailDuringTheRebuild() throws IOException {
    world.setSyncSpeed(SLOW);
    UUID array = createAndLoseFirstPool();
    awaitRebuildOnAllNodes();
    world.pool("h2:p").setReachable(false);
    world.pool("h1:p").setReachable(true);
    world.run(LONG_TIME);
    assertThat(world.poolsOf(array)).contains("h1:p", "h2:p");

    world.heal();
    world.awaitInSync("v");
    world.verify("v");
  }

  @Tag("slow")
  @Test
  void aReplacementThatIsLostIsReplacedToo() throws IOException {
    world.setSyncSpeed(SLOW);
    UUID array = createAndLoseFirstPool();
    awaitRebuildOnAllNodes();
    world.pool("h3:p").setReachable(false);
    world.write("v");
    world.await(
        "no pool is eligible", () -> world.waits("v").equals(List.of(WaitKind.NO_ELIGIBLE_POOL)));
    world.addPool("h2", "second");
    world.run(LONG_TIME);
    assertThat(world.waits("v")).containsExactly(WaitKind.NO_ELIGIBLE_POOL);

    world.addPool("h4", "p");
    world.awaitInSync("v");
    world.heal();
    world.awaitTidy();
    assertThat(world.poolsOf(array)).containsExactly("h2:p", "h4:p");
    world.verify("v");
  }

  @Test
  void aCopyWithIoErrorsIsReplacedWithoutADelay() throws IOException {
    SimulatedVolumes host = SimulatedVolumes.singleHost(Seeds.first(), 3);
    host.setReplaceAfter(Optional.of(Duration.ofDays(1)));
    UUID array = host.create("v", "h1:p1", "h1:p2");
    host.pool("h1:p1").disk().files().values().forEach(SimulatedPoolFile::breakDown);
    host.write("v");

    host.await("the new copy exists", () -> host.poolsOf(array).contains("h1:p3"));
    host.awaitInSync("v");
    host.verify("v");
    host.await("the unreadable file is kept", () -> host.strays(StrayKind.KEPT).size() == 1);
    host.deleteFile(host.strays(StrayKind.KEPT).getFirst());
    host.awaitTidy();
  }

  @Tag("slow")
  @Test
  void aReplacedFileIsKeptWhileTheCurrentCopiesAreLost() throws IOException {
    UUID array = createAndLoseFirstPool();
    awaitReplacement(array);
    awaitRemovalOfOldMember();
    world.setReplaceAfter(Optional.empty());
    world.pool("h3:p").setReachable(false);
    world.write("v");
    world.pool("h1:p").setReachable(true);
    world.run(LONG_TIME);
    assertThat(world.strays(StrayKind.KEPT)).extracting(StrayFile::pool).containsExactly("h1:p");

    world.pool("h2:p").setReachable(false);
    world.run(LONG_TIME);
    assertThat(world.strays(StrayKind.KEPT)).extracting(StrayFile::pool).containsExactly("h1:p");
    world.heal();
    world.awaitTidy();
    world.verify("v");
  }

  @Test
  void aLostCopyThatOnlyOneNodeHasOpenReturnsAfterAMove() throws IOException {
    world.setReplaceAfter(Optional.empty());
    UUID array = world.create("v", "h1:p", "h2:p");
    world.stopNodes();
    world.pool("h1:p").setReachable(false);
    world.startNodes();
    world.run(Duration.ofSeconds(30));
    // Node 2 restarts while the pool is briefly back, so only that node has the member as faulty.
    world.node(2).process().kill();
    world.run(Duration.ofSeconds(15));
    world.pool("h1:p").setReachable(true);
    world.restart(2);
    world.await("node 2 runs the volume", () -> world.node(2).running("v").isPresent());
    world.pool("h1:p").setReachable(false);
    String old = world.fileOf(array, "h2:p");
    var _ =
        world.call(
            world.node(1),
            node -> node.volumes().replaceMember("v", old, Optional.of("h3:p"), false));
    world.run(Duration.ofSeconds(15));

    world.heal();
    world.awaitInSync("v");
    world.verify("v");
  }

  /** Returns the node that is paused after it has decided to remove the file in h1:p. */
  private SimulatedNodeProcess pauseBeforeRemovalAndLoseACopy() throws IOException {
    awaitReplacement(createAndLoseFirstPool());
    world.setReplaceAfter(Optional.empty());
    var remover = new CompletableFuture<SimulatedNodeProcess>();
    world.setStepListener(step -> {
      if (step.what().equals("before remove") && remover.complete(step.node())) {
        step.node().process().pause();
      }
    });
    world.pool("h1:p").setReachable(true);
    world.await("the removal is decided", remover::isDone);
    world.pool("h3:p").setReachable(false);
    return remover.join();
  }

  @Tag("slow")
  @Test
  void theLateRemovalOfAnExpelledNodeIsRefused() throws IOException {
    SimulatedNodeProcess remover = pauseBeforeRemovalAndLoseACopy();
    world.run(Duration.ofSeconds(40));
    remover.process().resume();
    world.run(Duration.ofSeconds(30));
    assertThat(world.pool("h1:p").disk().files()).as("the replaced file").hasSize(1);
    world.heal();
    world.awaitTidy();
    world.verify("v");
  }

  @Tag("slow")
  @Test
  void aLateRemovalWithoutATicketIsRefusedWhileNoNodeRunsTheVolume() throws IOException {
    world.pool("h1:p").disableTickets();
    SimulatedNodeProcess remover = pauseBeforeRemovalAndLoseACopy();
    world.pool("h2:p").setReachable(false);
    List<Integer> others =
        Stream.of(1, 2, 3).filter(id -> !world.node(id).equals(remover)).toList();
    others.forEach(id -> world.node(id).process().kill());
    world.run(Duration.ofSeconds(15));
    for (int id : others) {
      world.restart(id);
    }
    world.run(Duration.ofSeconds(40));
    remover.process().resume();
    world.run(Duration.ofSeconds(5));
    assertThat(world.pool("h1:p").disk().files()).as("the replaced file").hasSize(1);
  }

  @Test
  void aCopyThatIsLostDuringARemovalIsRecovered() throws IOException {
    SimulatedNodeProcess remover = pauseBeforeRemovalAndLoseACopy();
    world.run(Duration.ofSeconds(2));
    remover.process().resume();
    world.await("the file is removed", () -> world.pool("h1:p").disk().files().isEmpty());
    world.write("v");
    world.heal();
    world.awaitInSync("v");
    world.verify("v");
  }

  @Test
  void aReplacedFileIsKeptIfAnIdleArrayHasLostItsCopies() throws IOException {
    SimulatedVolumes host = SimulatedVolumes.singleHost(Seeds.first(), 3);
    UUID array = host.create("v", "h1:p1", "h1:p2");
    host.pool("h1:p1").setReachable(false);
    host.write("v");
    host.await(
        "the old copy is in the trash", () -> !host.strays(StrayKind.PENDING_REMOVAL).isEmpty());
    host.run(LONG_TIME);
    host.setReplaceAfter(Optional.empty());
    for (String pool : List.of("h1:p2", "h1:p3")) {
      host.pool(pool).disk().files().values().forEach(SimulatedPoolFile::breakDown);
    }
    host.pool("h1:p1").setReachable(true);
    host.run(LONG_TIME);

    assertThat(host.poolsOf(array)).as("the last readable copy").contains("h1:p1");
  }

  @Test
  void aReplacedFileIsKeptIfBothCurrentCopiesAreDamaged() throws IOException {
    SimulatedVolumes host = SimulatedVolumes.singleHost(Seeds.first(), 3);
    UUID array = host.create("v", "h1:p1", "h1:p2");
    host.pool("h1:p1").setReachable(false);
    host.write("v");
    host.await(
        "the old copy is in the trash", () -> !host.strays(StrayKind.PENDING_REMOVAL).isEmpty());
    host.stopNodes();
    host.startNodes();
    host.run(LONG_TIME);
    for (String pool : List.of("h1:p2", "h1:p3")) {
      host.pool(pool)
          .disk()
          .files()
          .values()
          .forEach(file -> file.poke(SimulatedVolumes.DATA_OFFSET, new byte[] {1}));
    }
    host.execute(node -> node.check("v"));
    host.run(Duration.ofSeconds(10));
    host.pool("h1:p1").setReachable(true);
    host.run(LONG_TIME);

    assertThat(host.poolsOf(array)).contains("h1:p1");
    awaitRecovery(host, Exemption.BETTER_COPY);
    assertThat(host.strays(StrayKind.KEPT)).hasSize(1);
  }

  @Test
  void aReplacedFileThatWasUsedAloneIsKept() throws IOException {
    SimulatedVolumes host = SimulatedVolumes.singleHost(Seeds.first(), 3);
    UUID array = host.create("v", "h1:p1", "h1:p2");
    SimulatedPool lost = host.pool("h1:p1");
    SimulatedPool.Disk taken = lost.disk().copy();
    lost.setReachable(false);
    host.write("v");
    host.await(
        "the old copy is in the trash", () -> !host.strays(StrayKind.PENDING_REMOVAL).isEmpty());

    // Another host starts the volume from that disk alone, and writes to it.
    SimulatedVolumes elsewhere = SimulatedVolumes.singleHost(Seeds.first() + 1, 0);
    elsewhere.addPool("h1", "p1", taken);
    elsewhere.adopt("v", Optional.empty());
    elsewhere.execute(node -> {
      node.startByOperator("v", false);
      node.running("v")
          .orElseThrow()
          .clientDevice()
          .write(0, ByteBuffer.allocate(4096).putLong(0, -1));
    });
    lost.disk().files().replaceAll((_, _) -> List.copyOf(taken.files().values()).getFirst().copy());
    lost.setReachable(true);
    host.run(LONG_TIME);

    assertThat(host.poolsOf(array)).as("the diverged file").contains("h1:p1");
    awaitRecovery(host, Exemption.UNKNOWN_CONTENTS);
    assertThat(host.strays(StrayKind.KEPT)).hasSize(1);
  }

  @Test
  void aKeptFileGetsANewNameBeforeItIsUsedAgain() throws IOException {
    UUID array = createAndLoseFirstPool();
    awaitReplacement(array);
    awaitRemovalOfOldMember();
    world.setReplaceAfter(Optional.empty());
    world.pool("h3:p").setReachable(false);
    world.write("v");
    world.pool("h1:p").setReachable(true);
    String kept = world.fileOf(array, "h1:p");

    String disk = world.call(world.anyNode(), node -> node.volumes().reclaim(kept));

    assertThat(disk).isNotEqualTo(kept).isEqualTo(world.fileOf(array, "h1:p"));
    assertThat(world.record("v").orElseThrow().trash()).isEmpty();
    String again = world.call(world.anyNode(), node -> node.volumes().reclaim(disk));
    assertThat(again).isEqualTo(disk);
  }

  @Test
  void aMemberThatAnOperatorFailedIsNeitherReplacedNorDiscarded() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    String failed = world.fileOf(array, "h1:p");
    world.execute(node -> node.running("v").orElseThrow().mirror().members().fail(failed));
    world.run(LONG_TIME);
    assertThat(world.poolsOf(array)).as("after an operator's fail").containsExactly("h1:p", "h2:p");
    assertThat(world.waits("v")).containsExactly(WaitKind.OPERATOR_NEEDED);

    awaitRecovery(world, Exemption.EXCLUDED_MEMBER);
    world.execute(node -> node.volumes().addMember("v", "h3:p", false));
    world.awaitInSync("v");
    world.execute(node -> node.running("v").orElseThrow().members().remove(failed));
    world.run(LONG_TIME);
    assertThat(world.strays(StrayKind.KEPT)).extracting(StrayFile::pool).containsExactly("h1:p");
    world.deleteFile(world.strays(StrayKind.KEPT).getFirst());
    world.awaitTidy();
    world.verify("v");
  }

  @Test
  void aMemberThatAnOperatorFailsDuringItsReplacementIsNotDiscarded() throws IOException {
    world.setSyncSpeed(SLOW);
    UUID array = createAndLoseFirstPool();
    world.await("the rebuild runs", () -> isRebuilding("v"));
    world.execute(node ->
        node.running("v").orElseThrow().mirror().members().fail(world.fileOf(array, "h1:p")));
    world.heal();
    world.awaitInSync("v");
    world.run(LONG_TIME);

    assertThat(world.poolsOf(array)).as("after an operator's fail").contains("h1:p");
  }

  @Test
  void aMemberThatWasLeftOutIsNotReplaced() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    world.stopNodes();
    world.pool("h1:p").setReachable(false);
    world.startNodes();
    world.execute(node -> node.startByOperator("v", false));
    world.run(LONG_TIME);

    assertThat(world.poolsOf(array)).as("after a start with --run").containsExactly("h1:p", "h2:p");
    assertThat(world.waits("v")).containsExactly(WaitKind.OPERATOR_NEEDED);
  }

  @Test
  void aSingleHostThatIsKilledRightAfterAFailureHealsTheVolume() throws IOException {
    SimulatedVolumes host = SimulatedVolumes.singleHost(Seeds.first(), 3);
    UUID array = host.create("v", "h1:p1", "h1:p2");
    host.pool("h1:p1").setReachable(false);
    host.write("v");
    host.stopNodes();
    host.heal();
    host.run(LONG_TIME);

    assertThat(host.waits("v")).as("after a kill").isEmpty();
    assertThat(host.status("v").orElseThrow().degraded()).isFalse();
    assertThat(host.poolsOf(array)).containsExactly("h1:p1", "h1:p2");
    host.verify("v");
  }

  @Test
  void aMemberWithoutARecordedCauseIsNotReplaced() throws IOException {
    SimulatedVolumes host = SimulatedVolumes.singleHost(Seeds.first(), 3);
    UUID array = host.create("v", "h1:p1", "h1:p2");
    host.pool("h1:p1").setReachable(false);
    host.write("v");
    host.run(Duration.ofSeconds(2));
    host.stopNodes();
    MoreFiles.deleteRecursively(Path.of(host.node(1).stateFile() + ".failures"));
    host.startNodes();
    host.run(LONG_TIME);

    assertThat(host.poolsOf(array))
        .as("without a recorded cause")
        .containsExactly("h1:p1", "h1:p2");
    assertThat(host.waits("v")).containsExactly(WaitKind.OPERATOR_NEEDED);
  }

  @Test
  void drainingAPoolNeverLowersRedundancy() throws IOException {
    world.setReplaceAfter(Optional.empty());
    world.setSyncSpeed(SLOW);
    UUID array = world.create("v", "h1:p", "h2:p");
    world.execute(node -> node.volumes().setDrained("h1:p", true));
    world.await(
        "the pool is empty",
        () -> {
          assertThat(world.status("v").orElseThrow().degraded()).isFalse();
          return !world.poolsOf(array).contains("h1:p");
        });

    world.verify("v");
    assertThat(world.call(world.anyNode(), world.creating("w")).pools())
        .containsExactly("h2:p", "h3:p");
  }
}
