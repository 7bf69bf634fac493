package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.data;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.readerOf;
import static io.mirrorctl.core.array.ArrayRig.record;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.write;
import static io.mirrorctl.core.array.ChecksumRig.AREA;
import static io.mirrorctl.core.array.ChecksumRig.BLOCK;
import static io.mirrorctl.core.array.ChecksumRig.SIZE;
import static io.mirrorctl.core.array.ChecksumRig.content;
import static io.mirrorctl.core.array.ChecksumRig.covered;
import static io.mirrorctl.core.array.ChecksumRig.rot;
import static io.mirrorctl.core.array.ChecksumRig.scrub;
import static io.mirrorctl.core.array.ChecksumRig.status;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.StuckDisk;
import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests how reads, checks and copies behave when a disk does not match its checksums (I14). */
@ExtendWith(SuppressLogging.class)
class ChecksumMismatchTest {
  private static final SectorRange FIFTH = SectorRange.coveringBytes(5 * BLOCK, BLOCK);

  private static byte[] fifth() {
    return Arrays.copyOfRange(content(), 5 * BLOCK, 6 * BLOCK);
  }

  @Test
  void aClientGetsTheCorrectDataAndTheDiskIsRepaired() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      List<ArrayEvent> events = record(mirror);
      SimDisk reader = readerOf(mirror, disks, 5 * BLOCK);
      rot(reader, 5, 1);

      assertThat(read(mirror, 0, SIZE)).isEqualTo(content());

