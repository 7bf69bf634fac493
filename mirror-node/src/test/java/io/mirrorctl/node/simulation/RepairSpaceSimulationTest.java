package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.BLOCK;
import static io.mirrorctl.node.simulation.SimulatedVolumes.DATA_OFFSET;
import static io.mirrorctl.node.simulation.VolumeLivenessChecker.awaitRecovery;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.node.simulation.VolumeLivenessChecker.Exemption;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests that rebuilds, catch-ups, imports and clones leave space to the running volumes. The third
 * pool is overcommitted and has 100 MiB, so that each MiB is one percent.
 */
@Tag("slow")
@SimulatesNodes
class RepairSpaceSimulationTest {
  private static final int MIB = 1 << 20;
  private static final int SIZE = 24 * MIB;
  private static final Duration LONG_TIME = Duration.ofSeconds(20);

  private SimulatedVolumes world;
  private SimulatedPool tight;
  private int createdFiles;
  private long peakBytes;
  private Runnable onStep = () -> {};
  private Runnable onFirstBlock = () -> {};

  private void start(SimulatedVolumes next, int foreignMib) {
    world = next;
    world.setReplaceAfter(Optional.of(Duration.ofSeconds(1)));
    tight = pool(3);
    tight.setCapacity(100 * MIB);
    tight.setOvercommit(100);
    occupy(foreignMib);
    world.setCountsFileWrites(true);
    world.setStepListener(step -> {
      if (step.what().equals("after create") && step.pool().equals(Optional.of(tight))) {
        createdFiles++;
      }
      if (step.what().equals("before a write at " + DATA_OFFSET)) {
        onFirstBlock.run();
      }
      onStep.run();
      peakBytes = Math.max(peakBytes, tight.usedBytes());
    });
  }

  private void start(int foreignMib) {
    start(SimulatedVolumes.singleHost(Seeds.first(), 3), foreignMib);
  }

  private SimulatedPool pool(int number) {
    return world.pools().get(number - 1);
  }

  private void occupy(int mib) {
    tight.setForeignBytes((long) mib * MIB);
  }

  private SimulatedPoolFile fileIn(int pool) {
    return Iterables.getOnlyElement(pool(pool).disk().files().values());
  }

  private VolumeRequest request(String name, int otherPool) {
    return new VolumeRequest(
        name, SIZE, 2, 0, List.of(pool(2).label(), pool(otherPool).label()), false);
  }

  /** Creates a volume in the second pool and another one. */
  private void create(String name, int otherPool, int dataMib) throws IOException {
    world.execute(node -> node.volumes().create(request(name, otherPool), false));
    world.awaitInSync(name);
    write(name, dataMib, MIB, MIB);
  }

  private ByteBuffer data(int length) {
    byte[] data = new byte[length];
    Arrays.fill(data, (byte) (1 + world.nextValue() % 255));
    return ByteBuffer.wrap(data);
  }

  private void write(String name, int count, int length, long distance) throws IOException {
    world.execute(node -> {
      for (int i = 0; i < count; i++) {
        node.running(name).orElseThrow().clientDevice().write(i * distance, data(length));
      }
    });
  }

  private void lose(int pool, String... volumes) throws IOException {
    pool(pool).setReachable(false);
    for (String name : volumes) {
      write(name, 1, BLOCK, 0);
    }
  }

  /** Lets other files grow as soon as a copy has written its first MiB. */
  private void occupyDuringCopy(int mib) {
    long before = tight.usedBytes();
    onStep =
        () -> {
          if (tight.usedBytes() > before + MIB) {
            occupy(mib);
            onStep = () -> {};
          }
        };
  }

  private void assertGaveWay() {
    assertThat(peakBytes).as("the highest use").isLessThan(100L * MIB);
    assertThat(tight.disk().files()).as("the unfinished files").isEmpty();
    assertThat(createdFiles).as("the attempts").isEqualTo(1);
  }

  private void assertRecovers() {
    awaitRecovery(world);
    for (long at = DATA_OFFSET; at < DATA_OFFSET + SIZE; at += MIB) {
      assertThat(Arrays.mismatch(fileIn(2).peek(at, MIB), fileIn(3).peek(at, MIB))).isNegative();
    }
  }

