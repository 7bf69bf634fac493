package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.BLOCKS;
import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.assertNoChecksumErrors;
import static io.mirrorctl.core.array.ChecksumBench.assertNoErrorsCounted;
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
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Scripted schedules of verified reads on an array that three nodes share. */
@ExtendWith(SuppressLogging.class)
class ClusteredReadVerifierTest {
  private static final int CORRUPT_VERSION = 99;

  private final List<SimDisk> disks = ChecksumBench.covered(BitmapKind.CLUSTERED);
  private final InProcessTestCluster cluster =
      new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
  private final TestNode first = cluster.joinIdle();
  private final TestNode second = cluster.joinIdle();
  private final TestNode third = cluster.joinIdle();
  private final MirrorArray one = first.array();
  private final MirrorArray two = second.array();

  /** The disk from which all nodes read, and the other disk. */
  private final int readDisk =
      ReadBalancingStrategy.CLUSTERED
          .choose(ArrayInternals.of(one).members().current(), 0, true, _ -> true)
          .orElseThrow()
          .role();

  private final int otherDisk = 1 - readDisk;

  ClusteredReadVerifierTest() throws Exception {}

  private void corrupt(int disk, long block, int version) {
    disks.get(disk).corrupt(DATA + block * BLOCK_BYTES, content(version));
  }

  private byte[] stored(int disk, long block) {
    return disks.get(disk).peek(DATA + block * BLOCK_BYTES, BLOCK_BYTES);
  }

  private static void sweepAndComputeChecksums(MirrorArray array) throws IOException {
    array.clearIdleBits();
    computeChecksums(array);
  }

  /**
   * The second node writes block 0 and one disk loses the write, so the stored checksum matches the
   * incorrect copy.
   */
  private void loseAWrite() throws IOException {
    write(two, 0, 1);
    corrupt(otherDisk, 0, 0);
  }

  private void assertWriteSurvives(int version) throws IOException {
    assertThat(read(one, 0)).as("the acknowledged write").isEqualTo(content(version));
    var _ = check(one, new Correction.Mend());
    assertThat(stored(readDisk, 0)).as("the acknowledged write").isEqualTo(content(version));
    assertNoErrorsCounted(one);
  }

  private void assertRepairedByARead(long block, int version) throws IOException {
    corrupt(readDisk, block, CORRUPT_VERSION);
    assertThat(read(one, block)).isEqualTo(content(version));
    assertThat(stored(readDisk, block)).isEqualTo(content(version));
  }

  @Test
  void aMatchingReadCostsOneDiskReadAndNoLock() throws IOException {
    var _ = read(one, 0);
    disks.forEach(SimDisk::clearLog);
    var _ = read(one, 1);
    assertThat(disks.get(readDisk).log()).hasSize(1);
    assertThat(disks.get(otherDisk).log()).isEmpty();
    assertThat(cluster.resyncsBegun()).isZero();
  }

  @Test
  void anOutdatedHintCausesOneComparisonAndNoLock() throws IOException {
    var _ = read(one, 0);
    write(two, 0, 1);
    assertThat(read(one, 0)).isEqualTo(content(1));
    assertThat(cluster.resyncsBegun()).as("locks taken").isZero();
    disks.get(otherDisk).clearLog();
    assertThat(read(one, 0)).isEqualTo(content(1));
    assertThat(disks.get(otherDisk).log()).isEmpty();
    assertNoErrorsCounted(one);
  }

  @Test
  void aBlockIsVerifiedAgainAfterItsWriterHasStoredItsChecksum() throws IOException {
    write(two, 0, 1);
    two.clearIdleBits();
    var _ = read(one, 0);
    store(one);
    computeChecksums(two);
    store(one);
    assertRepairedByARead(0, 1);
  }

