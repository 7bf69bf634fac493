package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.node.simulation.VolumeCrashSimulationTest.Fault;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.CreatedVolume;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Simulates clones, imports and exports with damaged snapshots, and with a fault at every step. */
@Tag("slow")
@SimulatesNodes
class VolumeCopySimulationTest {
  /** An ordinary build tests a sample of the steps, and a full run tests all of them. */
  private static final int STRIDE = Seeds.isFullRun() ? 1 : 7;

  private static final int BLOCK = 4096;
  private static final int SIZE = (int) SimulatedVolumes.SIZE;
  private static final VolumeCopies.Source SNAPSHOT = new VolumeCopies.Source("v", "s", "h1");

  /** The blocks with data, which are far enough apart to be read and written separately. */
  private static final List<Integer> BLOCKS = List.of(20, 40, 50, 63);

  private static final byte[] IMAGE = image();

  private static byte[] image() {
    ByteBuffer image = ByteBuffer.allocate(SIZE);
    for (int block : BLOCKS) {
      byte[] data = new byte[BLOCK];
      new SplittableRandom(block).nextBytes(data);
      image.put(block * BLOCK, data);
    }
    return image.array();
  }

  private static VolumeRequest request(String name, String... pools) {
    return new VolumeRequest(name, 0, 2, 0, List.of(pools), false);
  }

  private static SimulatedVolumes.Command<CreatedVolume> importing(String name, String... pools) {
    return node ->
        node.volumes()
            .copies()
            .importImage(
                request(name, pools),
                SIZE,
                SIZE,
                sink -> sink.accept(0, ByteBuffer.wrap(IMAGE)),
                false);
  }

  private static SimulatedVolumes.Command<VolumeCopies.Cloned> cloning(String... pools) {
    return node ->
        node.volumes().copies().cloneSnapshot(request("c", pools), SNAPSHOT, (_, _) -> {}, false);
  }

  private static String pool(SimulatedVolumes world, int index) {
    return world.pools().get(index).label();
  }

  /** Leaves only the snapshot {@code v@s} of the image, in the first two pools. */
  private static SimulatedVolumes withSnapshot(SimulatedVolumes world) throws IOException {
    var _ = world.call(world.anyNode(), importing("v", pool(world, 0), pool(world, 1)));
    world.awaitInSync("v");
    var _ =
        world.call(
            world.nodeRunning("v"), node -> node.volumes().snapshots().create("v", "s", false));
    world.delete("v");
    world.awaitTidy();
    return world;
  }

  private static SimulatedPoolFile imageIn(SimulatedVolumes world, int pool) {
    return world.pools().get(pool).disk().images().values().iterator().next().image();
  }

  private static List<CopyFault> assertExportIsCorrect(SimulatedVolumes world) throws IOException {
    ByteBuffer exported = ByteBuffer.allocate(SIZE);
    List<CopyFault> faults =
        world.call(
            world.anyNode(),
            node -> {
              try (SnapshotReader reader = node.volumes().copies().open(SNAPSHOT)) {
                reader.transferTo((offset, data) -> exported.position((int) offset).put(data));
                return reader.faults();
              }
            });
    assertThat(Arrays.mismatch(exported.array(), IMAGE))
        .as("the first wrong byte of the export")
        .isNegative();
    return faults;
  }

  /** Checks that every file that has or could get a final name holds the whole image. */
  private static void assertFinalFilesAreComplete(SimulatedVolumes world) {
    for (SimulatedPool pool : world.pools()) {
      pool.disk()
          .files()
          .forEach((name, file) -> {
            if (!name.temporary()) {
              assertThat(Arrays.mismatch(file.peek(SimulatedVolumes.DATA_OFFSET, SIZE), IMAGE))
                  .as("the first wrong byte of a member")
                  .isNegative();
            }
          });
    }
  }

  static Stream<Arguments> faults() {
    return Seeds.of(1)
        .boxed()
        .flatMap(seed -> Stream.of(Fault.values()).map(fault -> Arguments.of(fault, seed)));
  }