  @Test
  void aRebuildStartsOnlyWhereItsDataFits() throws IOException {
    start(89);
    create("v", 1, 2);
    assertThatThrownBy(
            () ->
                world.execute(node ->
                    node.volumes().replaceMember("v", "h1:p1", Optional.of("h1:p3"), false)),
            "the move is refused")
        .isInstanceOf(ArrayException.class);
    world.execute(node -> node.volumes().setDrained("h1:p1", true));
    awaitRecovery(world, Exemption.NO_ROOM);
    lose(1, "v");
    assertThatThrownBy(() -> world.execute(node -> node.volumes().addMember("v", "h1:p3", false)))
        .isInstanceOf(ArrayException.class);
    world.run(LONG_TIME);
    assertThat(createdFiles).isZero();

    occupy(87);
    assertRecovers();
  }

  @Test
  void concurrentRebuildsDoNotCountOnTheSameRoom() throws IOException {
    start(87);
    create("v", 1, 2);
    create("w", 1, 2);
    world.setReplaceAfter(Optional.empty());
    lose(1, "v", "w");
    world.run(Duration.ofSeconds(3));
    world.setReplaceAfter(Optional.of(Duration.ZERO));
    world.run(LONG_TIME);

    assertThat(createdFiles).as("the attempts").isEqualTo(1);
    awaitRecovery(world, Exemption.NO_ROOM);
  }

  @Test
  void aPoolThatBacksItsPromisesTakesItsRebuildAboveTheLimits() throws IOException {
    start(899);
    tight.setCapacity(1000 * MIB);
    tight.setOvercommit(1);
    create("v", 1, 6);
    occupyDuringCopy(960);
    lose(1, "v");
    assertRecovers();
  }

  private void rebuildWhileThePoolFills() throws IOException {
    create("v", 1, 10);
    occupyDuringCopy(91);
    lose(1, "v");
    world.await("the rebuild starts", () -> createdFiles > 0);
    world.setReplaceAfter(Optional.of(Duration.ofDays(1)));
    world.run(LONG_TIME);
    assertGaveWay();
    write("v", 1, MIB, 0);

    occupy(78);
    assertRecovers();
  }

  @Test
  void aRebuildGivesWayAndResumes() throws IOException {
    start(78);
    rebuildWhileThePoolFills();
  }

