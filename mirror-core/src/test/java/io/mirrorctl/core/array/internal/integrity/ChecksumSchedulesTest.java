package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.BLOCKS;
import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.VALUES_PER_PAGE;
import static io.mirrorctl.core.array.ChecksumBench.assemble;
import static io.mirrorctl.core.array.ChecksumBench.assertNoChecksumErrors;
import static io.mirrorctl.core.array.ChecksumBench.assertNoErrorsCounted;
import static io.mirrorctl.core.array.ChecksumBench.assertStoredChecksumsValid;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.check;
import static io.mirrorctl.core.array.ChecksumBench.computeChecksums;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.once;
import static io.mirrorctl.core.array.ChecksumBench.read;
import static io.mirrorctl.core.array.ChecksumBench.store;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.internal.io.BitmapTrackedWrite;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Tests orderings of events in which a naive implementation would report correct data as corrupt
 * (I13) or corrupt data as correct (I14), on an array that one node uses. Names such as C3 refer to
 * {@link PlantedChecksumBugsTest}.
 */
@ExtendWith(SuppressLogging.class)
class ChecksumSchedulesTest {
  private static final ChecksumArea AREA =
      new ChecksumArea((long) BLOCKS * BLOCK_BYTES, 1, VALUES_PER_PAGE);

  private final List<SimDisk> disks = ChecksumBench.covered(BitmapKind.INTERNAL);

  ChecksumSchedulesTest() throws IOException {}

  private static boolean isFlush(SimOperation operation) {
    return operation.kind() == SimOperation.Kind.FLUSH;
  }

  private static byte[] firstBlock(SimDisk disk) {
    return disk.peek(DATA, BLOCK_BYTES);
  }

  @Test
  void aWriteAfterASweepHasStoredItsMarksKeepsItsBit() throws IOException {
    try (MirrorArray array = assemble(disks)) {
      write(array, 0, 1);
      var late =
          once(disks.get(1)::setHook, ChecksumSchedulesTest::isFlush, () -> write(array, 3, 2));
      array.clearIdleBits();
      assertThat(late).isTrue();
      assertStoredChecksumsValid(disks);
    }
  }

  /** C3. */
  @Test
  void aSweepKeepsTheBitOfAWriteWhoseChecksumIsNotYetRecorded() throws IOException {
    try (MirrorArray array = assemble(disks)) {
      BlockChecksums values =
          BlockChecksums.of(ChecksumKind.COMBINED, 0, ByteBuffer.wrap(content(1)));
      Runnable lateNote =
          () -> {
            try {
              array.clearIdleBits();
            } catch (IOException e) {
              throw new UncheckedIOException(e);
            }
            assertStoredChecksumsValid(disks);
            ArrayInternals.of(array)
                .checksums()
                .subsystem()
                .orElseThrow()
                .table()
                .recordWritten(values);
          };
      var account =
          new BitmapTrackedWrite.SharedState(new AtomicLong(), () -> {}, _ -> {}, _ -> {});
      BitmapTrackedWrite write =
          BitmapTrackedWrite.start(
              blocks(0, 1), lateNote, ArrayInternals.of(array).bitmap(), account);
      disks.forEach(disk -> disk.corrupt(DATA, content(1)));
      write.complete();
      assertNoChecksumErrors(array);
    }
  }

  /** C4. */
  @Test
  void aWriteWhileItsPageIsFlushedKeepsTheMark() throws IOException {
    try (MirrorArray array = assemble(disks)) {
      write(array, 0, 1);
      array.clearIdleBits();
      var late =
          once(disks.get(1)::setHook, ChecksumSchedulesTest::isFlush, () -> write(array, 0, 2));
      store(array);
      assertThat(late).isTrue();
      array.clearIdleBits();
      assertStoredChecksumsValid(disks);
      assertNoChecksumErrors(array);
    }
  }

