package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.check;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.once;
import static io.mirrorctl.core.array.ChecksumBench.read;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.array.CrashBench.copyAll;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Schedules for invariant I15. Blocks 0 to 3 share a chunk, and blocks 3 to 5 a checksum page. */
@ExtendWith(SuppressLogging.class)
class RecoverySourceTest {
  private static final int WRITE_BEHIND_OFFSET = 60;

  private final RecoveryBench bench = new RecoveryBench();

  RecoverySourceTest() throws IOException {}

  @Test
  void aResyncKeepsTheMatchingCopyAndArchivesTheOther() throws IOException {
    bench.corrupt(0, 1, 9);
    write(bench.array, 0, 1);
    bench.crash();
    copyAll(bench.array);

    bench.assertOnAllDisks(0, 1);
    bench.assertOnAllDisks(1, 0);
    List<OverwrittenCopyArchiver.Copy> saved = new ArrayList<>();
    bench.array.damage().discarded().archiveTo(saved::add);
    assertThat(saved)
        .singleElement()
        .satisfies(copy -> {
          assertThat(copy.range()).isEqualTo(blocks(1, 1));
          assertThat(copy.data()).isEqualTo(ByteBuffer.wrap(content(9)));
        });
    bench.crash();
    assertThat(bench.findings().uncertain().ranges())
        .as("uncertain sectors")
        .containsExactly(blocks(1, 1));
    bench.array.damage().acknowledge();
    bench.crash();
    assertThat(bench.findings().uncertain().ranges()).isEmpty();
  }

  @Test
  void aMajorityBeatsADiskThatLostAFlushedWrite() throws IOException {
    bench.addMember();
    write(bench.array, 0, 1);
    bench.array.device().flush();
    bench.corrupt(0, 0, 0);
    bench.crash();
    copyAll(bench.array);

    bench.assertOnAllDisks(0, 1);
  }

  @Test
  void aWriteThatLinuxHadNotYetWrittenBehindIsKept() throws IOException {
    write(bench.array, 0, 1);
    bench.array.device().flush();
    bench.corrupt(1, 0, 0);
    for (SimDisk disk : bench.disks) {
      Superblock own = ArrayRig.superblock(disk);
      long header = (own.superOffset() + own.bitmapOffset()) * SectorRange.SECTOR_BYTES;
      byte[] sector = disk.peek(header, SectorRange.SECTOR_BYTES);
      sector[WRITE_BEHIND_OFFSET] = 64;
      disk.corrupt(header, sector);
    }
    bench.crash();
    copyAll(bench.array);

    bench.assertOnAllDisks(0, 1);
  }

  @Test
  void damageStaysListedWhenChecksumsAreTurnedOffAndOn() throws IOException {
    bench.corrupt(0, 1, 9);
    bench.corrupt(1, 1, 9);
    var _ = check(bench.array, new Correction.Off());
    bench.array.checksums().turnOff();
    bench.restart();
    bench.array.checksums().turnOn(Checksums.Verify.CACHED, ChecksumBench.VALUES_PER_PAGE);
    bench.finishBackgroundWork();
    bench.restart();
    var _ = check(bench.array, new Correction.Mend());

    assertThat(bench.findings().damaged().ranges()).containsExactly(blocks(1, 1));
  }

  @Test
  void aReadAfterAFailedWriteIsStableAcrossACrash() throws IOException {
    bench.failWrite(0, 1);
    int seen = read(bench.array, 0)[0];
    bench.crash();
    copyAll(bench.array);

    bench.assertOnAllDisks(0, seen);
  }

  /**
   * A partial read is not verified, so only the guard keeps it from seeing the incomplete write.
   */
  @Test
  void aReadWaitsForAWriteThatOnlyOneMemberHas() throws Exception {
    bench
        .array
        .device()
        .write(512, ByteBuffer.allocate(512)); // A mismatch would also make it wait.

    var reading =
        new FutureTask<Void>(() -> {
          bench.array.device().read(0, ByteBuffer.allocate(512));
          return null;
        });
    var returnedEarly = new AtomicBoolean();
    AtomicBoolean overlapped =
        once(
            bench.disks.get(1)::setHook,
            operation -> operation.changes(RecoveryBench.onDisk(0)),
            () -> {
              Thread.ofPlatform().start(reading);
              await()
                  .atMost(TestTimeout.AFTER)
                  .until(() ->
                      reading.isDone() || ArrayInternals.of(bench.array).ranges().size() == 2);
              returnedEarly.set(reading.isDone());
            });
    write(bench.array, 0, 1);
    reading.get();

    assertThat(overlapped).isTrue();
    assertThat(returnedEarly).as("I10: the read returned during the write").isFalse();
  }

  @Test
  void afterARestartAReturningCopyIsListedButDoesNotWin() throws IOException {
    bench.unplug(1);
    write(bench.array, 0, 1);
    bench.array.device().flush();
    bench.crash();
    bench.reAdd(1);
    copyAll(bench.array);

    bench.assertOnAllDisks(0, 1);
    assertThat(bench.findings().uncertain().ranges()).containsExactly(blocks(0, 1));
  }