  @Test
  void aRebuildInAClusterGivesWayAndResumes() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 3), 78);
    rebuildWhileThePoolFills();
  }

  @Test
  void anAddedCopyGivesWayAndTheFailedMemberIsKept() throws IOException {
    start(78);
    create("v", 1, 6);
    String old = world.fileOf(world.record("v").orElseThrow().uuid(), "h1:p1");
    world.execute(node -> node.running("v").orElseThrow().mirror().members().fail(old));
    occupyDuringCopy(91);
    world.execute(node -> node.volumes().addMember("v", "h1:p3", false));
    pool(1).setFull(true);
    world.run(LONG_TIME);
    assertGaveWay();

    occupy(78);
    world.awaitInSync("v");
    world.run(LONG_TIME);
    assertThat(fileIn(1).allocated()).isGreaterThan(6L * MIB);
  }

  @Test
  void aCopyThatOutgrowsItsSourceIsNotRepeated() throws IOException {
    start(88);
    create("v", 1, 1);
    fileIn(2).hideHoles();
    lose(1, "v");
    world.run(LONG_TIME);

    assertThat(createdFiles).as("the attempts").isEqualTo(1);
    assertGaveWay();
    assertThat(world.waits("v")).containsExactly(WaitKind.NO_ELIGIBLE_POOL);
  }

  @Test
  void aRebuildPreservesSmallHoles() throws IOException {
    start(88);
    create("v", 1, 0);
    write("v", 32, BLOCK, 16 * BLOCK);
    lose(1, "v");

    assertRecovers();
    assertThat(fileIn(3).allocated()).as("the size of the copy").isLessThan(MIB);
  }

  @Test
  void aReturningMemberWaitsForRoomAndKeepsItsData() throws IOException {
    start(80);
    world.setReplaceAfter(Optional.empty());
    create("v", 3, 1);
    lose(3, "v");
    write("v", 4, MIB, MIB);
    byte[] before = fileIn(3).peek(0, 2 * MIB);
    occupy(93);
    tight.heal();
    world.run(LONG_TIME);
    assertThat(Arrays.mismatch(fileIn(3).peek(0, 2 * MIB), before))
        .as("the first change")
        .isNegative();

    occupy(90);
    assertRecovers();
  }

  @Test
  void aCatchUpGivesWayAndResumesInTheSameFile() throws IOException {
    start(80);
    world.setReplaceAfter(Optional.empty());
    create("v", 3, 1);
    lose(3, "v");
    write("v", 10, MIB, MIB);
    // A step that has been admitted is finished, so the peak depends on the step in which this
    // occurs.
    onFirstBlock = () -> occupy(91);
    tight.heal();
    world.run(LONG_TIME);
    assertThat(peakBytes).isBetween(95L * MIB, 96L * MIB);
    onFirstBlock = () -> {};

    occupy(80);
    assertRecovers();
    assertThat(createdFiles).isEqualTo(1);
  }

  @Test
  void aSmallCatchUpInAFullPoolWritesOnlyWhatDiffers() throws IOException {
    start(80);
    world.setReplaceAfter(Optional.empty());
    create("v", 3, 2);
    lose(3, "v");
    world.execute(node ->
        node.running("v").orElseThrow().clientDevice().discard(2 * BLOCK, BLOCK, WriteOption.NONE));
    occupy(95);
    long before = fileIn(3).writtenBytes();
    tight.heal();

    assertRecovers();
    assertThat(fileIn(3).writtenBytes() - before).as("the written bytes").isLessThan(MIB);
  }

  private boolean isDegraded(String name) {
    return world.status(world.anyNode(), name).orElseThrow().degraded();
  }

  @Test
  void aReturningMemberNeedsRoomOnlyForItsDirtyChunks() throws IOException {
    start(1780);
    tight.setCapacity(2000L * MIB);
    world.setReplaceAfter(Optional.empty());
    var large = new VolumeRequest("v", 256 * MIB, 2, 0, List.of("h1:p2", "h1:p3"), false);
    world.execute(node -> node.volumes().create(large, false));
    world.awaitInSync("v");
    fileIn(2).setSurplusBytes(200 * MIB);
    lose(3, "v");
    world.run(Duration.ofSeconds(3));
    tight.heal();
    assertRecovers();
  }

  @Test
  void successiveCatchUpsShareOneLimit() throws IOException {
    start(80);
    world.setReplaceAfter(Optional.empty());
    create("v", 3, 0);
    occupy(95);
    for (int count = 1; count <= 2; count++) {
      lose(3, "v");
      write("v", count, 400 << 10, MIB);
      tight.heal();
      world.run(LONG_TIME);
      assertThat(isDegraded("v")).isEqualTo(count == 2);
    }
    occupy(90);
    assertRecovers();
  }

  @Test
  void anAttemptThatCannotBeRemovedResumesInTheSameFile() throws IOException {
    start(78);
    create("v", 1, 10);
    world.stopNodes();
    world.startNodes();
    world.run(LONG_TIME);
    fileIn(1).poke(DATA_OFFSET + MIB, new byte[] {0});
    fileIn(2).poke(DATA_OFFSET + MIB, new byte[] {0});
    world.execute(node -> node.check("v"));
    world.run(LONG_TIME);
    occupyDuringCopy(89);
    lose(1, "v");
    world.run(LONG_TIME);
    assertThat(world.waits("v")).containsExactly(WaitKind.NO_ELIGIBLE_POOL);
    occupy(82);
    world.awaitInSync("v");
    assertThat(createdFiles).isEqualTo(1);
  }

  private void rebuildWithoutListings() throws IOException {
    create("v", 1, 1);
    fileIn(2).hideHoles();
    lose(1, "v");
    onFirstBlock = () -> tight.setLists(false);
    world.run(LONG_TIME);
  }

  @Test
  void aRebuildKeepsItsLimitWithoutListings() throws IOException {
    start(85);
    rebuildWithoutListings();
    assertThat(peakBytes).isBetween(89L * MIB, 96L * MIB);
  }

  @Test
  void aPoolThatBacksItsPromisesNeedsNoListings() throws IOException {
    start(50);
    rebuildWithoutListings();
    assertThat(isDegraded("v")).isFalse();
  }

  @Test
  void aReturningAttemptIsCountedOnce() throws IOException {
    start(78);
    create("v", 1, 10);
    lose(1, "v");
    onFirstBlock =
        () -> {
          world.setReplaceAfter(Optional.empty());
          tight.setReachable(false);
        };
    world.run(LONG_TIME);
    onFirstBlock = () -> {};
    // After a restart, the file is missing instead of faulty.
    world.stopNodes();
    world.startNodes();
    world.run(LONG_TIME);
    assertThat(isDegraded("v")).isTrue();
    occupy(83);
    tight.heal();
    assertRecovers();
    assertThat(createdFiles).isEqualTo(1);
  }

  @Test
  void anAddedCopyIsNotReplacedWhileReplacementIsOff() throws IOException {
    start(78);
    world.setReplaceAfter(Optional.empty());
    create("v", 1, 10);
    String old = world.fileOf(world.record("v").orElseThrow().uuid(), "h1:p1");
    world.execute(node -> node.running("v").orElseThrow().mirror().members().fail(old));
    occupyDuringCopy(89);
    world.execute(node -> node.volumes().addMember("v", "h1:p3", false));
    world.run(LONG_TIME);
    assertThat(isDegraded("v")).isTrue();
    occupy(78);
    world.awaitInSync("v");
    assertThat(createdFiles).isEqualTo(1);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aCatchUpInAFullPoolFirstAppliesTheTrimsThatItMissed(boolean isClustered) throws IOException {
    start(
        isClustered
            ? SimulatedVolumes.cluster(Seeds.first(), 3)
            : SimulatedVolumes.singleHost(Seeds.first(), 3),
        80);
    world.setReplaceAfter(Optional.empty());
    create("v", 3, 0);
    world.execute(node -> {
      BlockDevice device = node.running("v").orElseThrow().clientDevice();
      for (long at = 16 * MIB; at < SIZE; at += MIB) {
        device.write(at, data(MIB));
      }
      tight.setForeignBytes(100 * MIB - fileIn(3).allocated());
      device.write(0, data(MIB));
      device.discard(16 * MIB + BLOCK, 8 * MIB - 2 * BLOCK, WriteOption.NONE);
    });
    assertThat(isDegraded("v")).isTrue();
    write("v", 5, MIB, MIB);
    // Deleting the reserve frees less than the missed writes need.
    tight.setForeignBytes(98 * MIB - fileIn(3).allocated());
    assertRecovers();
    assertThat(tight.usedBytes()).isLessThan(96L * MIB);
  }

  private SimulatedVolumes.Command<?> importing(String name, long dataBytes, ImageSource image) {
    return node ->
        node.volumes().copies().importImage(request(name, 3), SIZE, dataBytes, image, false);
  }

  @Test
  void anImportOrACopyingCloneIsRefusedUnlessItsDataFits() throws IOException {
    start(88);
    create("v", 1, 2);
    world.execute(node -> node.volumes().snapshots().create("v", "s", false));
    var source = new VolumeCopies.Source("v", "s", "h1");
    SimulatedVolumes.Action cloning =
        node -> node.volumes().copies().cloneSnapshot(request("c", 3), source, (_, _) -> {}, false);

    assertThatThrownBy(() -> world.execute(cloning), "the clone is refused")
        .isInstanceOf(ArrayException.class);
    assertThatThrownBy(() -> world.call(world.anyNode(), importing("i", 2 * MIB, _ -> {})))
        .isInstanceOf(ArrayException.class);
    assertThat(createdFiles).isZero();

    occupy(86);
    world.execute(cloning);
  }

  @Test
  void anImportReservesItsRoomOnAllNodes() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 3), 80);
    var sent = new CompletableFuture<Void>();
    CompletableFuture<?> first =
        world.submit(world.node(1), importing("a", 6 * MIB, _ -> sent.join()));
    world.await("the import runs", () -> createdFiles > 0);
    SimulatedVolumes.Command<?> second = importing("b", 6 * MIB, _ -> {});

    assertThatThrownBy(() -> world.call(world.node(2), second), "the import is refused")
        .isInstanceOf(ArrayException.class);

    sent.complete(null);
    world.await("the import has ended", first::isDone);
    var _ = world.call(world.node(2), second);
  }

  @Test
  void anImportOfUnknownSizeEndsBeforeItFillsThePool() {
    start(88);
    ImageSource image =
        sink -> {
          for (long offset = 0; offset < SIZE; offset += MIB / 4) {
            sink.accept(offset, data(MIB / 4));
          }
        };

    assertThatThrownBy(
            () -> world.call(world.anyNode(), importing("i", 0, image)), "the import is ended")
        .isInstanceOf(IOException.class);

    assertGaveWay();
    assertThat(world.files()).isEmpty();
  }
}
