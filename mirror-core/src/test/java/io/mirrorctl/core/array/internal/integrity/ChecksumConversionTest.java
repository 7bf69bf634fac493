package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumRig.BLOCK;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.SealedBlocks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests arrays with CRC-32C checksums, whose blocks all end in their own CRC-32C. */
@ExtendWith(SuppressLogging.class)
class ChecksumConversionTest {
  private static final int BLOCKS = 32;
  private static final ChecksumArea AREA = new ChecksumArea((long) BLOCKS * BLOCK, 1, 12);
  private static final SectorRange ALL = SectorRange.coveringBytes(0, AREA.arrayBytes());

  private List<SimDisk> disks;
  private long dataStart;

  private void create(int members) throws IOException {
    create(members, AREA);
  }

  private void create(int members, ChecksumArea area) throws IOException {
    disks = ArrayRig.disks(members);
    var plan =
        ArrayCreation.plan(
            ChecksumRig.request(disks, area.arrayBytes()).withChecksums(Checksums.Verify.ALL),
            Env.system());
    plan.write();
    dataStart = ArrayRig.dataStart(disks.getFirst());
    ByteBuffer label = ByteBuffer.allocate(BLOCK);
    ChecksumCodec.encodeLabel(
        label, plan.setUuid(), new ChecksumCodec.Label(area, true, ChecksumKind.CRC32C));
    for (SimDisk disk : disks) {
      disk.corrupt(dataStart + area.arrayBytes(), label.array());
      for (int block = 0; block < area.blocks(); block++) {
        disk.corrupt(offsetOf(block), SealedBlocks.of(block));
      }
    }
    try (MirrorArray array = ChecksumBench.assemble(disks)) {
      ChecksumBench.computeChecksums(array);
    }
  }

  private long offsetOf(int block) {
    return dataStart + (long) block * BLOCK;
  }

  private static SectorRange sectorsOf(int block) {
    return ChecksumBlockSectorConverter.sectorsOf(block);
  }

  private MirrorArray start() throws IOException {
    disks = ArrayRig.reopen(disks);
    return ChecksumBench.assemble(disks);
  }

  private void makeStale(int disk, int block) {
    disks.get(disk).corrupt(offsetOf(block), SealedBlocks.of(-1));
  }

  private void erase(int disk, int block) {
    disks.get(disk).corrupt(offsetOf(block), new byte[512]);
  }

  private void assertIntact(int disk, int block) {
    assertThat(
            Arrays.mismatch(disks.get(disk).peek(offsetOf(block), BLOCK), SealedBlocks.of(block)))
        .as("first wrong byte of block %d on disk %d", block, disk)
        .isNegative();
  }

  /** Checks the array, with the periodic maintenance before the pages are stored. */
  @CanIgnoreReturnValue
  private static List<Mismatch> mend(MirrorArray array) throws IOException {
    BackgroundChecksumUpdater work = array.checksums().work();
    work.beginTurn();
    List<Mismatch> found = array.scrubbing().check(ALL, new Scrubbing.Correction.Mend());
    work.tick(false);
    work.endTurn();
    return found;
  }

  private static void convert(MirrorArray array) throws IOException {
    ChecksumConversion conversion = array.checksums().beginConversion();
    mend(array);
    conversion.finish();
  }

  @Test
  void aBlockThatDiffersGetsNoChecksumAndKeepsItsCopies() throws IOException {
    create(2);
    makeStale(0, 5);
    try (MirrorArray array = start()) {
      convert(array);

      assertThat(array.damage().findings().differing().ranges()).containsExactly(sectorsOf(5));
      assertThat(array.damage().findings().uncertain().ranges()).containsExactly(sectorsOf(5));
      assertThat(array.checksums().status().orElseThrow().coveredBytes())
          .isEqualTo(AREA.arrayBytes() - BLOCK);
      assertThat(mend(array)).singleElement().matches(Mismatch::differs);
      assertIntact(1, 5);
    }
  }

  @Test
  void twoDifferentMatchingCopiesRepairNothing() throws IOException {
    create(3);
    makeStale(0, 5);
    erase(2, 5);
    try (MirrorArray array = start()) {
      List<Mismatch> found = mend(array);

      assertIntact(1, 5);
      assertThat(found).isNotEmpty().allMatch(mismatch -> mismatch.wrong().isEmpty());
      assertThat(array.damage().findings().differing().ranges()).containsExactly(sectorsOf(5));
    }
  }