  @Test
  void aTakeoverKeepsTheCopyThatSurvivorsRead() throws Exception {
    List<SimDisk> disks = ChecksumBench.covered(BitmapKind.CLUSTERED);
    var cluster = new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
    MirrorArray survivor = cluster.joinIdle().array();
    MirrorArray bystander = cluster.joinIdle().array();
    TestNode writer = cluster.joinIdle();
    List<byte[]> seen = new ArrayList<>();
    for (int block = 0; block < 2; block++) {
      write(writer.array(), block, 1);
      disks.get(block).corrupt(RecoveryBench.onDisk(block).startBytes(), content(0));
      seen.add(read(survivor, block));
    }
    cluster.kill(writer);
    copyAll(survivor);
    copyAll(bystander);

    assertThat(List.of(read(survivor, 0), read(survivor, 1)))
        .as("I10")
        .containsExactlyElementsOf(seen);
    bystander.damage().tick();
    assertThat(bystander.damage().findings().uncertain().ranges()).containsExactly(blocks(0, 2));

    write(bystander, 0, 2);
    write(survivor, 1, 2);
    bystander.damage().save();
    survivor.damage().save();
    assertThat(survivor.damage().findings().uncertain().ranges())
        .as("both changes are merged")
        .isEmpty();
  }

  @Test
  void aFindingThatArrivesLateIsDroppedOnlyWhereItWasRewritten() throws Exception {
    var cluster =
        new InProcessTestCluster(
            ChecksumBench.covered(BitmapKind.CLUSTERED),
            CrashBench.env(Runnable::run),
            (disk, _) -> disk);
    TestNode finder = cluster.joinIdle();
    MirrorArray writer = cluster.joinIdle().array();
    for (int block = 0; block < 2; block++) {
      ArrayInternals.of(writer).suspended().suspend(finder.slot(), List.of(blocks(0, 2)));
      finder.array().damage().uncertain(BadBlockLog.of(blocks(0, 2)));
      ArrayInternals.of(writer).suspended().suspend(finder.slot(), List.of());
      write(writer, block, 1);
    }
    writer.damage().tick();

    assertThat(writer.damage().findings().uncertain().ranges()).containsExactly(blocks(0, 1));
  }

  @Test
  void damageSurvivesCrashesAndNewDisksUntilItIsRewritten() throws IOException {
    write(bench.array, 1, 1);
    bench.corrupt(0, 1, 9);
    bench.corrupt(1, 1, 9);
    bench.replace(0);
    bench.replace(1);
    write(bench.array, 0, 1);
    bench.crash();
    bench.finishBackgroundWork();
    var _ = check(bench.array, new Correction.Mend());
    assertThat(bench.findings().damaged().ranges())
        .as("damaged sectors")
        .containsExactly(blocks(1, 1));

    write(bench.array, 1, 2);
    bench.restart();
    assertThat(bench.array.damage().summary()).isEqualTo(new DamagedSectorCounts(0, 0, 0));
  }

  @Test
  void aGrowWithinTheLastChunkRepairsItsOldPartAndEqualizesTheNewPart() throws IOException {
    bench.array.members().growWithResync(blocks(0, 14).end());
    bench.finishBackgroundWork();
    write(bench.array, 12, 1);
    bench.finishBackgroundWork();
    bench.corrupt(0, 12, 9);
    bench.array.members().growWithResync(blocks(0, 16).end());
    bench.corrupt(0, 15, 7);
    bench.finishBackgroundWork();

    bench.assertOnAllDisks(12, 1);
    bench.assertOnAllDisks(15, 7);
    assertThat(bench.array.damage().summary()).isEqualTo(new DamagedSectorCounts(0, 0, 0));
  }

  @Test
  void onlyASalvageAcceptsTheDamage() throws IOException {
    bench.corrupt(0, 1, 8);
    bench.corrupt(1, 1, 9);
    bench.corrupt(1, 6, 9);
    var _ = check(bench.array, new Correction.Off());
    bench.restart();
    assertThat(bench.array.damage().summary()).isEqualTo(new DamagedSectorCounts(8, 8, 0));

    var _ = check(bench.array, new Correction.Repair());
    bench.restart();
    assertThat(bench.array.damage().summary()).isEqualTo(new DamagedSectorCounts(8, 0, 0));

    var _ = check(bench.array, new Correction.Accept());
    bench.restart();
    assertThat(bench.array.damage().summary()).isEqualTo(new DamagedSectorCounts(0, 0, 8));
    assertThat(bench.findings().wrongBlocks().values()).containsExactly(1L);
  }

  @Test
  void aTransientMismatchIsCounted() throws IOException {
    var reads = new AtomicInteger();
    for (SimDisk disk : bench.disks) {
      disk.setHook(operation -> {
        if (operation.offset() == DATA) {
          disk.corrupt(DATA, content(reads.getAndIncrement() == 0 ? 9 : 0));
        }
      });
    }

    assertThat(read(bench.array, 0)).isEqualTo(content(0));
    assertThat(bench.findings().wrongBlocks().values()).containsExactly(1L);
  }

  @Test
  void onlyConfirmedHolesAreReported() throws IOException {
    int half = ChecksumRig.SIZE / 2;
    for (int corruptDisk = 0; corruptDisk < 2; corruptDisk++) {
      List<SimDisk> disks = ChecksumRig.covered(2);
      disks
          .get(corruptDisk)
          .discard(ArrayRig.dataStart(disks.get(corruptDisk)), half, WriteOption.ONLY_DURABLE);
      try (LocalMirror mirror = ArrayRig.assemble(disks)) {
        mirror.device().discard(half, half, WriteOption.NONE);
        assertOnlySecondHalfIsHole(mirror.device(), half);
        mirror.array().members().fail("disk" + (1 - corruptDisk));
        assertOnlySecondHalfIsHole(mirror.device(), half);
      }
    }
  }

  private static void assertOnlySecondHalfIsHole(BlockDevice device, int half) throws IOException {
    assertThat(device.extents(0, half)).as("a false hole").noneMatch(BlockDevice.Extent::zero);
    assertThat(device.extents(half, half)).isNotEmpty().allMatch(BlockDevice.Extent::zero);
  }
}
