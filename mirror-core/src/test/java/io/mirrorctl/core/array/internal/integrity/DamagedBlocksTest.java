package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.read;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Reads of corrupt and damaged blocks on an array that is not shared. */
@ExtendWith(SuppressLogging.class)
class DamagedBlocksTest {
  private static final int CORRUPT = 99;

  private final RecoveryBench bench = new RecoveryBench();

  DamagedBlocksTest() throws IOException {}

  static byte[] readBytes(MirrorArray array, long offset, int length) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(length);
    array.unalignedDevice().read(offset, data);
    return data.array();
  }

  static void assertDamaged(MirrorArray array, long offset, int length) {
    assertThat(catchThrowable(() -> readBytes(array, offset, length)))
        .as("I14: the error of a damaged read")
        .isInstanceOf(DamagedDataException.class);
  }

  static void assertReadable(MirrorArray array, long block, int version) {
    assertThat(catchThrowable(() -> assertThat(read(array, block)).isEqualTo(content(version))))
        .as("I14: the error of an intact read")
        .isNull();
  }

  private void damage(long block) {
    for (int disk = 0; disk < bench.disks.size(); disk++) {
      bench.corrupt(disk, block, CORRUPT);
    }
  }

  @ParameterizedTest
  @CsvSource({"4096, 512", "4097, 1", "7680, 512", "4000, 200", "4608, 8192", "0, 32768"})
  void readsOfAnySizeAreVerifiedWithOneToThreeCopies(int offset, int length) throws IOException {
    bench.addMember();
    for (int copies = 3; copies > 1; copies--) {
      for (int disk = 0; disk < copies; disk++) {
        bench.corrupt(disk, 1, CORRUPT);
        assertThat(readBytes(bench.array, offset, length)).as("I14: the data").containsOnly(0);
        bench.corrupt(disk, 1, 0);
      }
      bench.unplug(copies - 1);
    }
    bench.corrupt(0, 1, CORRUPT);
    assertDamaged(bench.array, offset, length);
  }

  @Test
  void aSingleSectorIsVerified() {
    damage(1);
    assertDamaged(bench.array, BLOCK_BYTES, 512);
  }

  @Test
  void damageOutlastsACrashThatVoidsItsChecksumAndARebuild() throws IOException {
    damage(1);
    write(bench.array, 0, 1);
    assertDamaged(bench.array, BLOCK_BYTES, BLOCK_BYTES);

    bench.crash();
    assertDamaged(bench.array, BLOCK_BYTES, BLOCK_BYTES);
    bench.finishBackgroundWork();
    bench.replace(0);
    bench.replace(1);
    bench.finishBackgroundWork();
    bench.restart();

    assertDamaged(bench.array, BLOCK_BYTES, BLOCK_BYTES);
    assertReadable(bench.array, 0, 1);
    assertReadable(bench.array, 2, 0);
  }

  @Test
  void aRebuildFromADamagedLastCopyCompletesAndAReturningDiskHealsIt() throws IOException {
    write(bench.array, 1, 5);
    bench.addMember();
    bench.finishBackgroundWork();
    bench.unplug(2);
    bench.unplug(1);
    bench.corrupt(0, 1, CORRUPT);
    bench.disks.set(1, ChecksumBench.disk(7));
    bench.array.members().add(bench.disks.get(1), false);
    CrashBench.copyAll(bench.array);

    assertThat(ArrayInternals.of(bench.array).members().current().inSync()).hasSize(2);
    assertThat(bench.findings().damaged().ranges()).containsExactly(blocks(1, 1));
    assertDamaged(bench.array, BLOCK_BYTES, BLOCK_BYTES);

    bench.reAdd(2);
    CrashBench.copyAll(bench.array);
    assertReadable(bench.array, 1, 5);
    bench.assertOnAllDisks(1, 5);
  }

  @Test
  void aPartialWriteMakesOnlyItsOwnSectorsReadable() throws IOException {
    damage(1);
    byte[] sector = Arrays.copyOf(content(5), 512);

    bench.array.device().write(BLOCK_BYTES + 1024, ByteBuffer.wrap(sector), WriteOption.NONE);
    bench.finishBackgroundWork();
    bench.crash();

    assertThat(readBytes(bench.array, BLOCK_BYTES + 1024, 512)).isEqualTo(sector);
    assertDamaged(bench.array, BLOCK_BYTES, 512);
    assertDamaged(bench.array, BLOCK_BYTES + 1024, 1024);
  }

  @Test
  void anOverwrittenOrZeroedBlockIsReadable() throws IOException {
    damage(1);
    damage(2);
    assertDamaged(bench.array, 0, 3 * BLOCK_BYTES);

    write(bench.array, 1, 5);
    bench.array.device().writeZeroes(2 * BLOCK_BYTES, BLOCK_BYTES, WriteOption.NONE);
    bench.crash();

    assertReadable(bench.array, 1, 5);
    assertReadable(bench.array, 2, 0);
  }

  @Test
  void anUnalignedWriteReplacesTheDamagedBlocksThatItCovers() throws IOException {
    damage(1);
    bench.array.unalignedDevice().write(100, ByteBuffer.allocate(3 * BLOCK_BYTES));
    assertReadable(bench.array, 1, 0);
  }

  @Test
  void aProgramThatWritesWhileChecksumsAreOffEndsTheDamage() throws IOException {
    damage(1);
    assertDamaged(bench.array, BLOCK_BYTES, BLOCK_BYTES);
    bench.array.checksums().turnOff();
    bench.array.close();

    try (LocalMirror mirror = ArrayRig.assemble(ArrayRig.reopen(bench.disks))) {
      write(mirror.array(), 1, 5);
      mirror.array().checksums().turnOn(Checksums.Verify.ALL, ChecksumBench.VALUES_PER_PAGE);
      assertReadable(mirror.array(), 1, 5);
    }
  }

  @Test
  void spaceThatAGrowHasZeroedHasNoDamageFromBeforeAShrink() throws IOException {
    damage(6);
    assertDamaged(bench.array, 6 * BLOCK_BYTES, BLOCK_BYTES);
    bench.array.members().growSize(blocks(0, 4).length(), true, false);
    bench.finishBackgroundWork();

    bench.array.members().growZeroed(blocks(0, 8).length());

    assertReadable(bench.array, 6, 0);
  }

  @Test
  void anUpdateNeverSeesDamagedData() {
    damage(1);
    assertThatThrownBy(
            () -> bench.array.device().update(BLOCK_BYTES, 512, _ -> true, WriteOption.NONE))
        .isInstanceOf(DamagedDataException.class);
  }

  @Test
  void aListedBlockThatMatchesItsChecksumLeavesTheList() throws IOException {
    bench.array.damage().found(BadBlockLog.of(blocks(0, 3))); // Release 0.6 merges ranges.
    assertReadable(bench.array, 1, 0);
    assertThat(bench.findings().damaged().overlaps(blocks(1, 1))).isFalse();
  }

  @Test
  void aDamagedBlockIsNoHole() throws IOException {
    List<SimDisk> disks = ChecksumRig.covered(2);
    int lost = 1 << 20;
    for (SimDisk disk : disks) {
      disk.writeZeroes(ArrayRig.dataStart(disk), lost, WriteOption.ONLY_DURABLE);
    }
    try (MirrorArray array = ChecksumBench.assemble(disks)) {
      assertDamaged(array, BLOCK_BYTES, BLOCK_BYTES);

      assertThat(array.device().extents(0, lost))
          .as("I14: the extents")
          .containsExactly(new BlockDevice.Extent(lost, false, false));
    }
  }

  @Test
  void aPageWriteThatADiskHasLostCausesNoErrorAfterTheOtherDiskIsGone() throws IOException {
    SimDisk liar = bench.disks.getFirst();
    long page =
        DATA
            + ArrayInternals.of(bench.array)
                .checksums()
                .subsystem()
                .orElseThrow()
                .area()
                .pageOffset(0);
    byte[] before = liar.peek(page, BLOCK_BYTES);
    write(bench.array, 0, 1);
    liar.setHook(operation -> {
      if (operation.changes(SectorRange.coveringBytes(page, BLOCK_BYTES))) {
        liar.setHook(_ -> liar.injectMisread(page, before));
      }
    });
    bench.finishBackgroundWork();
    bench.unplug(1);

    bench.restart();

    assertThat(liar.hasMisreads()).isTrue();
    assertReadable(bench.array, 0, 1);
  }

  @Test
  void damageBecomesUncertainAfterAnotherProgramHasUsedTheArray() throws IOException {
    damage(1);
    assertDamaged(bench.array, BLOCK_BYTES, BLOCK_BYTES);
    bench.array.close();
    List<SimDisk> disks = ArrayRig.reopen(bench.disks);
    for (SimDisk disk : disks) {
      ArrayRig.rewrite(disk, superblock -> superblock.keepsChecksums(false));
      disk.corrupt(DATA + BLOCK_BYTES, content(5));
    }

    try (MirrorArray array = ChecksumBench.assemble(disks)) {
      assertReadable(array, 1, 5);
      assertThat(array.damage().findings().uncertain().ranges()).containsExactly(blocks(1, 1));
    }
  }
}