  @Test
  void anOutdatedPageIsNotTrustedAfterAConversionTearsTheNewestCopy() throws IOException {
    // The values of this area's only page span two sectors.
    var area = new ChecksumArea(128L * BLOCK, 1, 128);
    create(2, area);
    long pageAt = dataStart + area.pageOffset(0);
    byte[] outdated = disks.getLast().peek(pageAt, BLOCK);
    try (MirrorArray array = start()) {
      ChecksumBench.write(array, 5, 1);
    }
    disks.getLast().corrupt(offsetOf(5), SealedBlocks.of(5));
    disks.getLast().corrupt(pageAt, outdated);
    byte[] newest = disks.getFirst().peek(pageAt, BLOCK);

    MirrorArray crashing = start();
    var _ = crashing.checksums().beginConversion();
    BackgroundChecksumUpdater work = crashing.checksums().work();
    work.beginTurn();
    assertThat(crashing.scrubbing().check(sectorsOf(127), new Scrubbing.Correction.Mend()))
        .isEmpty();
    SimDisk good = disks.getFirst();
    var _ =
        ChecksumBench.once(
            good::setHook,
            _ -> !Arrays.equals(good.peek(pageAt, BLOCK), newest),
            () -> {
              // The power cut loses all unflushed sectors, except the first one of this copy.
              byte[] firstSector = good.peek(pageAt, 512);
              disks.forEach(disk -> disk.powerCut(() -> 0));
              good.corrupt(pageAt, firstSector);
            });
    assertThatThrownBy(work::endTurn).isInstanceOf(IOException.class);
    assertThatThrownBy(crashing::close).isInstanceOf(IOException.class);

    try (MirrorArray array = start()) {
      List<Mismatch> found = mend(array);

      byte[] written = disks.getFirst().peek(offsetOf(5), BLOCK);
      assertThat(Arrays.mismatch(written, ChecksumBench.content(1)))
          .as("first wrong byte of the written block")
          .isNegative();
      assertThat(found).singleElement().matches(Mismatch::differs);
    }
  }

  @Test
  void aConversionNeedsAllMembers() throws IOException {
    create(2);
    try (MirrorArray array = start()) {
      ChecksumConversion conversion = array.checksums().beginConversion();
      array.members().fail(disks.getLast().name());
      mend(array);

      assertThatThrownBy(conversion::finish).isInstanceOf(ArrayException.class);
      assertThatThrownBy(array.checksums()::beginConversion).isInstanceOf(ArrayException.class);
      assertThat(array.checksums().kind()).contains(ChecksumKind.CONVERTING);
    }
  }

  @Test
  @Tag("slow")
  void aConversionMayBeInterruptedBeforeEachWrite() throws IOException {
    Set<ChecksumKind> interruptedIn = EnumSet.noneOf(ChecksumKind.class);
    for (List<SimDisk.Snapshot> state : statesDuringAConversion()) {
      for (int disk = 0; disk < disks.size(); disk++) {
        disks.get(disk).restore(state.get(disk));
      }
      try (MirrorArray array = start()) {
        ChecksumKind kind = array.checksums().kind().orElseThrow();
        interruptedIn.add(kind);
        assertThat(array.checksums().status().orElseThrow().coveredBytes())
            .isEqualTo(AREA.arrayBytes());
        if (kind != ChecksumKind.COMBINED) {
          convert(array);
        }
        assertIntact(0, 20);
        IntStream.range(1, BLOCKS).forEach(block -> makeStale(block % 2, block));

        assertThat(mend(array))
            .as("unresolved blocks")
            .filteredOn(Mismatch::isUnresolved)
            .extracting(Mismatch::range)
            .containsExactly(sectorsOf(0));
        IntStream.range(1, BLOCKS).forEach(block -> assertIntact(block % 2, block));
      }
    }
    assertThat(interruptedIn)
        .containsExactly(ChecksumKind.CRC32C, ChecksumKind.CONVERTING, ChecksumKind.COMBINED);
  }

  /** Converts an array in which block 0 is damaged on both disks, and block 20 on one. */
  private List<List<SimDisk.Snapshot>> statesDuringAConversion() throws IOException {
    create(2);
    erase(0, 0);
    erase(1, 0);
    erase(0, 20);
    List<List<SimDisk.Snapshot>> states = new CopyOnWriteArrayList<>();
    Runnable save = () -> states.add(disks.stream().map(SimDisk::snapshot).toList());
    try (MirrorArray array = start()) {
      disks.forEach(disk ->
          disk.setHook(operation -> {
            if (operation.kind() == SimOperation.Kind.WRITE) {
              save.run();
            }
          }));
      convert(array);
      disks.forEach(disk -> disk.setHook(_ -> {}));
      save.run();
    }
    return states;
  }
}
