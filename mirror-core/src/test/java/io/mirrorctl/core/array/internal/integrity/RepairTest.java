package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.data;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumRig.BLOCK;
import static io.mirrorctl.core.array.ChecksumRig.SIZE;
import static io.mirrorctl.core.array.ChecksumRig.content;
import static io.mirrorctl.core.array.ChecksumRig.covered;
import static io.mirrorctl.core.array.ChecksumRig.rot;
import static io.mirrorctl.core.array.ChecksumRig.scrub;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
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
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests which blocks a repair writes, and from which copy. */
@ExtendWith(SuppressLogging.class)
@Timeout(TestTimeout.SECONDS)
class RepairTest {
  private static List<SimDisk> withoutChecksums(int count) throws IOException {
    List<SimDisk> disks = ChecksumRig.withRoom(count);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.write(0, ByteBuffer.wrap(content()));
    }
    return reopen(disks);
  }

  private static byte[] stored(SimDisk disk, long block) throws IOException {
    return disk.peek(dataStart(disk) + block * BLOCK, BLOCK);
  }

  private static byte[] original(int block) {
    return Arrays.copyOfRange(content(), block * BLOCK, (block + 1) * BLOCK);
  }

  /** Returns the ranges of the array that are written to a disk from now on. */
  private static List<SectorRange> recordWrites(SimDisk disk) throws IOException {
    long start = dataStart(disk);
    List<SectorRange> written = new CopyOnWriteArrayList<>();
    disk.setHook(operation -> {
      long offset = operation.offset() - start;
      if (operation.kind() == SimOperation.Kind.WRITE && offset >= 0 && offset < SIZE) {
        written.add(SectorRange.coveringBytes(offset, operation.length()));
      }
    });
    return written;
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 1})
  void aMemberWithAReadErrorHasNoVote(int corrupt) throws IOException {
    List<SimDisk> disks = withoutChecksums(3);
    rot(disks.get(corrupt), 5, 1);
    try (LocalMirror mirror = assemble(disks)) {
      SimDisk third = disks.get(2);
      third.inject(
          SimFault.reads(ArrayRig.onDisk(third, 5 * BLOCK, BLOCK), IoFailure.MEDIUM)
              .healedByRewrite());

      assertThat(scrub(mirror, new Correction.Repair()).undecidedSectors()).isOne();
      assertThat(stored(disks.get(1 - corrupt), 5)).isEqualTo(original(5));
    }
  }

  @Test
  void theCopyThatLosesAVoteIsArchived() throws IOException {
    List<SimDisk> disks = withoutChecksums(3);
    rot(disks.get(0), 5, 1);
    ByteBuffer loser = ByteBuffer.wrap(stored(disks.get(0), 5));
    try (LocalMirror mirror = assemble(disks)) {
      var _ = scrub(mirror, new Correction.Repair());

      List<ByteBuffer> saved = new ArrayList<>();
      mirror.array().damage().discarded().archiveTo(copy -> saved.add(copy.data()));
      assertThat(saved).containsExactly(loser);
    }
  }

  static Stream<Correction> provenRepairs() {
    return Stream.of(new Correction.Accept(), new Correction.FromDiskUnlessRefuted("disk2"));
  }

  @ParameterizedTest
  @MethodSource("provenRepairs")
  void aCrashDuringARepairKeepsTheCopyThatTheChecksumProves(Correction correction)
      throws IOException {
    List<SimDisk> disks = ChecksumRig.covered(3);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 5, 1);
    List<SimDisk.Snapshot> atCrash = new CopyOnWriteArrayList<>();
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().damage().found(BadBlockLog.of(ChecksumBench.blocks(5, 1)));
      SectorRange block = ArrayRig.onDisk(disks.get(0), 5 * BLOCK, BLOCK);
      var _ =
          ChecksumBench.once(
              disks.get(0)::setHook,
              operation -> operation.changes(block),
              () -> disks.forEach(disk -> atCrash.add(disk.snapshot())));
      var _ = scrub(mirror, correction);
    }
    for (int i = 0; i < disks.size(); i++) {
      disks.get(i).restore(atCrash.get(i));
    }

    try (LocalMirror mirror = assemble(reopen(disks))) {
      ArrayRig.awaitInSync(mirror);
      assertThat(ArrayRig.read(mirror, 5 * BLOCK, BLOCK)).isEqualTo(original(5));
    }
  }

  @Test
  void aSalvageFindsTheDamageThatAFullListOmits() throws IOException {
    List<SimDisk> disks = ChecksumRig.covered(2);
    int last = SIZE / BLOCK - 1;
    for (SimDisk disk : disks) {
      rot(disk, last, 1);
    }
    try (LocalMirror mirror = assemble(disks)) {
      mirror
          .array()
          .damage()
          .found(
              BadBlockLog.of(
                  IntStream.range(0, DamageRecord.MAX_RANGES)
                      .mapToObj(i -> SectorRange.ofLength(2L * i, 1))
                      .toList()));

      assertThat(scrub(mirror, new Correction.Accept()).acceptedSectors()).isEqualTo(8);
      assertThat(ArrayRig.read(mirror, (long) last * BLOCK, BLOCK))
          .isEqualTo(stored(disks.get(0), last));
    }
  }

  static Stream<Correction> plainRepairs() {
    return Stream.of(new Correction.Repair(), new Correction.FromReader());
  }

  static Stream<Correction> repairs() {
    return Stream.concat(
        plainRepairs(),
        Stream.of(new Correction.FromDiskUnlessRefuted("disk0"), new Correction.FromDisk("disk0")));
  }

  @Test
  void eachBlockIsRepairedFromItsMajorityAndATieStays() throws IOException {
    List<SimDisk> disks = withoutChecksums(3);
    for (int disk = 0; disk < 3; disk++) {
      rot(disks.get(disk), 5 + disk, 1);
      rot(disks.get(disk), 9, disk);
    }
    try (LocalMirror mirror = assemble(disks)) {
      List<List<SectorRange>> written = new ArrayList<>();
      for (SimDisk disk : disks) {
        written.add(recordWrites(disk));
      }

      ScrubReport report = scrub(mirror, new Correction.Repair());

      for (int disk = 0; disk < 3; disk++) {
        assertThat(stored(disks.get(disk), 5 + disk))
            .as("P1: the majority's copy")
            .isEqualTo(original(5 + disk));
        assertThat(written.get(disk))
            .as("P1: the written blocks")
            .containsExactly(blocks(5 + disk, 1));
      }
      assertThat(report.repairedSectors()).isEqualTo(3);
      assertThat(report.undecidedSectors()).isEqualTo(1);
    }
  }

  @ParameterizedTest
  @MethodSource("plainRepairs")
  void twoCopiesWithoutAChecksumAreATie(Correction correction) throws IOException {
    List<SimDisk> disks = withoutChecksums(2);
    rot(disks.get(1), 5, 1);
    byte[] other = stored(disks.get(1), 5);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(scrub(mirror, correction).undecidedSectors()).isEqualTo(1);

      assertThat(stored(disks.get(0), 5)).isEqualTo(original(5));
      assertThat(stored(disks.get(1), 5)).isEqualTo(other);
    }
  }

  @Test
  void aChecksumBeatsAMajority() throws IOException {
    List<SimDisk> disks = covered(3);
    rot(disks.get(0), 5, 1);
    rot(disks.get(1), 5, 1);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(scrub(mirror, new Correction.Repair()).repairedSectors()).isEqualTo(1);

      for (SimDisk disk : disks) {
        assertThat(data(disk)).isEqualTo(content());
      }
    }
  }

  @Test
  void aChosenDiskDecidesTiesButOverridesAMajorityOnlyOnRequest() throws IOException {
    List<SimDisk> disks = withoutChecksums(3);
    rot(disks.get(0), 5, 1);
    rot(disks.get(0), 9, 1);
    rot(disks.get(1), 9, 2);
    byte[] chosen = data(disks.get(0));
    try (LocalMirror mirror = assemble(disks)) {
      List<SectorRange> written = recordWrites(disks.get(2));

      ScrubReport report = scrub(mirror, new Correction.FromDiskUnlessRefuted("disk0"));

      assertThat(written).containsExactly(blocks(9, 1));
      assertThat(data(disks.get(0))).isEqualTo(chosen);
      assertThat(report.undecidedSectors()).isEqualTo(1);

      assertThat(scrub(mirror, new Correction.FromDisk("disk0")).undecidedSectors()).isZero();
      assertThat(written).containsExactly(blocks(9, 1), blocks(5, 1));
      assertThat(data(disks.get(2))).isEqualTo(chosen);
    }
  }

  @ParameterizedTest
  @MethodSource("repairs")
  void noRepairChangesOrAcceptsADamagedBlock(Correction correction) throws IOException {
    List<SimDisk> disks = covered(3);
    for (int disk = 0; disk < 3; disk++) {
      rot(disks.get(disk), 5, 1);
      rot(disks.get(disk), 7, disk == 2 ? 2 : 1);
    }
    rot(disks.get(2), 6, 1);
    for (int run = 0; run < 2; run++) {
      try (LocalMirror mirror = assemble(disks)) {
        List<SectorRange> written = recordWrites(disks.get(2));

        ScrubReport report = scrub(mirror, correction);

        assertThat(report.damagedSectors()).isEqualTo(16);
        assertThat(report.checksumErrorSectors()).isPositive();
        assertThat(report.undecidedSectors()).isZero();
        assertThat(written).isEqualTo(run == 0 ? List.of(blocks(6, 1)) : List.of());
      }
      disks = reopen(disks);
    }
  }

  @Test
  void aMajorityDoesNotDecideADamagedBlockThatHasLostItsChecksum() throws IOException {
    var bench = new RecoveryBench();
    bench.addMember();
    bench.finishBackgroundWork();
    for (int disk = 0; disk < 3; disk++) {
      bench.corrupt(disk, 1, 8);
    }
    var _ = ChecksumBench.check(bench.array, new Correction.Off());
    ChecksumBench.write(bench.array, 0, 1);
    bench.crash();
    bench.finishBackgroundWork();
    bench.corrupt(2, 1, 9);

    var _ = ChecksumBench.check(bench.array, new Correction.Repair());
    bench.finishBackgroundWork();
    var _ = ChecksumBench.check(bench.array, new Correction.Repair());

    assertThat(bench.findings().damaged().ranges())
        .as("P2: the damaged sectors")
        .containsExactly(blocks(1, 1));
    assertThat(bench.stored(2, 1)).isEqualTo(ChecksumBench.content(9));
  }
}
