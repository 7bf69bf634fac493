package io.mirrorctl.core.simulation;

import static io.mirrorctl.core.block.BlockDeviceContract.assertFailsWith;
import static io.mirrorctl.core.block.BlockDeviceContract.assertSameBytes;
import static io.mirrorctl.core.block.BlockDeviceContract.randomBytes;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;

class SimDiskTest {
  private static final int MIB = 1 << 20;

  private final SimDisk disk = new SimDisk("sim", 64L * MIB);

  private static byte[] filled(int value, int length) {
    byte[] bytes = new byte[length];
    Arrays.fill(bytes, (byte) value);
    return bytes;
  }

  private static void write(SimDisk disk, long offset, byte[] data) throws IOException {
    disk.write(offset, ByteBuffer.wrap(data), WriteOption.NONE);
  }

  private static byte[] read(SimDisk disk, long offset, int length) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(length);
    disk.read(offset, into);
    return into.array();
  }

  // ---- Power failures

  @Test
  void flushedAndDurableWritesSurviveEveryPowerCut() throws Exception {
    for (int seed = 0; seed < 50; seed++) {
      SimDisk fresh = new SimDisk("sim", MIB);
      write(fresh, 0, filled(1, 8192));
      fresh.flush();
      fresh.write(8192, ByteBuffer.wrap(filled(2, 8192)), WriteOption.ONLY_DURABLE);
      fresh.writeZeroes(0, 512, WriteOption.ONLY_DURABLE);
      assertThat(fresh.unflushedSectors()).isZero();
      write(fresh, 16384, filled(3, 8192));
      fresh.powerCut(new Random(seed));
      SimDisk after = fresh.reopen();
      assertSameBytes(read(after, 0, 512), new byte[512]);
      assertSameBytes(read(after, 512, 7680), filled(1, 7680));
      assertSameBytes(read(after, 8192, 8192), filled(2, 8192));
    }
  }

  @Test
  void anUnflushedWriteIsKeptLostOrTorn() throws Exception {
    Set<Integer> sectorsKept = new HashSet<>();
    for (int seed = 0; seed < 100; seed++) {
      SimDisk fresh = new SimDisk("sim", MIB);
      write(fresh, 0, filled(1, 8 * 512));
      assertThat(fresh.unflushedSectors()).isEqualTo(8);
      fresh.powerCut(new Random(seed));
      int kept = 0;
      for (int sector = 0; sector < 8; sector++) {
        byte[] content = fresh.peek(sector * 512L, 512);
        assertThat(content).containsOnly(content[0]); // A single sector is never torn.
        kept += content[0];
      }
      sectorsKept.add(kept);
    }
    assertThat(sectorsKept).contains(0, 8).hasSizeGreaterThan(4);
  }

  @Test
  void aSectorWrittenSeveralTimesMayFallBackToAnyOfThem() throws Exception {
    Set<Byte> found = new HashSet<>();
    for (int seed = 0; seed < 200; seed++) {
      SimDisk fresh = new SimDisk("sim", MIB);
      for (int version = 1; version <= 3; version++) {
        write(fresh, 0, filled(version, 512));
      }
      fresh.powerCut(new Random(seed));
      found.add(fresh.peek(0, 1)[0]);
    }
    assertThat(found).containsExactlyInAnyOrder((byte) 0, (byte) 1, (byte) 2, (byte) 3);
  }

  @Test
  void theSeedDeterminesWhatAPowerCutLeaves() throws Exception {
    byte[][] left = new byte[2][];
    for (int run = 0; run < 2; run++) {
      SimDisk fresh = new SimDisk("sim", MIB);
      write(fresh, 0, randomBytes(1, MIB));
      fresh.powerCut(new Random(42));
      left[run] = fresh.peek(0, MIB);
    }
    assertSameBytes(left[0], left[1]);
    assertThat(Arrays.mismatch(left[0], randomBytes(1, MIB))).isNotEqualTo(-1);
  }

  @Test
  void aHeldWriteIsTornByThePowerCutAndDoesNotSucceed() throws Exception {
    Set<Integer> sectorsWritten = new HashSet<>();
    for (int seed = 0; seed < 30; seed++) {
      SimDisk fresh = new SimDisk("sim", MIB);
      CountDownLatch held = new CountDownLatch(1);
      CountDownLatch release = new CountDownLatch(1);
      fresh.setHook(_ -> {
        held.countDown();
        awaitQuietly(release);
      });
      CompletableFuture<IoFailure> end = new CompletableFuture<>();
      Thread.ofPlatform()
          .start(() -> {
            try {
              write(fresh, 0, filled(1, 16 * 512));
              end.completeExceptionally(new AssertionError("written after the cut"));
            } catch (IOException e) {
              end.complete(DeviceException.kindOf(e));
            }
          });
      held.await();
      fresh.powerCut(new Random(seed));
      byte[] afterPowerCut = fresh.peek(0, 16 * 512);
      release.countDown();
      assertThat(end.get()).isEqualTo(IoFailure.CLOSED);
      assertSameBytes(fresh.peek(0, 16 * 512), afterPowerCut);
      int written = 0;
      for (int sector = 0; sector < 16; sector++) {
        written += afterPowerCut[sector * 512];
      }
      sectorsWritten.add(written);
    }
    assertThat(sectorsWritten).hasSizeGreaterThan(3);
  }

  private static void awaitQuietly(CountDownLatch latch) {
    try {
      latch.await();
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  @Test
  void theOldHandleFailsAfterAPowerCutAndANewOneWorks() throws Exception {
    disk.powerCut(new Random(1));
    assertFailsWith(IoFailure.CLOSED, () -> read(disk, 0, 512));
    assertFailsWith(IoFailure.CLOSED, disk::flush);
    disk.close();
    SimDisk next = disk.reopen();
    write(next, 0, filled(1, 512));
    next.close();
    assertSameBytes(read(next.reopen(), 0, 512), filled(1, 512));
  }

  @Test
  void closingLosesNothingAndMakesNothingDurable() throws Exception {
    write(disk, 0, filled(1, 512));
    disk.close();
    SimDisk next = disk.reopen();
    assertThat(next.unflushedSectors()).isEqualTo(1);
    assertSameBytes(read(next, 0, 512), filled(1, 512));
  }

  @Test
  void dataOfAFailedFlushStaysVolatileUntilItIsRewritten() throws Exception {
    Set<Byte> survivingValues = new HashSet<>();
    for (int seed = 0; seed < 40; seed++) {
      SimDisk fresh = new SimDisk("sim", MIB);
      write(fresh, 0, filled(1, 1024));
      fresh.inject(SimFault.flushes(IoFailure.MEDIUM).once());
      assertFailsWith(IoFailure.MEDIUM, fresh::flush);
      write(fresh, 512, filled(2, 512));
      fresh.flush();
      assertThat(fresh.failedFlushSectors()).containsExactly(0L);
      fresh.powerCut(new Random(seed));
      survivingValues.add(fresh.peek(0, 1)[0]);
      assertSameBytes(fresh.peek(512, 512), filled(2, 512));
    }
    assertThat(survivingValues).containsExactlyInAnyOrder((byte) 0, (byte) 1);
  }

  // ---- Faults

  @Test
  void aBadSectorFailsEveryReadThatTouchesIt() throws Exception {
    disk.inject(SimFault.reads(SectorRange.ofLength(8, 1), IoFailure.MEDIUM));
    read(disk, 0, 8 * 512);
    read(disk, 9 * 512, 512);
    for (int i = 0; i < 3; i++) {
      assertFailsWith(IoFailure.MEDIUM, () -> read(disk, 0, 9 * 512));
    }
    write(disk, 8 * 512, filled(1, 512));
    assertFailsWith(IoFailure.MEDIUM, () -> read(disk, 8 * 512, 512));
    disk.heal();
    assertSameBytes(read(disk, 8 * 512, 512), filled(1, 512));
  }

  @Test
  void aRewriteHealsTheSectorsItCoversAndNoOthers() throws Exception {
    disk.inject(SimFault.reads(SectorRange.ofLength(8, 4), IoFailure.MEDIUM).healedByRewrite());
    assertFailsWith(IoFailure.MEDIUM, () -> read(disk, 9 * 512, 512));
    write(disk, 9 * 512, filled(1, 1024));
    assertSameBytes(read(disk, 9 * 512, 1024), filled(1, 1024));
    assertFailsWith(IoFailure.MEDIUM, () -> read(disk, 8 * 512, 512));
    assertFailsWith(IoFailure.MEDIUM, () -> read(disk, 11 * 512, 512));
    disk.discard(8 * 512, 512, WriteOption.NONE);
    assertFailsWith(IoFailure.MEDIUM, () -> read(disk, 8 * 512, 512));
    disk.writeZeroes(0, MIB, WriteOption.NONE);
    read(disk, 0, MIB);
  }

  @Test
  void aFaultCanBeCounted() throws Exception {
    disk.inject(SimFault.reads(SectorRange.ofLength(0, 1), IoFailure.TIMEOUT).times(2));
    assertFailsWith(IoFailure.TIMEOUT, () -> read(disk, 0, 512));
    read(disk, 512, 512);
    assertFailsWith(IoFailure.TIMEOUT, () -> read(disk, 0, 512));
    read(disk, 0, 512);
  }

  @Test
  void aFailingWriteStillWritesWhatIsNotBad() throws Exception {
    disk.inject(SimFault.writes(SectorRange.ofLength(1, 1), IoFailure.MEDIUM));
    assertFailsWith(IoFailure.MEDIUM, () -> write(disk, 0, filled(1, 3 * 512)));
    assertSameBytes(disk.peek(0, 512), filled(1, 512));
    assertSameBytes(disk.peek(512, 512), new byte[512]);
    assertSameBytes(disk.peek(1024, 512), filled(1, 512));
    assertFailsWith(IoFailure.MEDIUM, () -> disk.writeZeroes(0, 1024, WriteOption.NONE));
    assertFailsWith(IoFailure.MEDIUM, () -> disk.discard(0, 1024, WriteOption.NONE));
  }

  @Test
  void aDurableWriteFailsWithTheFlush() throws Exception {
    disk.inject(SimFault.flushes(IoFailure.MEDIUM).times(1));
    assertFailsWith(
        IoFailure.MEDIUM, () -> disk.write(0, ByteBuffer.allocate(512), WriteOption.ONLY_DURABLE));
    assertThat(disk.unflushedSectors()).isEqualTo(1);
    disk.flush();
  }

  @Test
  void anOfflineDiskServesNoRequests() throws Exception {
    disk.inject(SimFault.everything(IoFailure.GONE));
    assertFailsWith(IoFailure.GONE, () -> read(disk, 0, 512));
    assertFailsWith(IoFailure.GONE, () -> write(disk, 0, new byte[512]));
    assertFailsWith(IoFailure.GONE, disk::flush);
    assertThat(disk.unflushedSectors()).isZero();
  }

  @Test
  void corruptionIsSilentAndDurable() throws Exception {
    disk.corrupt(512, filled(7, 512));
    disk.powerCut(new Random(3));
    assertSameBytes(read(disk.reopen(), 0, 1024), concat(new byte[512], filled(7, 512)));
  }

  @Test
  void aMisreadSectorIsWrongOnlyForReadsAndUntilItIsWritten() throws Exception {
    disk.injectMisread(0, concat(new byte[512], filled(7, 512)));
    assertSameBytes(read(disk, 0, 1024), concat(new byte[512], filled(7, 512)));
    assertSameBytes(disk.peek(0, 1024), new byte[1024]);
    assertThat(disk.hasMisreads()).isTrue();

    disk.write(512, ByteBuffer.wrap(filled(8, 512)), WriteOption.NONE);
    assertSameBytes(read(disk, 512, 512), filled(8, 512));
    assertThat(disk.hasMisreads()).isFalse();
  }

  private static byte[] concat(byte[] first, byte[] second) {
    byte[] both = Arrays.copyOf(first, first.length + second.length);
    System.arraycopy(second, 0, both, first.length, second.length);
    return both;
  }

  // ---- Capabilities

  @Test
  void aNonZeroingDiscardLeavesGarbage() throws Exception {
    disk.features(EnumSet.of(DeviceFeature.DISCARD));
    disk.discard(0, 1024, WriteOption.NONE);
    assertThat(disk.peek(0, 1024)).doesNotContain(0);
    assertFailsWith(
        IoFailure.NOT_SUPPORTED, () -> disk.writeZeroes(0, 512, EnumSet.of(WriteOption.FAST_ONLY)));
    disk.features(Set.of());
    write(disk, 0, filled(1, 512));
    disk.discard(0, 512, WriteOption.NONE);
    assertSameBytes(disk.peek(0, 512), filled(1, 512));
    disk.features(EnumSet.of(DeviceFeature.READ_ONLY));
    assertFailsWith(IoFailure.READ_ONLY, () -> write(disk, 0, new byte[512]));
  }

  @Test
  void holesCostNothingHoweverLargeTheDisk() throws Exception {
    SimDisk huge = new SimDisk("huge", 1L << 50);
    write(huge, (1L << 50) - 512, filled(1, 512));
    huge.discard(0, 1L << 50, WriteOption.NONE);
    huge.writeZeroes(0, 1L << 50, WriteOption.NONE);
    assertThat(huge.extents(0, 1L << 50))
        .containsExactly(new BlockDevice.Extent(1L << 50, true, true));
  }

  // ---- Observation

  @Test
  void operationsAreCountedAndLoggedInTheOrderOfTheirEffect() throws Exception {
    write(disk, 512, new byte[1024]);
    read(disk, 0, 512);
    disk.inject(SimFault.flushes(IoFailure.MEDIUM).once());
    assertFailsWith(IoFailure.MEDIUM, disk::flush);
    var written = new SimOperation(SimOperation.Kind.WRITE, 512, 1024, WriteOption.NONE);
    assertThat(disk.log())
        .isEqualTo(
            List.of(
                new SimOperation.Logged(written, Optional.empty()),
                new SimOperation.Logged(
                    new SimOperation(SimOperation.Kind.READ, 0, 512, WriteOption.NONE),
                    Optional.empty()),
                new SimOperation.Logged(
                    new SimOperation(SimOperation.Kind.FLUSH, 0, 0, WriteOption.NONE),
                    Optional.of(IoFailure.MEDIUM))));
    assertThat(written.changes(SectorRange.ofLength(2, 1))).isTrue();
    assertThat(written.changes(SectorRange.ofLength(0, 1))).isFalse();
    assertThat(disk.count(SimOperation.Kind.WRITE)).isEqualTo(1);
    assertThat(disk.count(SimOperation.Kind.ZERO)).isZero();
    disk.clearLog();
    assertThat(disk.log()).isEmpty();
    assertThat(disk.count(SimOperation.Kind.WRITE)).isZero();
  }

  @Test
  void theHookHoldsAnOperationBeforeItsEffectWithoutStoppingOthers() throws Exception {
    CountDownLatch held = new CountDownLatch(1);
    CountDownLatch release = new CountDownLatch(1);
    disk.setHook(operation -> {
      if (operation.changes(SectorRange.ofLength(0, 1))) {
        held.countDown();
        awaitQuietly(release);
      }
    });
    Thread writer =
        Thread.ofPlatform()
            .start(() -> {
              try {
                write(disk, 0, filled(1, 512));
              } catch (IOException e) {
                throw new AssertionError(e);
              }
            });
    held.await();
    assertSameBytes(read(disk, 0, 512), new byte[512]);
    write(disk, 512, filled(2, 512));
    release.countDown();
    writer.join();
    assertSameBytes(read(disk, 0, 512), filled(1, 512));
    disk.setHook(_ -> {
      throw new DeviceException(IoFailure.TIMEOUT, "by the hook");
    });
    assertFailsWith(IoFailure.TIMEOUT, () -> write(disk, 0, filled(3, 512)));
    assertSameBytes(disk.peek(0, 512), filled(1, 512));
  }
}