  @ParameterizedTest
  @MethodSource("faults")
  void anInterruptedCopyLeavesACompleteVolumeOrNone(Fault fault, long seed) throws IOException {
    SimulatedVolumes world = withSnapshot(fault.world(seed));
    // The clone shares the blocks of one image, and copies them to the third pool.
    List<SimulatedVolumes.Command<?>> commands =
        List.of(
            cloning(pool(world, 0), pool(world, 2)),
            importing("c", pool(world, 1), pool(world, 2)));
    for (SimulatedVolumes.Command<?> command : commands) {
      int step = Math.floorMod(seed + fault.name().hashCode(), STRIDE);
      for (boolean interrupted = true; interrupted; step += STRIDE) {
        world.setCountsFileWrites(step < 20);
        interrupted = VolumeCrashSimulationTest.interrupt(world, fault, step, command, () -> true);
        world.setCountsFileWrites(false);
        world.awaitTidy();
        assertFinalFilesAreComplete(world);
        assertThat(world.files().size()).isIn(0, 2);
        if (world.record("c").isPresent()) {
          world.awaitInSync("c");
          world.delete("c");
          world.awaitTidy();
        }
        world.run(Duration.ofSeconds(6)); // All nodes list a pool that was lost again.
      }
      assertThat(step).isGreaterThanOrEqualTo(20);
    }
    assertThat(assertExportIsCorrect(world)).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "after create",
        "before a write at " + ((1 << 20) + 40 * BLOCK),
        "before rename",
        "after rename"
      })
  void nothingPartialRemainsIfZooKeeperIsErasedAfterACrash(String lastStep) throws IOException {
    SimulatedVolumes world = withSnapshot(SimulatedVolumes.cluster(Seeds.first(), 3));
    SimulatedNodeProcess creator = world.anyNode();
    world.setCountsFileWrites(true);
    world.setStepListener(step -> {
      if (step.what().equals(lastStep)) {
        world.nodes().forEach(node -> node.process().kill());
      }
    });
    var _ = world.submit(creator, cloning("h1:p", "h3:p"));
    world.await("the step is reached", () -> creator.process().isKilled());
    world.setStepListener(_ -> {});
    world.setCountsFileWrites(false);
    assertThat(world.files()).anyMatch(file -> file.endsWith(".tmp"));

    world.eraseZooKeeper();
    world.startNodes();

    world.await(
        "the temporary files are removed",
        () -> world.files().stream().noneMatch(file -> file.endsWith(".tmp")));
    assertFinalFilesAreComplete(world);
    assertThat(world.files()).hasSize(lastStep.equals("after rename") ? 1 : 0);
    assertThat(assertExportIsCorrect(world)).isEmpty();
    if (world.files().isEmpty()) {
      var _ = world.call(world.anyNode(), cloning());
      assertFinalFilesAreComplete(world);
      assertThat(world.files()).hasSize(2);
    }
  }

  @Test
  void damagedCopiesYieldCorrectDataOrAFailure() throws IOException {
    SimulatedVolumes world = withSnapshot(SimulatedVolumes.cluster(Seeds.first(), 3));
    world.pools().forEach(SimulatedPool::disableBuilds);
    imageIn(world, 0).local().writeZeroes(20 * BLOCK, BLOCK, WriteOption.NONE);
    imageIn(world, 0).poke(63 * BLOCK + 9, new byte[] {1, 2, 3});
    imageIn(world, 1).poke(40 * BLOCK + 9, new byte[] {1, 2, 3});
    imageIn(world, 1).poke(30 * BLOCK, new byte[] {1});

    assertThat(assertExportIsCorrect(world)).isNotEmpty();
    VolumeCopies.Cloned clone = world.call(world.anyNode(), cloning());
    assertFinalFilesAreComplete(world);
    assertThat(clone.volume().pools()).containsExactlyInAnyOrder("h1:p", "h2:p");
    assertThat(clone.faults()).hasSize(2);
    world.delete("c");

    imageIn(world, 1).local().writeZeroes(20 * BLOCK, BLOCK, WriteOption.NONE);
    assertThatThrownBy(() -> assertExportIsCorrect(world)).isInstanceOf(ArrayException.class);
    assertThatThrownBy(() -> world.call(world.anyNode(), cloning()))
        .isInstanceOf(ArrayException.class);
    world.awaitTidy();
    assertThat(world.files()).isEmpty();
  }

  @Test
  void damageIsRememberedUntilItsPoolCanRecordIt() throws IOException {
    SimulatedVolumes world = withSnapshot(SimulatedVolumes.cluster(Seeds.first(), 3));
    SimulatedPool pool = world.pools().get(1);
    SimulatedVolumes.Command<Integer> intactCopies =
        node -> node.volumes().snapshots().find("v", "s").intactCopies().size();
    pool.disableBuilds();
    pool.setComparesImages(false);
    imageIn(world, 1).poke(40 * BLOCK + 9, new byte[] {1, 2, 3});

    var _ =
        world.call(
            world.node(1),
            node -> node.volumes().copies().checker().checkOne("v", "s", (_, _) -> {}));
    assertThat(world.call(world.node(1), intactCopies)).isOne();

    pool.setComparesImages(true);
    world.await("the pool has the mark", () -> pool.images().list().getFirst().damaged());
    world.stopNodes();
    world.eraseZooKeeper();
    world.startNodes();
    world.run(Duration.ofSeconds(6)); // All nodes list the pools again.
    assertThat(world.call(world.node(2), intactCopies)).isOne();
  }

  @Test
  void aCloneIsCopiedIntoAPoolThatTheSnapshotHasJustLeft() throws IOException {
    SimulatedVolumes world = withSnapshot(SimulatedVolumes.cluster(Seeds.first(), 2));
    SimulatedPool left = world.pools().getFirst();
    left.disableBuilds();
    VolumeCopies.Progress removal = (_, _) -> left.disk().images().clear();

    VolumeCopies.Cloned clone =
        world.call(
            world.anyNode(),
            node -> node.volumes().copies().cloneSnapshot(request("c"), SNAPSHOT, removal, false));

    assertThat(clone.volume().pools()).containsExactlyInAnyOrder("h1:p", "h2:p");
    assertFinalFilesAreComplete(world);
  }

  @Test
  void aCloneWithOnePoolGetsItsSecondMemberLater() throws IOException {
    SimulatedVolumes world = withSnapshot(SimulatedVolumes.cluster(Seeds.first(), 2));
    world.setReplaceAfter(Optional.empty());
    world.pool("h2:p").setReachable(false);
    CreatedVolume clone = world.call(world.anyNode(), cloning()).volume();
    UUID array = clone.record().uuid();
    assertThat(clone.pools()).containsExactly("h1:p");
    world.await("it runs", () -> world.status("c").isPresent());
    assertThat(world.status("c").orElseThrow().degraded()).isTrue();
    world.stopNodes();
    world.startNodes();

    world.heal();
    world.awaitInSync("c");
    world.awaitTidy();
    assertThat(world.poolsOf(array)).containsExactly("h1:p", "h2:p");
    assertFinalFilesAreComplete(world);
  }

  @Test
  void aSlowCloneHoldsOnlyItsNameAndItsSnapshot() throws IOException {
    SimulatedVolumes world = withSnapshot(SimulatedVolumes.cluster(Seeds.first(), 3));
    var resume = new CompletableFuture<Boolean>();
    var copying = new AtomicBoolean();
    VolumeCopies.Progress stalling =
        (done, _) -> {
          if (done > 0) {
            copying.set(true);
            boolean _ = resume.join();
          }
        };
    CompletableFuture<?> clone =
        world.submit(
            world.node(1),
            node -> node.volumes().copies().cloneSnapshot(request("c"), SNAPSHOT, stalling, false));
    world.await("the clone is copying", copying::get);

    var _ = world.call(world.node(1), importing("other"));
    assertThatThrownBy(() -> world.call(world.node(2), importing("c")))
        .isInstanceOf(ArrayException.class);
    assertThatThrownBy(() ->
            world.call(world.node(2), node -> node.volumes().snapshots().delete("v", "s", false)))
        .isInstanceOf(ArrayException.class);
    world.run(Duration.ofSeconds(40));
    resume.complete(true);

    world.await("the clone has ended", clone::isDone);
    assertThat(clone).isCompleted();
    assertFinalFilesAreComplete(world);
    world.execute(node -> node.volumes().snapshots().delete("v", "s", false));
  }
}