  @Test
  void aReadBetweenTwoMemberWritesTakesNoLock() throws IOException {
    loseAWrite();
    var reads = new AtomicInteger();
    AtomicBoolean landed =
        once(
            first.disk(otherDisk)::hook,
            operation -> operation.offset() == DATA && reads.incrementAndGet() == 2,
            () -> corrupt(otherDisk, 0, 1));
    assertThat(read(one, 0)).isEqualTo(content(1));
    assertThat(landed).isTrue();
    assertThat(cluster.resyncsBegun()).isZero();
  }

  @Test
  void aWriteInFlightIsReportedAsWritten() throws IOException {
    AtomicBoolean checked =
        once(
            second.disk(1)::hook,
            operation -> operation.offset() == DATA,
            () -> {
              var _ = check(one, new Correction.Mend());
            });
    write(two, 0, 1);
    assertThat(checked).isTrue();
    assertThat(stored(0, 0)).as("the acknowledged write").isEqualTo(content(1));
  }

  @Test
  void aWriteThatOneDiskLostIsNotUndone() throws IOException {
    loseAWrite();
    assertWriteSurvives(1);
    var _ = read(one, 0);
    assertThat(cluster.resyncsBegun()).as("locks for an undecidable block").isOne();
  }

  @Test
  void noChecksumIsComputedForDifferingCopies() throws IOException {
    loseAWrite();
    sweepAndComputeChecksums(two);
    assertWriteSurvives(1);
    assertThat(two.checksums().status().orElseThrow().coveredBytes())
        .isEqualTo((BLOCKS - 1L) * BLOCK_BYTES);
    assertThat(two.checksums().work().isComplete()).isTrue();
  }

  @Test
  void aWriteWhileItsPageIsStoredStaysStale() throws IOException {
    write(two, 1, 1);
    two.clearIdleBits();
    long page =
        DATA + ArrayInternals.of(two).checksums().subsystem().orElseThrow().area().pageOffset(0);
    AtomicBoolean raced =
        once(
            second.disk(0)::hook,
            operation -> operation.changes(SectorRange.coveringBytes(page, BLOCK_BYTES)),
            this::loseAWrite);
    computeChecksums(two);
    assertThat(raced).isTrue();
    assertWriteSurvives(1);
    assertRepairedByARead(1, 1);
  }

  @Test
  void theChecksumOfAnEarlierWriterDoesNotDecide() throws IOException {
    write(one, 0, 1);
    write(two, 0, 2);
    corrupt(otherDisk, 0, 1);
    sweepAndComputeChecksums(two);
    sweepAndComputeChecksums(one);
    assertWriteSurvives(2);
  }

  @Test
  void concurrentWritesToOneBlockAreNotReportedAsCorruption() throws IOException {
    var _ =
        once(first.disk(1)::hook, operation -> operation.offset() == DATA, () -> write(two, 0, 2));
    write(one, 0, 1);
    assertThat(stored(0, 0)).isNotEqualTo(stored(1, 0));
    assertNoChecksumErrors(third.array());
    sweepAndComputeChecksums(one);
    sweepAndComputeChecksums(two);
    assertNoChecksumErrors(third.array());
  }

  @Test
  void aDeadWriterDoesNotCountAsHavingWrittenNothing() throws IOException {
    loseAWrite();
    second.die("killed");
    assertWriteSurvives(1);
  }

  @ParameterizedTest
  @ValueSource(strings = {"announced", "sent a query", "received a reply"})
  void theWriterMayDieAtAnyStep(String step) throws IOException {
    loseAWrite();
    AtomicBoolean died = cluster.once(step, () -> second.die("killed"));
    assertWriteSurvives(1);
    assertThat(died).isTrue();
  }

  @Test
  void adoptedPagesAreUnknown() throws IOException {
    loseAWrite();
    two.clearIdleBits();
    cluster.kill(second);
    assertWriteSurvives(1);
  }

  @Test
  void bitsThatAThirdNodeHasAdoptedCountAsWritten() throws IOException {
    loseAWrite();
    second.die("killed");
    third.control().adopt(second.slot());
    assertWriteSurvives(1);
  }

