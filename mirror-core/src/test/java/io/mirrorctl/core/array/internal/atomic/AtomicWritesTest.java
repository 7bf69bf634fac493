package io.mirrorctl.core.array.internal.atomic;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

/**
 * Tests the aspects of atomic writes that {@link RedoCrashTest} does not cover: other clients,
 * errors, and operator actions.
 */
class AtomicWritesTest {
  private static final int AT = 1024;
  private static final int LENGTH = 2048;

  /** The disk sectors that the write modifies. */
  private static final SectorRange IN_PLACE = SectorRange.coveringBytes((1 << 20) + AT, LENGTH);

  private final List<SimDisk> disks = RedoBench.disks(createImages());
  private final MirrorArray array = assemble(disks);

  private static List<DiskImage> createImages() {
    try {
      return RedoBench.create(BitmapKind.INTERNAL);
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private static MirrorArray assemble(List<SimDisk> disks) {
    try {
      return RedoBench.assemble(disks, Runnable::run);
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private void write(int fill) throws IOException {
    array.device().writeAtomically(AT, ArrayRig.filled(fill, LENGTH));
  }

  private static byte[] read(MirrorArray array) throws IOException {
    byte[] data = new byte[LENGTH];
    array.device().read(AT, ByteBuffer.wrap(data));
    return data;
  }

  private static boolean isInPlace(SimOperation operation) {
    return operation.kind() == SimOperation.Kind.WRITE && operation.touches(IN_PLACE);
  }

  /**
   * Returns the disk images at a point where one member had a sector of the write and the other had
   * none.
   */
  private List<DiskImage> tornWriteImages() throws IOException {
    write(1);
    List<DiskImage> left = new ArrayList<>();
    for (SimDisk first : disks) {
      first.setHook(operation -> {
        if (isInPlace(operation) && left.isEmpty()) {
          disks.forEach(disk -> left.add(DiskImage.of(disk)));
        }
      });
    }
    write(2);
    DiskImage.Content written = DiskImage.Content.of(ArrayRig.bytes(2, 512), 0);
    left.set(0, left.get(0).with(IN_PLACE.start(), written));
    return left;
  }

  @Test
  void aReadSeesAllOfTheWriteOrNothing() throws Exception {
    write(1);
    List<FutureTask<byte[]>> reads = new ArrayList<>();
    disks
        .get(1)
        .setHook(operation -> {
          if (isInPlace(operation) && reads.isEmpty()) {
            Callable<byte[]> read = () -> read(array);
            reads.add(new FutureTask<>(read));
            Thread.ofPlatform().daemon().start(reads.getFirst());
            int writeAndRead = 2;
            Awaitility.await()
                .atMost(TestTimeout.AFTER)
                .until(() ->
                    ArrayInternals.of(array).ranges().size() == writeAndRead
                        || reads.getFirst().isDone());
          }
        });
    write(2);
    assertThat(reads.getFirst().get()).containsOnly(2);
  }

  @Test
  void aReadOnlyArrayShowsTheWholeWrite() throws IOException {
    MirrorArray left =
        MirrorArray.assemble(
            "left",
            RedoBench.disks(tornWriteImages()),
            ArrayOptions.DEFAULT.withReadOnly(true),
            ClusterPort.singleNode(),
            CrashBench.env(Runnable::run));

    assertThat(read(left)).containsOnly(2);
    byte[] around = new byte[AT + 512];
    left.device().read(0, ByteBuffer.wrap(around));
    assertThat(Arrays.copyOfRange(around, 0, AT)).containsOnly(0);
    assertThat(Arrays.copyOfRange(around, AT, around.length)).containsOnly(2);
  }

  @Test
  void useByAnotherProgramDuringAPartialWriteIsReported() throws IOException {
    List<SimDisk> left = RedoBench.disks(tornWriteImages());
    RedoBench.simulateForeignUse(left, 12, ArrayRig.bytes(9, 512), false);

    MirrorArray found = assemble(left);

    assertThat(found.notices())
        .anySatisfy(notice ->
            assertThat(notice)
                .contains("another program has used the array since", "2048 bytes at byte 1024"));
    assertThat(read(found)).contains(1, 2);
    assertThat(found.device().features()).doesNotContain(DeviceFeature.ATOMIC_WRITES);
    ArrayInternals.of(found).redo().create(true, 4096);
    found.device().writeAtomically(AT, ArrayRig.filled(3, LENGTH));
    assertThat(read(found)).containsOnly(3);
  }

  @Test
  void aWriteThatNoMemberCanStoreIsRolledBack() throws IOException {
    write(1);
    SectorRange one = new SectorRange(IN_PLACE.start() + 2, IN_PLACE.start() + 3);
    disks.forEach(disk -> disk.inject(SimFault.writes(one, IoFailure.NO_SPACE).times(1)));

    assertThatThrownBy(() -> write(2)).isInstanceOf(DeviceException.class);

    assertThat(read(array)).containsOnly(1);
    assertThat(read(assemble(RedoBench.disks(disks.stream().map(DiskImage::of).toList()))))
        .containsOnly(1);
    write(3);
    assertThat(read(array)).containsOnly(3);
  }

  /** The member fails at each of the write's operations in turn. */
  @Test
  void theWriteCompletesEvenIfAMemberFails() throws IOException {
    List<DiskImage> images = disks.stream().map(DiskImage::of).toList();
    AtomicInteger left = new AtomicInteger();
    for (int operations = 0; left.get() <= 0; operations++) {
      List<SimDisk> failing = RedoBench.disks(images);
      MirrorArray degraded = RedoBench.assemble(failing, Env.system().io());
      left.set(operations);
      failing
          .get(1)
          .setHook(_ -> {
            if (left.decrementAndGet() < 0) {
              throw new DeviceException(IoFailure.GONE, "as the test wants it");
            }
          });
      degraded.device().writeAtomically(AT, ArrayRig.filled(2, LENGTH));

      assertThat(read(degraded)).as("after %d operations", operations).containsOnly(2);
      SimDisk other = DiskImage.of(failing.getFirst()).disk("disk0", RedoBench.DISK_BYTES);
      assertThat(read(assemble(List.of(other)))).containsOnly(2);
    }
  }

  @Test
  void anInterruptIsDeferredUntilAfterTheWrite() throws IOException {
    disks
        .getFirst()
        .setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.WRITE) {
            Thread.currentThread().interrupt();
          }
        });
    write(2);
    assertThat(Thread.interrupted()).isTrue();
    assertThat(read(array)).containsOnly(2);
  }

  @Test
  void anArrayThatIsTooSmallStaysAsItIs() throws IOException {
    MirrorArray small =
        CrashBench.assemble(CrashBench.create(BitmapKind.INTERNAL, 2), true, Runnable::run);
    long size = small.device().sizeBytes();

    assertThatThrownBy(() -> small.redo().create(false))
        .hasMessageContaining("too small for atomic writes");
    assertThat(small.device().sizeBytes()).isEqualTo(size);
  }

  @Test
  void theRedoAreaIsHiddenAndReadsAsZeroesAfterItsRelease() throws IOException {
    write(1);
    assertThat(array.device().features()).contains(DeviceFeature.ATOMIC_WRITES);
    assertThatThrownBy(() -> array.members().growSize(1, true, false))
        .hasMessageContaining("unmap");
    array.redo().erase();

    assertThat(array.device().features()).doesNotContain(DeviceFeature.ATOMIC_WRITES);
    long size = array.device().sizeBytes();
    assertThat(size).isEqualTo(RedoBench.DISK_BYTES - (1 << 20));
    ByteBuffer end = ByteBuffer.allocate((int) size - RedoBench.SECTORS * 512);
    array.device().read(RedoBench.SECTORS * 512L, end);
    assertThat(end.array()).containsOnly(0);
    assertThatThrownBy(() -> write(2)).isInstanceOf(DeviceException.class);
    array.device().write(size - 512, ArrayRig.filled(5, 512), WriteOption.NONE);
    assertThatThrownBy(() -> ArrayInternals.of(array).redo().create(false, 4096))
        .hasMessageContaining("If you use --force, that area is overwritten");
    ArrayInternals.of(array).redo().create(true, 4096);
    write(3);
    assertThat(read(array)).containsOnly(3);
  }

  @Test
  void redoAreaCreationAndAConcurrentResizeExcludeEachOther() throws Exception {
    array.redo().erase();
    int before = RedoBench.SECTORS + 16;
    int after = before + 8;
    array.members().growSize(before, true, false);
    List<FutureTask<Void>> growing = new ArrayList<>();
    disks
        .getFirst()
        .setHook(operation -> {
          if (growing.isEmpty() && operation.kind() == SimOperation.Kind.WRITE) {
            growing.add(
                new FutureTask<>(() -> {
                  array.members().growSize(after, false, false);
                  return null;
                }));
            Thread other = Thread.ofPlatform().daemon().start(growing.getFirst());
            Awaitility.await()
                .atMost(TestTimeout.AFTER)
                .until(
                    () -> other.getState() == Thread.State.WAITING || growing.getFirst().isDone());
          }
        });
    Throwable createFailure =
        catchThrowable(() -> ArrayInternals.of(array).redo().create(false, 4096));
    Throwable growFailure = catchThrowable(() -> growing.getFirst().get());

    assertThat(createFailure == null)
        .as("%s, %s", createFailure, growFailure)
        .isNotEqualTo(growFailure == null);
    assertThat(array.device().sizeBytes())
        .isEqualTo(createFailure == null ? before * 512L - 3 * 4096 : after * 512L);
  }

  /**
   * Makes writes fail on the first {@code members} disks, {@code count} times, starting with write
   * number {@code from}.
   */
  private static List<SimDisk> failing(List<DiskImage> images, int from, int members, int count) {
    List<SimDisk> failing = RedoBench.disks(images);
    for (SimDisk disk : failing.subList(0, members)) {
      AtomicInteger writes = new AtomicInteger();
      disk.setHook(operation -> {
        if (operation.kind() == SimOperation.Kind.WRITE && writes.getAndIncrement() == from) {
          disk.inject(SimFault.everything(IoFailure.MEDIUM).times(count));
        }
      });
    }
    return failing;
  }

  @Test
  void theWriteIsAtomicWhateverFails() throws IOException {
    List<DiskImage> images = createImages();
    int outcomes = 0;
    for (int from = 6; from < 20; from++) {
      for (int members = 1; members <= 2; members++) {
        List<SimDisk> bad = failing(images, from, members, members);
        MirrorArray one;
        try {
          one = RedoBench.assemble(bad, Thread::startVirtualThread);
        } catch (IOException e) {
          continue; // The array could not be started.
        }
        Throwable failed =
            catchThrowable(() -> one.device().writeAtomically(AT, ArrayRig.filled(2, LENGTH)));
        byte[] data = read(assemble(RedoBench.disks(bad.stream().map(DiskImage::of).toList())));
        assertThat(data)
            .as("write %d failed on %d: %s", from, members, failed)
            .containsOnly(failed == null ? 2 : data[0]);
        outcomes++;
      }
    }
    assertThat(outcomes).isPositive();
  }
}