  /** C12: the disks have the new data, but the write has not yet recorded its checksum. */
  @Test
  void aReadWaitsUntilAConcurrentWriteHasRecordedItsChecksum() throws Exception {
    MirrorArray[] array = new MirrorArray[1];
    var read = new FutureTask<>(() -> read(array[0], 0));
    Thread reader = Thread.ofPlatform().unstarted(read);
    var written = new AtomicInteger();
    Runnable afterData =
        () -> {
          if (written.incrementAndGet() == disks.size()) {
            reader.start();
            ClusteredArrayRig.awaitThat(
                "the read has ended or waits", () -> reader.getState() != Thread.State.RUNNABLE);
          }
        };
    List<BlockDevice> watched = disks.stream().map(disk -> afterData(disk, afterData)).toList();
    array[0] = CrashBench.assemble(watched, true, Runnable::run);
    try (MirrorArray used = array[0]) {
      write(used, 0, 1);
      assertThat(read.get()).isEqualTo(content(1));
      assertNoErrorsCounted(used);
    }
  }

  private static BlockDevice afterData(SimDisk disk, Runnable after) {
    return new ForwardingDevice(disk) {
      @Override
      public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
        super.write(offset, from, options);
        if (offset == DATA) {
          after.run();
        }
      }
    };
  }

  /** C7: the disk's old page and its old data are consistent with each other. */
  @Test
  void aPageIsNotBuiltFromADiskThatDroppedWrites() throws IOException {
    byte[] oldPage = disks.getFirst().peek(DATA + AREA.pageOffset(0), BLOCK_BYTES);
    try (MirrorArray array = assemble(disks)) {
      write(array, 0, 1);
      array.clearIdleBits();
      store(array);
      disks.getFirst().corrupt(DATA, content(0));
      disks.getFirst().corrupt(DATA + AREA.pageOffset(0), oldPage);
      write(array, 1, 2);
      array.clearIdleBits();
      store(array);

      check(array, new Correction.Mend());
      assertThat(disks).allSatisfy(disk -> assertThat(firstBlock(disk)).isEqualTo(content(1)));
    }
  }

  /** The disk server restarts and loses a page whose write it had acknowledged. */
  @Test
  void aPageThatWasLostBeforeItsFlushIsWrittenAgain() throws IOException {
    long page = DATA + AREA.pageOffset(0);
    byte[] oldPage = disks.get(1).peek(page, BLOCK_BYTES);
    try (MirrorArray array = assemble(disks)) {
      write(array, 0, 1);
      array.clearIdleBits();
      var lost =
          once(
              disks.get(1)::setHook,
              ChecksumSchedulesTest::isFlush,
              () -> {
                disks.get(1).corrupt(page, oldPage);
                disks.get(1).inject(SimFault.flushes(IoFailure.VOLATILE_LOSS).once());
              });
      store(array);
      assertThat(lost).isTrue();
      assertStoredChecksumsValid(disks);
      if (ArrayInternals.of(array).members().current().legs().stream()
          .anyMatch(MirrorLeg::isFaulty)) {
        array.members().reAdd("disk1");
      }
      CrashBench.copyAll(array);
      computeChecksums(array);
    }
    assertStoredChecksumsValid(disks);
    assertThat(new ChecksumOracle().isCovered(List.of(disks.get(1)))).isTrue();
  }

  /** C16: the member has lost the page, and no data is copied to that clean chunk. */
  @Test
  void aMemberThatReturnsGetsThePageThatItMissed() throws IOException {
    byte[] oldPage = disks.get(1).peek(DATA + AREA.pageOffset(0), BLOCK_BYTES);
    try (MirrorArray array = assemble(disks)) {
      write(array, 0, 1);
      array.clearIdleBits();
      store(array);
      array.members().fail("disk1");
      disks.get(1).corrupt(DATA + AREA.pageOffset(0), oldPage);
      array.members().reAdd("disk1");
      CrashBench.copyAll(array);
      assertStoredChecksumsValid(disks);
    }
  }

  /** C2. */
  @Test
  void aWriteThatFailsOnAllMembersLeavesNoStaleChecksum() throws IOException {
    try (MirrorArray array = assemble(disks)) {
      SectorRange last = SectorRange.coveringBytes(DATA + BLOCK_BYTES - 512, 512);
      disks.forEach(disk -> disk.inject(SimFault.writes(last, IoFailure.NO_SPACE)));
      assertThatThrownBy(() -> write(array, 0, 1)).isInstanceOf(IOException.class);
      disks.forEach(SimDisk::heal);
      assertThat(read(array, 0)).isEqualTo(content(1));
      assertNoChecksumErrors(array);

      CrashBench.copyAll(array);
      array.clearIdleBits();
      assertStoredChecksumsValid(disks);
      assertNoChecksumErrors(array);
    }
  }

  /** The disks hold the old block, while clients read the new one. */
  @Test
  void anInterruptedAtomicWriteOnAReadOnlyArrayIsNotReportedAsCorrupt() throws IOException {
    List<DiskImage> crashImages = new ArrayList<>();
    try (MirrorArray array = assemble(disks)) {
      ArrayInternals.of(array).redo().create(false, BLOCK_BYTES);
      array.clearIdleBits();
      var _ =
          once(
              hook -> disks.forEach(disk -> disk.setHook(hook)),
              operation -> operation.changes(SectorRange.coveringBytes(DATA, BLOCK_BYTES)),
              () -> disks.forEach(disk -> crashImages.add(DiskImage.of(disk))));
      array.device().writeAtomically(0, ByteBuffer.wrap(content(1)));
    }
    for (boolean readOnly : new boolean[] {true, false}) {
      List<SimDisk> left =
          List.of(
              crashImages.get(0).disk("disk0", ChecksumBench.DISK_BYTES),
              crashImages.get(1).disk("disk1", ChecksumBench.DISK_BYTES));
      ArrayOptions options = ArrayOptions.DEFAULT.withForce(true).withReadOnly(readOnly);
      try (MirrorArray array =
          MirrorArray.assemble(
              "left", left, options, ClusterPort.singleNode(), CrashBench.env(Runnable::run))) {
        assertThat(array.checksums().status()).isPresent();
        assertThat(read(array, 0)).isEqualTo(content(1));
        assertNoErrorsCounted(array);
      }
      assertThat(firstBlock(left.getFirst())).isEqualTo(content(readOnly ? 0 : 1));
      assertStoredChecksumsValid(left);
    }
  }

  /**
   * C6: a checksum computed from the corrupt member would cause the correct copy to be overwritten.
   */
  @Test
  void noChecksumIsComputedWhileTheArrayIsDegraded() throws IOException {
    try (MirrorArray array = assemble(disks)) {
      array.checksums().turnOff();
      array.checksums().turnOn(Checksums.Verify.CACHED, VALUES_PER_PAGE);
      array.members().fail("disk1");
      disks.getFirst().corrupt(DATA, content(9));
      computeChecksums(array);
      array.members().reAdd("disk1");
      CrashBench.copyAll(array);

      assertThat(check(array, new Correction.Mend()))
          .singleElement()
          .satisfies(found -> assertThat(found.wrong()).isEmpty());
      assertThat(firstBlock(disks.get(1))).isEqualTo(content(0));
    }
  }

  /** C13. */
  @Test
  void aRebuildFromACorruptCopyDoesNotHideTheCorruption() throws IOException {
    try (MirrorArray array = assemble(disks)) {
      write(array, 0, 1); // A blank disk would be a correct copy of zeroes.
      array.members().fail("disk1");
      disks.getFirst().corrupt(DATA, content(9));
      array.members().add(ChecksumBench.disk(2), false);
      CrashBench.copyAll(array);

      for (int checks = 0; checks < 2; checks++) {
        assertThat(check(array, new Correction.Mend()))
            .singleElement()
            .satisfies(found -> assertThat(found.wrong()).containsExactly("disk0", "disk2"));
      }
    }
  }

  /** The page would be stored after the new disk has received its older version. */
  @Test
  void aPageIsNotStoredDuringARebuild() throws IOException {
    SimDisk added = ChecksumBench.disk(2);
    try (MirrorArray array = assemble(disks)) {
      write(array, 0, 1);
      array.clearIdleBits();
      array.members().replace("disk0", added, false);
      var stored =
          once(
              added::setHook,
              operation ->
                  operation.changes(
                      SectorRange.coveringBytes(DATA + AREA.pageOffset(0), BLOCK_BYTES)),
              () -> store(array));
      CrashBench.copyAll(array);
      assertThat(stored).isTrue();
      store(array);
      assertStoredChecksumsValid(List.of(disks.get(1), added));
    }
  }
}
