package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.data;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.onDisk;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.write;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumRig.BLOCK;
import static io.mirrorctl.core.array.ChecksumRig.SIZE;
import static io.mirrorctl.core.array.ChecksumRig.covered;
import static io.mirrorctl.core.array.ChecksumRig.rot;
import static io.mirrorctl.core.array.ChecksumRig.scrub;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.DamageRecord;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the salvage of damaged blocks. */
@ExtendWith(SuppressLogging.class)
@Timeout(TestTimeout.SECONDS)
class DamageSalvagerTest {
  private static DamageRecord findings(LocalMirror mirror) {
    return mirror.array().damage().findings();
  }

  private static void list(LocalMirror mirror, BadBlockLog damaged) {
    mirror
        .array()
        .damage()
        .compared(BadBlockLog.EMPTY, BadBlockLog.EMPTY, damaged, BadBlockLog.EMPTY);
  }

  /** Asserts that all members hold the data, and that a checksum protects the given block. */
  private static void assertProtected(List<SimDisk> stopped, byte[] data, int block)
      throws IOException {
    List<SimDisk> disks = reopen(stopped);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(read(mirror, 0, SIZE)).isEqualTo(data);
      assertThat(scrub(mirror, new Correction.Off()).mismatches()).isEmpty();
      assertThat(findings(mirror).damaged().ranges()).isEmpty();
      rot(disks.getFirst(), block, 1);
      assertThat(scrub(mirror, new Correction.Mend()).provenSectors()).isEqualTo(1);
    }
  }

  @Test
  void theMajorityIsKeptTheOtherCopyIsArchivedAndNothingElseIsRead() throws IOException {
    List<SimDisk> disks = covered(3);
    for (int disk = 0; disk < 3; disk++) {
      rot(disks.get(disk), 5, disk == 0 ? 2 : 1);
      rot(disks.get(disk), 300, disk == 2 ? 2 : 1);
    }
    byte[] majority = data(disks.get(1));
    byte[] outvoted = disks.get(0).peek(dataStart(disks.get(0)) + 5 * BLOCK, BLOCK);
    try (LocalMirror mirror = assemble(disks)) {
      scrub(mirror, new Correction.Off());
      List<SectorRange> reads = new CopyOnWriteArrayList<>();
      long start = dataStart(disks.get(1));
      disks
          .get(1)
          .setHook(operation -> {
            long offset = operation.offset() - start;
            if (operation.kind() == SimOperation.Kind.READ && offset >= 0 && offset < SIZE) {
              reads.add(SectorRange.coveringBytes(offset, operation.length()));
            }
          });

      ScrubReport report = scrub(mirror, new Correction.Accept());

      assertThat(reads).containsExactly(blocks(5, 1), blocks(300, 1));
      assertThat(List.of(report.checkedSectors(), report.acceptedSectors())).containsOnly(16L);
      assertThat(report.damagedSectors()).isZero();
      assertThat(findings(mirror).uncertain().ranges()).isEqualTo(reads);
      List<OverwrittenCopyArchiver.Copy> saved = new ArrayList<>();
      mirror.array().damage().discarded().archiveTo(saved::add);
      assertThat(saved).extracting(OverwrittenCopyArchiver.Copy::range).isEqualTo(reads);
      assertThat(saved.getFirst().data()).isEqualTo(ByteBuffer.wrap(outvoted));
    }
    assertProtected(disks, majority, 5);
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 1})
  void theOperatorCanChooseTheCopy(int chosen) throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 5, 2);
    byte[] wanted = data(disks.get(chosen));
    try (LocalMirror mirror = assemble(disks)) {
      scrub(mirror, new Correction.Off());
      scrub(mirror, new Correction.Accept(Optional.of("disk" + chosen), false));
    }
    assertProtected(disks, wanted, 5);
  }

  @Test
  void intactBlocksInAListedRangeAreRepairedAndDoNotBecomeUncertain() throws IOException {
    List<SimDisk> disks = covered(3);
    for (SimDisk disk : disks) {
      rot(disk, 255, 1);
    }
    byte[] wanted = data(disks.get(2));
    rot(disks.get(0), 256, 1);
    rot(disks.get(1), 256, 1);
    try (LocalMirror mirror = assemble(disks)) {
      list(mirror, BadBlockLog.of(blocks(250, 10)));

      assertThat(scrub(mirror, new Correction.Accept()).acceptedSectors()).isEqualTo(8);

      assertThat(findings(mirror).uncertain().ranges()).containsExactly(blocks(255, 1));
    }
    assertProtected(disks, wanted, 256);
  }

  @Test
  void aPartlyOverwrittenBlockKeepsItsNewSectors() throws IOException {
    List<SimDisk> disks = covered(2);
    for (SimDisk disk : disks) {
      rot(disk, 5, 1);
    }
    byte[] wanted = data(disks.get(0));
    Arrays.fill(wanted, 5 * BLOCK, 5 * BLOCK + 512, (byte) 7);
    try (LocalMirror mirror = assemble(disks)) {
      scrub(mirror, new Correction.Off());
      write(mirror, 5 * BLOCK, 7, 512);

      assertThat(scrub(mirror, new Correction.Accept()).acceptedSectors()).isEqualTo(8);
    }
    assertProtected(disks, wanted, 5);
  }

  @Test
  void aCorruptCopyIsSalvagedIfTheOtherIsUnreadable() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    byte[] wanted = data(disks.get(0));
    try (LocalMirror mirror = assemble(disks)) {
      list(mirror, BadBlockLog.of(blocks(4, 3)));
      SimDisk other = disks.get(1);
      other.inject(
          SimFault.reads(onDisk(other, 5 * BLOCK, 2 * BLOCK), IoFailure.MEDIUM).healedByRewrite());

      assertThat(scrub(mirror, new Correction.Accept()).acceptedSectors()).isEqualTo(8);
    }
    assertProtected(disks, wanted, 5);
  }

  @Test
  void theLastCopyIsSalvagedOnlyByForceAndReplacesThatOfAReturningMember() throws IOException {
    List<SimDisk> disks = covered(2);
    rot(disks.get(0), 5, 1);
    byte[] wanted = data(disks.get(0));
    try (LocalMirror mirror =
        assemble(ArrayOptions.DEFAULT.withRun(true), List.of(disks.getFirst()))) {
      scrub(mirror, new Correction.Off());
      assertThatThrownBy(() -> scrub(mirror, new Correction.Accept()))
          .isInstanceOfSatisfying(
              ArrayException.class,
              e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED));
      assertThat(findings(mirror).damaged().ranges()).containsExactly(blocks(5, 1));

      scrub(mirror, new Correction.Accept(Optional.empty(), true));

      assertThat(read(mirror, 0, SIZE)).isEqualTo(wanted);
      mirror.array().members().reAdd(disks.get(1));
      awaitInSync(mirror);
      assertThat(data(disks.get(1))).isEqualTo(wanted);
      assertThat(findings(mirror).damaged().ranges()).isEmpty();
    }
  }

  @Test
  void aPowerCutAtAnyStepLeavesTheBlockListedAndASecondSalvageCompletes() throws IOException {
    var bench = new RecoveryBench();
    bench.corrupt(0, 1, 8);
    bench.corrupt(1, 1, 9);
    var _ = ChecksumBench.check(bench.array, new Correction.Off());
    bench.restart();
    List<List<SimDisk.Snapshot>> steps = new ArrayList<>();
    Runnable capture = () -> steps.add(bench.disks.stream().map(SimDisk::snapshot).toList());
    bench.disks.forEach(disk -> disk.setHook(_ -> capture.run()));
    var _ = ChecksumBench.check(bench.array, new Correction.Accept());
    capture.run();

    for (int step = 0; step < steps.size(); step++) {
      MirrorArray array = ChecksumBench.assemble(afterPowerCut(steps.get(step), step));
      DamageRecord found = array.damage().findings();
      assertThat(found.damaged().union(found.uncertain()).ranges())
          .as("step %d", step)
          .containsExactly(blocks(1, 1));
      if (step == steps.size() - 1) {
        assertThat(found.damaged().ranges()).as("after the salvage").isEmpty();
      }
      CrashBench.copyAll(array);
      var _ = ChecksumBench.check(array, new Correction.Accept());
      assertThat(ChecksumBench.check(array, new Correction.Off())).as("step %d", step).isEmpty();
      assertThat(array.damage().summary()).isEqualTo(new DamagedSectorCounts(0, 0, 8));
      assertThat(ChecksumBench.read(array, 1))
          .isIn(ChecksumBench.content(8), ChecksumBench.content(9));
    }
  }

  private static List<SimDisk> afterPowerCut(List<SimDisk.Snapshot> contents, long seed)
      throws IOException {
    var random = new SplittableRandom(seed);
    List<SimDisk> disks = new ArrayList<>();
    for (SimDisk.Snapshot content : contents) {
      SimDisk disk = ChecksumBench.disk(disks.size());
      disk.close();
      disk.restore(content);
      disk = disk.reopen();
      disk.powerCut(random);
      disks.add(disk.reopen());
    }
    return disks;
  }

  @Test
  void aNodeSalvagesWhatAnotherHasFoundAndBothReadIt() throws Exception {
    List<SimDisk> disks = ChecksumBench.covered(BitmapKind.CLUSTERED);
    try (var cluster = new InProcessTestCluster(disks)) {
      TestNode finder = cluster.join();
      TestNode salvager = cluster.join();
      for (int disk = 0; disk < 2; disk++) {
        disks
            .get(disk)
            .corrupt(RecoveryBench.onDisk(1).startBytes(), ChecksumBench.content(8 + disk));
      }
      assertThat(finder.sync().scrub(new Correction.Off()).get().damagedSectors()).isEqualTo(8);
      finder.array().damage().save();

      assertThat(salvager.sync().scrub(new Correction.Accept()).get().acceptedSectors())
          .isEqualTo(8);

      assertThat(finder.read(BLOCK, BLOCK))
          .isEqualTo(salvager.read(BLOCK, BLOCK))
          .isIn(ChecksumBench.content(8), ChecksumBench.content(9));
      ScrubReport check = finder.sync().scrub(new Correction.Repair()).get();
      assertThat(check.mismatches()).isEmpty();
      assertThat(finder.array().damage().summary()).isEqualTo(new DamagedSectorCounts(0, 0, 8));
    }
  }
}