  @Test
  void anEarlierReleaseIsJudgedByItsBitsAndMarks() throws IOException {
    second.earlierRelease = true;
    loseAWrite();
    assertWriteSurvives(1);
    two.clearIdleBits();
    assertWriteSurvives(1);
    assertRepairedByARead(7, 0);
  }

  @Test
  void aLeavingNodePreservesTheChecksumsNextToItsWrites() throws IOException {
    write(two, 0, 1);
    two.finishChecksums();
    cluster.leave(second);
    assertRepairedByARead(0, 1);
    assertRepairedByARead(1, 0);
  }

  @Test
  void anotherNodeCompletesTheRepairOfADeadOne() throws IOException {
    corrupt(readDisk, 0, CORRUPT_VERSION);
    var _ =
        once(
            second.disk(readDisk)::hook,
            operation -> operation.changes(SectorRange.coveringBytes(DATA, BLOCK_BYTES)),
            () -> second.die("killed"));
    assertThatThrownBy(() -> read(two, 0)).isInstanceOf(IOException.class);
    cluster.recoverFrom(second);
    assertThat(read(one, 0)).isEqualTo(content(0));
    assertThat(stored(readDisk, 0)).isEqualTo(content(0));
  }

  @Test
  void corruptionBesideWrittenBlocksIsRepairedInsideAWindow() throws IOException {
    write(one, 0, 1);
    write(two, 2, 1);
    var suspended = new AtomicBoolean();
    var _ =
        once(
            first.disk(readDisk)::hook,
            operation ->
                operation.changes(SectorRange.coveringBytes(DATA + BLOCK_BYTES, BLOCK_BYTES)),
            () -> suspended.set(!two.windows().isEmpty()));
    assertRepairedByARead(1, 0);
    assertThat(suspended).as("writes were suspended").isTrue();
    assertThat(two.windows()).isEmpty();
  }

  @Test
  void computingChecksumsPreservesThoseOfUnwrittenBlocks() throws IOException {
    corrupt(readDisk, 1, CORRUPT_VERSION);
    write(two, 0, 1);
    sweepAndComputeChecksums(two);
    assertRepairedByARead(1, 0);
  }

  @Test
  void aBlockThatIsRewrittenBeforeTheWindowIsReadAgain() throws IOException {
    corrupt(readDisk, 0, CORRUPT_VERSION);
    AtomicBoolean rewritten =
        cluster.once(
            "announced",
            () -> {
              write(two, 0, 1);
              sweepAndComputeChecksums(two);
            });
    assertWriteSurvives(1);
    assertThat(rewritten).isTrue();
  }

  @Test
  void aCompareAndWriteReleasesItsRangeForTheRepair() throws IOException {
    corrupt(readDisk, 0, CORRUPT_VERSION);
    AtomicBoolean announced =
        cluster.once(
            "announced", () -> assertThat(ArrayInternals.of(one).ranges().size()).isZero());
    boolean matched =
        one.device()
            .update(
                0,
                BLOCK_BYTES,
                held ->
                    held.equals(ByteBuffer.wrap(content(0)))
                        && ArrayInternals.of(one).ranges().size() == 1,
                WriteOption.NONE);
    assertThat(matched).isTrue();
    assertThat(announced).isTrue();
  }

  @Test
  void partsOfBlocksAreVerified() throws IOException {
    corrupt(readDisk, 0, CORRUPT_VERSION);
    ByteBuffer sector = ByteBuffer.allocate(512);
    one.device().read(0, sector);
    assertThat(sector.array()).containsOnly(0);
  }

  @Test
  void aChunkThatIsNeverIdleEventuallyGetsChecksums() throws IOException {
    write(two, 0, 1);
    assertThat(two.checksums().work().nextRangeToCompute(0, 1)).isEmpty();
    for (int tick = 0; tick < 24; tick++) {
      store(two);
    }
    assertThat(two.checksums().work().nextRangeToCompute(0, 1)).contains(blocks(0, 1));
  }
}
