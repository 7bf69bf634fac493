package io.mirrorctl.core.array.internal.management;

import static io.mirrorctl.core.array.ChecksumBench.assemble;
import static io.mirrorctl.core.array.ChecksumBench.once;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.Growth;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that the space which an array of whole disks gains never shows what the disks held. */
@ExtendWith(SuppressLogging.class)
class AddedSpaceZeroingTest {
  private static final int MIB = 1 << 20;
  private static final int SIZE = 64 << 10;

  /** A size that takes more than one step. */
  private static final long LARGE = 400L * MIB;

  /** Returns the disks of a small array, which has old data in each MiB up to {@code room}. */
  private static List<SimDisk> usedDisks(long room, boolean checksums) throws IOException {
    List<SimDisk> disks =
        List.of(new SimDisk("disk0", room + 2 * MIB), new SimDisk("disk1", room + 2 * MIB));
    ArrayCreation.Request request = ChecksumRig.request(disks, SIZE);
    ArrayCreation.plan(
            checksums ? request.withChecksums(Checksums.Verify.ALL) : request, Env.system())
        .write();
    for (SimDisk disk : disks) {
      for (long end = MIB; end <= room; end += MIB) {
        disk.corrupt(ArrayRig.dataStart(disk) + end - 512, ArrayRig.bytes(9, 512));
      }
    }
    return disks;
  }

  private static void assertAddedSpaceIsZero(MirrorArray array, List<SimDisk> disks)
      throws IOException {
    long end = array.device().sizeBytes();
    for (SimDisk disk : disks) {
      long start = ArrayRig.dataStart(disk);
      for (long at = SIZE; at < end; at += MIB) {
        byte[] piece = disk.peek(start + at, (int) Math.min(MIB, end - at));
        assertThat(BlankDiskScanner.isZero(ByteBuffer.wrap(piece))).as("zeroes at %d", at).isTrue();
      }
    }
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aPowerCutAtAnyWriteLeavesTheOldSizeOrZeroes(boolean checksums) throws IOException {
    boolean isCut = true;
    int run = 0;
    for (; isCut; run++) {
      List<SimDisk> disks = usedDisks(MIB, checksums);
      MirrorArray array = assemble(disks);
      var random = new SplittableRandom(run);
      var writesLeft = new AtomicInteger(run);
      var cut =
          once(
              hook -> disks.forEach(disk -> disk.setHook(hook)),
              one -> one.kind() != SimOperation.Kind.READ && writesLeft.getAndDecrement() == 0,
              () -> {
                array.control().halt("the power was cut");
                disks.forEach(disk -> disk.powerCut(random));
              });
      Throwable failure = catchThrowable(() -> array.members().growSize(MIB / 512, false, false));
      disks.forEach(disk -> disk.setHook(_ -> {}));
      isCut = cut.get();
      if (!isCut) {
        assertThat(failure).isNull();
        disks.forEach(disk -> disk.powerCut(random));
      }

      List<SimDisk> restarted = ArrayRig.reopen(disks);
      try (MirrorArray again = assemble(restarted)) {
        assertAddedSpaceIsZero(again, restarted);
        again.members().growSize(MIB / 512, false, false);
        assertThat(again.device().sizeBytes()).isEqualTo(MIB);
        assertAddedSpaceIsZero(again, restarted);
        assertThat(again.checksums().isEnabled()).isEqualTo(checksums);
      }
    }
    assertThat(run).isGreaterThan(6);
  }

  @Test
  void theSizeChangesInTheLastStepAndNothingIsResynced() throws IOException {
    List<SimDisk> disks = usedDisks(LARGE, true);
    try (MirrorArray array = assemble(disks)) {
      Growth growth = array.members().beginGrowth(LARGE / 512);

      growth.step();
      assertThat(growth.remainingBytes()).isBetween(1L, LARGE / 2);
      assertThat(array.device().sizeBytes()).isEqualTo(SIZE);
      growth.step();

      assertThat(growth.isDone()).isTrue();
      assertThat(array.device().sizeBytes()).isEqualTo(LARGE);
      assertAddedSpaceIsZero(array, disks);
      assertThat(ArrayInternals.of(array).bitmap().neededChunks()).isZero();
    }
  }

  @Test
  void spaceThatAnotherCommandHasAddedBetweenTwoStepsIsNotZeroed() throws IOException {
    try (MirrorArray array = assemble(usedDisks(LARGE, false))) {
      Growth growth = array.members().beginGrowth(LARGE / 512);
      growth.step();
      array.members().growSize((LARGE - MIB) / 512, false, true);
      long last = array.device().sizeBytes() - 512;
      array.device().write(last, ArrayRig.filled(5, 512));

      assertThatThrownBy(growth::step).hasMessageContaining("try again");

      ByteBuffer found = ByteBuffer.allocate(512);
      array.device().read(last, found);
      assertThat(found.array()).containsOnly(5);
    }
  }

  @Test
  void theBitmapCoversTheSpaceThatAMissingMemberHasNotZeroed() throws IOException {
    List<SimDisk> disks = usedDisks(MIB, false);
    try (MirrorArray array = assemble(disks)) {
      array.members().fail("disk1");

      array.members().growSize(MIB / 512, false, false);

      assertAddedSpaceIsZero(array, disks.subList(0, 1));
      assertThat(ArrayInternals.of(array).bitmap().dirtyChunks())
          .isGreaterThanOrEqualTo((MIB - SIZE) / ArrayRig.CHUNK);
    }
  }

  @Test
  void aDiskThatCannotBeZeroedIsNamedAndTheSizeStays() throws IOException {
    List<SimDisk> disks = usedDisks(MIB, true);
    try (MirrorArray array = assemble(disks)) {
      disks
          .getLast()
          .setHook(request -> {
            if (request.kind() == SimOperation.Kind.ZERO) {
              throw new DeviceException(IoFailure.MEDIUM, "planted");
            }
          });

      assertThatThrownBy(() -> array.members().growSize(MIB / 512, false, false))
          .hasMessageContaining("disk1 cannot be zeroed");

      assertThat(array.device().sizeBytes()).isEqualTo(SIZE);
      assertThat(array.checksums().isEnabled()).isTrue();
    }
  }
}
