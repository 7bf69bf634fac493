package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.assemble;
import static io.mirrorctl.core.array.ChecksumBench.assertNoChecksumErrors;
import static io.mirrorctl.core.array.ChecksumBench.assertStoredChecksumsValid;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.computeChecksums;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.once;
import static io.mirrorctl.core.array.ChecksumBench.read;
import static io.mirrorctl.core.array.ChecksumBench.store;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import com.google.common.reflect.Reflection;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NewVolume;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that the space which a volume gains reads as zeroes, wherever the grow is interrupted. */
@ExtendWith(SuppressLogging.class)
class ZeroedGrowTest {
  private static final int BLOCKS = 16;

  /** Sizes in blocks at which the new checksum area does and does not overlap the old one. */
  private static final int OVERLAPPING = BLOCKS + 2;

  private static final int DISJOINT = 3 * BLOCKS;
  private static final int LARGEST = 5 * BLOCKS;
  private static final int POWER_CUTS_PER_WRITE = 2;
  private static final SectorRange SUPERBLOCK = SectorRange.ofLength(8, 1);

  /** Returns the files of a stopped volume with data and checksums, and with room to grow. */
  private static List<SimDisk> volume(int slots, int roomBlocks) throws IOException {
    long bytes = new VolumeLayout((long) roomBlocks * BLOCK_BYTES, slots).fileBytes();
    List<SimDisk> disks = List.of(new SimDisk("disk0", bytes), new SimDisk("disk1", bytes));
    new NewVolume(
            "db",
            new UUID(1, 2),
            new VolumeLayout(BLOCKS * BLOCK_BYTES, slots),
            0,
            slots > 1 ? Optional.of("c") : Optional.empty())
        .write(disks, CrashBench.env(Runnable::run, 1));
    try (MirrorArray array = assemble(disks)) {
      write(array, BLOCKS - 1, 1);
      computeChecksums(array);
    }
    return ArrayRig.reopen(disks);
  }

  private static void grow(MirrorArray array, int blocks) throws IOException {
    array.members().growZeroed(blocks(0, blocks).end());
  }

  private static Predicate<SimOperation> change(int number, AtomicInteger counter) {
    return operation ->
        operation.kind() != SimOperation.Kind.READ && counter.getAndIncrement() == number;
  }

  private static void assertZeroesFrom(long block, List<SimDisk> disks) throws IOException {
    for (SimDisk disk : disks) {
      ByteBuffer added = ByteBuffer.wrap(ArrayRig.data(disk)).position((int) block * BLOCK_BYTES);
      assertThat(BlankDiskScanner.isZero(added)).as("the added space is zero").isTrue();
    }
  }