      assertThat(data(reader)).isEqualTo(content());
      assertThat(events).containsExactly(new ArrayEvent.WrongDataCorrected(reader.name(), FIFTH));
      assertThat(status(mirror).wrongBlocks()).isEqualTo(Map.of(reader.name(), 1L));
    }
  }

  @Test
  void aWriteThatOneDiskDroppedIsDetectedImmediately() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      SimDisk reader = readerOf(mirror, disks, 5 * BLOCK);
      write(mirror, 5 * BLOCK, 7, BLOCK);
      reader.corrupt(dataStart(reader) + 5 * BLOCK, fifth());

      assertThat(read(mirror, 5 * BLOCK, BLOCK)).isEqualTo(bytes(7, BLOCK));
    }
  }

  /**
   * The disk's old page and its old data are consistent with each other; only the other disk's page
   * reveals the loss.
   */
  @ParameterizedTest
  @ValueSource(ints = {0, 1})
  void aDiskThatDroppedBothDataAndChecksumPageIsNotTrusted(int staleDisk) throws IOException {
    List<SimDisk> disks = covered(2);
    long page = dataStart(disks.getFirst()) + AREA.pageOffset(0);
    byte[] oldPage = disks.get(staleDisk).peek(page, BLOCK);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 5 * BLOCK, 7, BLOCK);
    }
    disks = reopen(disks);
    disks.get(staleDisk).corrupt(page, oldPage);
    disks.get(staleDisk).corrupt(dataStart(disks.get(staleDisk)) + 5 * BLOCK, fifth());
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 6 * BLOCK, 8, BLOCK); // This rebuilds the page.
    }
    disks = reopen(disks);

    try (LocalMirror mirror = assemble(disks)) {
      assertThat(scrub(mirror, new Correction.Mend()).mismatches())
          .singleElement()
          .satisfies(found -> assertThat(found.wrong()).containsExactly("disk" + staleDisk));
      assertThat(read(mirror, 5 * BLOCK, BLOCK)).isEqualTo(bytes(7, BLOCK));
    }
  }

  @Test
  void checkNamesTheCorruptDiskAndRepairsItOnlyWithTheMendOption() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 300, 1);
    try (LocalMirror mirror = assemble(disks)) {
      ScrubReport report = scrub(mirror, new Correction.Off());
      assertThat(report.mismatches())
          .extracting(found -> String.join(" ", found.wrong()))
          .containsExactly("disk0", "disk1");
      assertThat(report.provenSectors()).isEqualTo(report.mismatchSectors()).isEqualTo(2);
      assertThat(data(disks.get(0))).isNotEqualTo(content());

      assertThat(scrub(mirror, new Correction.Mend()).mismatches()).isEqualTo(report.mismatches());
      assertThat(data(disks.get(0))).isEqualTo(content());
      assertThat(data(disks.get(1))).isEqualTo(content());
    }
  }

  @Test
  void repairUsesTheCorrectCopyWhicheverDiskServesReads() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 6, 1);
    try (LocalMirror mirror = assemble(disks)) {
      scrub(mirror, new Correction.Repair());
      assertThat(data(disks.get(0))).isEqualTo(content());
      assertThat(data(disks.get(1))).isEqualTo(content());
    }
  }

  @Test
  void theOperatorsChoiceOverridesTheChecksum() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    byte[] wanted = data(disks.get(0));
    try (LocalMirror mirror = assemble(disks)) {
      scrub(mirror, new Correction.FromDisk("disk0"));
    }
    try (LocalMirror mirror = assemble(reopen(disks))) {
      assertThat(scrub(mirror, new Correction.Off()).mismatches()).isEmpty();
      assertThat(read(mirror, 0, SIZE)).isEqualTo(wanted);
    }
  }

  @Test
  void differingCorruptCopiesFailReadsUntilTheyAreOverwritten() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 5, 2);
    try (LocalMirror mirror = assemble(disks)) {
      List<ArrayEvent> events = record(mirror);
      assertThatThrownBy(() -> read(mirror, 5 * BLOCK, BLOCK))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.MEDIUM));
      assertThat(events).containsExactly(new ArrayEvent.WrongData(FIFTH));
      assertThat(scrub(mirror, new Correction.Mend()).checksumErrorSectors()).isEqualTo(8);

      write(mirror, 5 * BLOCK, 7, BLOCK);
      assertThat(read(mirror, 5 * BLOCK, BLOCK)).isEqualTo(bytes(7, BLOCK));
    }
  }

  @Test
  void identicalCopiesWithABadChecksumAreReturnedWithAnAlarmUntilARepair() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 5, 1);
    try (LocalMirror mirror = assemble(disks)) {
      List<ArrayEvent> events = record(mirror);
      assertThatThrownBy(() -> read(mirror, 0, SIZE)).isInstanceOf(DamagedDataException.class);
      assertThat(events).containsExactly(new ArrayEvent.ChecksumMismatch(FIFTH));

      ScrubReport report = scrub(mirror, new Correction.Repair());
      assertThat(report.checksumErrorSectors()).isEqualTo(8);
      assertThat(report.mismatchSectors()).isZero();
      scrub(mirror, new Correction.Accept());
      assertThat(scrub(mirror, new Correction.Off()).mismatches()).isEmpty();
    }
  }

  @Test
  void aNewDiskIsRebuiltFromTheCorrectCopyAndGetsTheChecksums() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 6, 1);
    var added = new SimDisk("new", ArrayRig.DISK_BYTES);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().replace("disk0", added, false);
      awaitInSync(mirror);
      assertThat(data(added)).isEqualTo(content());
    }
    SimDisk alone = added.reopen();
    rot(alone, 9, 1);
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withRun(true), List.of(alone))) {
      assertThat(scrub(mirror, new Correction.Off()).checksumErrorSectors()).isEqualTo(8);
    }
  }

  @Test
  void aReAddedDiskRestoresTheCorrectData() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk1");
      rot(disks.get(0), 5, 1);
      assertThatThrownBy(() -> read(mirror, 0, SIZE)).isInstanceOf(DamagedDataException.class);

      mirror.array().members().reAdd("disk1");
      awaitInSync(mirror);
      scrub(mirror, new Correction.Mend());
      assertThat(data(disks.get(0))).isEqualTo(content());
    }
  }

  @Test
  void aDiskThatRejectsTheRepairWriteIsFailed() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      SimDisk reader = readerOf(mirror, disks, 5 * BLOCK);
      rot(reader, 5, 1);
      reader.inject(SimFault.writes(ArrayRig.onDisk(reader, 5 * BLOCK, BLOCK), IoFailure.MEDIUM));

      assertThat(read(mirror, 5 * BLOCK, BLOCK)).isEqualTo(fifth());
      assertThat(ArrayRig.state(mirror, reader)).isInstanceOf(MemberState.Faulty.class);
    }
  }

  @Test
  void aReadOnlyArrayGivesTheRightDataAndWritesNothing() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 6, 1);
    List<byte[]> before = disks.stream().map(disk -> disk.peek(0, 4 << 20)).toList();
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withReadOnly(true), disks)) {
      assertThat(read(mirror, 0, SIZE)).isEqualTo(content());
    }
    assertThat(disks.get(0).peek(0, 4 << 20)).isEqualTo(before.get(0));
    assertThat(disks.get(1).peek(0, 4 << 20)).isEqualTo(before.get(1));
  }

  @Test
  void aPartialBlockReadIsVerifiedIfAllReadsAreVerified() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      rot(readerOf(mirror, disks, 0), 5, 1);
      mirror.array().checksums().turnOn(Checksums.Verify.ALL);

      assertThat(read(mirror, 5 * BLOCK + 900, 200))
          .isEqualTo(Arrays.copyOfRange(fifth(), 900, 1100));
    }
  }

  @Test
  void partialWritesAndZeroingLeaveNoStaleChecksum() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 5 * BLOCK + 512, 7, BLOCK);
      mirror.device().discard(20 * BLOCK + 512, 50 * BLOCK, WriteOption.NONE);
      mirror.device().writeZeroes(100 * BLOCK, 50 * BLOCK, WriteOption.NONE);
    }
    disks = reopen(disks);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(scrub(mirror, new Correction.Off()).mismatches()).isEmpty();

      for (int block :
          new int[] {
            // The check has computed checksums for the partly written blocks.
            5, 6, 20, 30, 120
          }) {
        rot(disks.get(1), block, 1);
      }
      assertThat(scrub(mirror, new Correction.Off()).provenSectors()).isEqualTo(5);
    }
  }

  @Test
  void aHoleInPlaceOfDataCountsAsCorruption() throws IOException {
    List<SimDisk> disks = covered(2);
    for (SimDisk disk : disks) {
      disk.discard(dataStart(disk), SIZE, WriteOption.ONLY_DURABLE);
    }
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(scrub(mirror, new Correction.Off()).checksumErrorSectors()).isEqualTo(SIZE / 512);
    }
  }

  /**
   * The atomic write reads its block while another sector of that block has reached only one disk.
   */
  @Test
  void anAtomicWriteReplacesADamagedBlock() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 5, 1);
    try (LocalMirror mirror = assemble(disks)) {
      ArrayInternals.of(mirror.array()).redo().create(true, BLOCK);
      assertThatThrownBy(() -> read(mirror, 5 * BLOCK, BLOCK))
          .isInstanceOf(DamagedDataException.class);

      mirror.device().writeAtomically(5 * BLOCK, ArrayRig.filled(8, BLOCK));

      assertThat(read(mirror, 5 * BLOCK, BLOCK)).containsOnly(8);
    }
  }

  @Test
  void aWriteInFlightNextToAnAtomicWriteIsNotReportedAsCorruption() throws Exception {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      ArrayInternals.of(mirror.array()).redo().create(true, BLOCK);
      mirror.array().checksums().turnOn(Checksums.Verify.ALL);
      long sector = dataStart(disks.get(1)) + 1024;
      var other =
          new FutureTask<Void>(() -> {
            write(mirror, 1024, 7, 512);
            return null;
          });
      var atomic =
          new FutureTask<Void>(() -> {
            mirror.device().writeAtomically(0, ArrayRig.filled(8, 512));
            return null;
          });
      try (var stuck = new StuckDisk(disks.get(1), operation -> operation.offset() == sector)) {
        Thread.ofPlatform().start(other);
        await()
            .atMost(TestTimeout.AFTER)
            .until(() -> stuck.stuck() > 0 && data(disks.get(0))[1024] == 7);
        Thread waiting = Thread.ofPlatform().start(atomic);
        await()
            .atMost(TestTimeout.AFTER)
            .until(() -> atomic.isDone() || waiting.getState() == Thread.State.WAITING);
      }
      other.get();
      atomic.get();

      assertThat(status(mirror).wrongBlocks()).isEmpty();
      ArrayRig.assertEqualData(disks.get(0), disks.get(1));
    }
  }

  @Test
  void aHungWriteMostlyDiskBlocksNoRead() throws IOException {
    List<SimDisk> disks = covered(2);
    ArrayRig.rewrite(disks.get(1), superblock -> superblock.devflags(Superblock.WRITE_MOSTLY));
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withDiskTimeout(Duration.ZERO), disks);
        var _ = StuckDisk.all(disks.get(1))) {
      assertThat(read(mirror, 0, SIZE)).isEqualTo(content());
    }
  }

  @Test
  void aCheckWritesADamagedPageAgain() throws IOException {
    List<SimDisk> disks = covered(2);
    long page = dataStart(disks.getFirst()) + AREA.pageOffset(3);
    disks.get(0).corrupt(page, bytes(1, 512));
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(scrub(mirror, new Correction.Off()).mismatches()).isEmpty();
    }
    disks = reopen(disks);
    disks.get(1).corrupt(page, bytes(1, 512));
    rot(disks.get(1), 3 * ChecksumRig.VALUES_PER_PAGE, 1);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(scrub(mirror, new Correction.Off()).provenSectors()).isEqualTo(1);
    }
  }
}