  /** Uses the array after an interrupted grow, repeats that grow, and then grows it further. */
  private static void repeatAndVerify(MirrorArray array, int blocks, List<SimDisk> disks)
      throws IOException {
    assertThat(array.checksums().isEnabled()).as("the volume has checksums").isTrue();
    assertStoredChecksumsValid(disks);
    CrashBench.copyAll(array);
    assertZeroesFrom(BLOCKS, disks);
    if (array.device().sizeBytes() > BLOCKS * BLOCK_BYTES) {
      write(array, BLOCKS, 2);
      grow(array, blocks);
      assertThat(read(array, BLOCKS)).as("data in the added space").isEqualTo(content(2));
      write(array, BLOCKS, 0);
    }
    grow(array, LARGEST);
    assertThat(array.device().sizeBytes()).isEqualTo(LARGEST * BLOCK_BYTES);
    assertZeroesFrom(BLOCKS, disks);
    assertThat(read(array, BLOCKS - 1)).isEqualTo(content(1));
    array.clearIdleBits();
    store(array);
    computeChecksums(array);
    assertNoChecksumErrors(array);
    assertStoredChecksumsValid(disks);
    assertThat(new ChecksumOracle().isCovered(disks)).as("all blocks have checksums").isTrue();
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(ints = {OVERLAPPING, DISJOINT})
  void aPowerCutAtAnyWriteLeavesZeroesAndChecksums(int blocks) throws IOException {
    boolean isCut = true;
    int run = 0;
    for (; isCut; run++) {
      List<SimDisk> disks = volume(1, LARGEST);
      MirrorArray array = assemble(disks);
      var random = new SplittableRandom(run);
      isCut =
          growUntilPowerCut(
              array,
              blocks,
              disks,
              change(run / POWER_CUTS_PER_WRITE, new AtomicInteger()),
              random);

      List<SimDisk> restarted = ArrayRig.reopen(disks);
      try (MirrorArray again = assemble(restarted)) {
        repeatAndVerify(again, blocks, restarted);
      }
    }
    assertThat(run).isGreaterThan(10 * POWER_CUTS_PER_WRITE);
  }

  /** Returns whether the power was cut during the grow, rather than after it. */
  private static boolean growUntilPowerCut(
      MirrorArray array,
      int blocks,
      List<SimDisk> disks,
      Predicate<SimOperation> when,
      SplittableRandom random) {
    var cut =
        once(
            hook -> disks.forEach(disk -> disk.setHook(hook)),
            when,
            () -> {
              array.control().halt("the power was cut");
              disks.forEach(disk -> disk.powerCut(random));
            });
    Throwable failure = catchThrowable(() -> grow(array, blocks));
    disks.forEach(disk -> disk.setHook(_ -> {}));
    if (!cut.get()) {
      assertThat(failure).isNull();
      disks.forEach(disk -> disk.powerCut(random));
    }
    return cut.get();
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(ints = {OVERLAPPING, DISJOINT})
  void aDeathAtAnyWriteLeavesZeroesAndChecksums(int blocks) throws Exception {
    boolean died = true;
    int number = 0;
    for (; died; number++) {
      List<SimDisk> disks = volume(InProcessTestCluster.SLOTS, LARGEST);
      var cluster =
          new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
      TestNode first = cluster.joinIdle();
      TestNode second = cluster.joinIdle();
      var _ =
          once(
              hook -> List.of(0, 1).forEach(disk -> first.disk(disk).hook(hook)),
              change(number, new AtomicInteger()),
              () -> first.die("killed"));

      Throwable failure = catchThrowable(() -> grow(first.array(), blocks));

      died = first.isDead();
      if (!died) {
        assertThat(failure).isNull();
        first.die("killed");
      }
      cluster.recoverFrom(first);
      assertThat(catchThrowable(cluster::joinIdle)).as("the failure to join").isNull();
      repeatAndVerify(second.array(), blocks, disks);
    }
    assertThat(number).isGreaterThan(10);
  }

  @Test
  void theRestoredLabelKeepsTheVerificationOfAllReads() throws IOException {
    List<SimDisk> disks = volume(1, DISJOINT);
    MirrorArray array = assemble(disks);
    array.checksums().turnOn(Checksums.Verify.ALL);

    assertThat(
            growUntilPowerCut(
                array, DISJOINT, disks, one -> one.changes(SUPERBLOCK), new SplittableRandom(1)))
        .isTrue();

    List<SimDisk> restarted = ArrayRig.reopen(disks);
    for (SimDisk disk : restarted) { // The interrupted write of the superblock must not count.
      ArrayRig.rewrite(disk, superblock -> superblock.size(blocks(0, BLOCKS).end()));
    }
    try (MirrorArray again = assemble(restarted)) {
      assertThat(again.checksums().status().orElseThrow().verify()).isEqualTo(Checksums.Verify.ALL);
      assertThat(again.notices()).hasSize(1);
    }
  }

  @Test
  void aLargeAreaIsZeroedInPieces() throws IOException {
    int pieceBytes = (int) AddedSpaceEraser.PIECE_BYTES;
    int blocks = 2 * pieceBytes / BLOCK_BYTES;
    List<SimDisk> disks = volume(1, blocks);
    SimDisk disk = disks.getFirst();
    disk.corrupt(ArrayRig.dataStart(disk) + (1 << 20), ArrayRig.bytes(9, pieceBytes + (1 << 20)));
    try (MirrorArray array = assemble(disks)) {
      disk.setHook(request -> {
        if (request.kind() == SimOperation.Kind.ZERO && request.length() > pieceBytes) {
          throw new DeviceException(IoFailure.TIMEOUT, "the request takes too long");
        }
      });

      grow(array, blocks);

      assertThat(array.status().degraded()).isFalse();
      assertZeroesFrom(BLOCKS, disks);
    }
  }

  @Test
  void formerChecksumsAreZeroedWhileChecksumsAreOff() throws IOException {
    List<SimDisk> disks = volume(1, LARGEST);
    try (MirrorArray array = assemble(disks)) {
      array.checksums().turnOff();

      grow(array, DISJOINT);

      assertZeroesFrom(BLOCKS, disks);
    }
  }

  @Test
  void aGrowThatFailsAfterTheZeroingRestoresTheChecksums() throws IOException {
    List<SimDisk> disks = volume(1, LARGEST);
    var refusals = new AtomicInteger();
    ClusterPort port =
        portThat(
            "beforeActivation",
            () -> {
              if (refusals.getAndDecrement() > 0) {
                throw new IOException("the state directory is full");
              }
            });
    try (MirrorArray array = assembleWith(port, disks)) {
      refusals.set(1);

      assertThat(catchThrowable(() -> grow(array, DISJOINT))).isInstanceOf(IOException.class);

      assertThat(array.device().sizeBytes()).isEqualTo(BLOCKS * BLOCK_BYTES);
      repeatAndVerify(array, DISJOINT, disks);
    }
  }

  @Test
  void marksAreNotWrittenToTheZeroedSpaceBetweenTwoAttempts() throws IOException {
    List<SimDisk> disks = volume(1, LARGEST);
    var arrays = new MirrorArray[1];
    var checks = new AtomicInteger();
    ClusterPort port =
        portThat(
            "transact",
            () -> {
              if (arrays[0] != null
                  && ArrayRig.data(disks.getFirst()).length > BLOCKS * BLOCK_BYTES) {
                ChecksumSubsystem active =
                    ArrayInternals.of(arrays[0]).checksums().subsystem().orElseThrow();
                active
                    .storage()
                    .writeMarks(
                        active.area(), 0, active.table().takeMarkBlocks(true), _ -> true, true);
                assertZeroesFrom(BLOCKS, disks.subList(0, 1));
                checks.incrementAndGet();
                arrays[0] = null;
              }
            });
    try (MirrorArray array = assembleWith(port, disks)) {
      arrays[0] = array;
      var _ =
          once(
              disks.getLast()::setHook,
              one -> one.changes(SUPERBLOCK),
              () -> {
                throw new DeviceException(IoFailure.GONE, "unplugged");
              });

      grow(array, DISJOINT);

      assertThat(checks).hasValue(1);
    }
  }

  private static MirrorArray assembleWith(ClusterPort port, List<SimDisk> disks)
      throws IOException {
    return MirrorArray.assemble(
        "db", disks, ArrayOptions.DEFAULT, port, CrashBench.env(Runnable::run));
  }

  /** Returns the port of a single node, which runs an event before each call of a method. */
  private static ClusterPort portThat(String method, ChecksumBench.Event event) {
    ClusterPort real = ClusterPort.singleNode();
    return Reflection.newProxy(
        ClusterPort.class,
        (_, called, arguments) -> {
          if (called.getName().equals(method)) {
            event.run();
          }
          try {
            return called.invoke(real, arguments);
          } catch (InvocationTargetException e) {
            throw e.getCause();
          }
        });
  }
}
