package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.BLOCKS;
import static io.mirrorctl.core.array.ChecksumBench.DATA;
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

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.SoleWriterControl;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Scripted schedules in which the first of three nodes is the sole writer. The hashed member is
 * remote for that node, and the other member is local.
 */
@ExtendWith(SuppressLogging.class)
class SoleWriterChecksumsTest {
  private static final int SECTOR = SectorRange.SECTOR_BYTES;
  private static final SectorRange ALL_DATA = SectorRange.coveringBytes(DATA, BLOCKS * BLOCK_BYTES);

  private final List<SimDisk> disks = ChecksumBench.covered(BitmapKind.CLUSTERED);
  private final InProcessTestCluster cluster =
      new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
  private final TestNode first = cluster.joinIdle();
  private final TestNode second = cluster.joinIdle();
  private final TestNode third = cluster.joinIdle();
  private final MirrorArray one = first.array();
  private final MirrorArray two = second.array();
  private final SoleWriterControl soleWriter = first.control().soleWriter();

  private final int hashed =
      ReadBalancingStrategy.CLUSTERED
          .choose(ArrayInternals.of(one).members().current(), 0, true, _ -> true)
          .orElseThrow()
          .role();
  private final int local = 1 - hashed;

  SoleWriterChecksumsTest() throws Exception {
    var _ = first.disk(hashed).remote();
  }

  private boolean tryYield(TestNode node) {
    SoleWriterControl other = node.control().soleWriter();
    return other.tryYield(() -> {
      soleWriter.endPeriod();
      other.endYield();
    });
  }

  private void claim() throws IOException {
    assertThat(tryYield(second) && tryYield(third)).isTrue();
    soleWriter.beginPeriod();
    soleWriter.readOtherSlots();
    disks.forEach(SimDisk::clearLog);
  }

  private void hookBothDisks(SimDisk.Hook hook) {
    first.disk(0).hook(hook);
    first.disk(1).hook(hook);
  }

  private long dataReads(int disk) {
    return disks.get(disk).log().stream()
        .map(SimOperation.Logged::operation)
        .filter(op -> op.kind() == SimOperation.Kind.READ && op.touches(ALL_DATA))
        .count();
  }

  private void put(int disk, long block, int version) {
    disks.get(disk).corrupt(DATA + block * BLOCK_BYTES, content(version));
  }

  private byte[] stored(int disk, long block) {
    return disks.get(disk).peek(DATA + block * BLOCK_BYTES, BLOCK_BYTES);
  }

  private void writeSectors(int from, int count, int fill) throws IOException {
    one.device().write((long) from * SECTOR, ArrayRig.filled(fill, count * SECTOR));
  }

  private static void sweepAndStore(MirrorArray array) throws IOException {
    array.clearIdleBits();
    computeChecksums(array);
  }

  /**
   * The second node's write to block 0 reaches only the hashed member, from which it may be read.
   */
  private void writeOnlyToHashedMember() throws IOException {
    write(two, 0, 1);
    put(local, 0, 0);
  }

  private void assertReadsNewData() throws IOException {
    assertThat(read(one, 0)).as("I10: the newer data").isEqualTo(content(1));
  }

  private void assertReadsLocally(long block, int version) throws IOException {
    disks.forEach(SimDisk::clearLog);
    assertThat(read(one, block)).isEqualTo(content(version));
    assertThat(dataReads(hashed)).as("reads of the remote member").isZero();
  }

  private void assertStoredWithoutReads() throws IOException {
    sweepAndStore(one);
    assertThat(dataReads(hashed) + dataReads(local)).as("blocks read back").isZero();
    assertThat(new ChecksumOracle().isCovered(disks)).isTrue();
    assertStoredChecksumsValid(disks);
  }

  @Test
  void storedValuesAndNotesPermitLocalReadsOfAnyAlignment() throws IOException {
    claim();
    write(one, 1, 1);
    ByteBuffer unaligned = ByteBuffer.allocate(BLOCK_BYTES);

    one.device().read(SECTOR, unaligned);

    assertThat(unaligned.hasRemaining()).isFalse();
    assertThat(Arrays.copyOfRange(unaligned.array(), BLOCK_BYTES - SECTOR, BLOCK_BYTES))
        .containsOnly(1);
    assertThat(dataReads(hashed)).isZero();
    assertReadsLocally(1, 1);
    assertReadsLocally(7, 0);
    sweepAndStore(one);
    assertReadsLocally(1, 1);
  }

  @Test
  void wholeBlocksPiecesAndZeroesNeedNoReadBack() throws IOException {
    claim();
    writeSectors(0, 27, 1); // This covers a whole page of checksums.
    writeSectors(30, 10, 2);
    writeSectors(27, 3, 3);
    one.device().writeZeroes(40 * SECTOR, 12 * SECTOR, WriteOption.NONE);
    writeSectors(52, 4, 4);

    assertThat(one.checksums().work().isComplete()).isFalse();
    assertThat(one.checksums().status().orElseThrow().coveredBytes()).isEqualTo(BLOCK_BYTES);
    disks.forEach(SimDisk::clearLog); // Partial writes verify the old content of their blocks.
    assertStoredWithoutReads();
    assertThat(one.checksums().work().isComplete()).isTrue();
  }

  @Test
  void aStoppingNodeStoresItsNotes() throws IOException {
    claim();
    write(one, 0, 1);

    one.finishChecksums();

    assertThat(one.checksums().hasMarks()).isFalse();
    assertStoredWithoutReads();
  }

  @Test
  void aDegradedArrayKeepsItsNotesBetweenTurns() throws IOException {
    claim();
    first.fail(hashed);
    write(one, 0, 1);

    sweepAndStore(one);

    assertThat(soleWriter.hasNotes()).isTrue();
    assertThat(one.checksums().work().hasNotes()).isFalse();
    assertThat(read(one, 0)).isEqualTo(content(1));
  }

  @Test
  void aNodeWithAWriteInFlightDoesNotYield() throws IOException {
    var yielded = new AtomicBoolean(true);
    var _ =
        once(second.disk(1)::hook, op -> op.offset() == DATA, () -> yielded.set(tryYield(second)));

    write(two, 0, 1);

    assertThat(yielded).as("yielded during a write").isFalse();
  }

  @Test
  void everyChangeOfDataEndsThePeriodButACheckDoesNot() throws IOException {
    claim();
    var _ = check(two, new Correction.Mend());
    two.device().flush();
    assertThat(soleWriter.isInPeriod()).isTrue();

    two.device().discard(0, BLOCK_BYTES, WriteOption.NONE);
    assertThat(soleWriter.isInPeriod()).as("the period after a discard").isFalse();

    claim();
    put(local, 7, 1);
    var _ = check(two, new Correction.FromDisk(disks.get(local).name()));
    assertThat(soleWriter.isInPeriod()).as("the period after a repair").isFalse();
  }

  @Test
  void aWriteThatOutlastsItsPeriodLeavesNoNote() throws IOException {
    claim();
    AtomicBoolean raced =
        once(
            first.disk(1)::hook,
            op -> op.offset() == DATA,
            () -> {
              write(two, 0, 2);
              claim();
            });

    write(one, 0, 1);
    sweepAndStore(two);
    sweepAndStore(one);

    assertThat(raced).isTrue();
    assertStoredChecksumsValid(disks);
  }

  @Test
  void theEndOfAPeriodVoidsItsNotes() throws IOException {
    claim();
    write(one, 0, 1);

    write(two, 0, 2);
    sweepAndStore(two);
    sweepAndStore(one);

    assertStoredChecksumsValid(disks);
    assertThat(new ChecksumOracle().isCovered(disks)).isTrue();
  }

  @Test
  void aValueThatWasComputedBeforeThePeriodProvesNothing() throws IOException {
    write(one, 0, 0);
    one.checksums().work().beginTurn();
    var _ = one.scrubbing().fill(blocks(0, 1));
    writeOnlyToHashedMember();

    claim();

    assertReadsNewData();
  }

  @Test
  void aNoteDescribesWhatTheMembersReceive() throws IOException {
    claim();
    byte[] data = content(1);
    AtomicBoolean changed = once(this::hookBothDisks, _ -> true, () -> data[0]++);

    one.device().write(0, ByteBuffer.wrap(data));

    assertThat(changed).isTrue();
    assertStoredWithoutReads();
  }

  @Test
  void aPieceInFlightKeepsItsBlockStale() throws IOException {
    claim();
    writeSectors(0, 7, 1);
    var stale = new AtomicBoolean();
    var _ =
        once(
            first.disk(1)::hook,
            op -> op.offset() == DATA,
            () -> {
              writeSectors(7, 1, 1);
              stale.set(one.checksums().work().nextStaleRange(0).isPresent());
            });

    writeSectors(0, 1, 2);

    assertThat(stale).as("the block is stale").isTrue();
    disks.forEach(SimDisk::clearLog); // Partial writes verify the old content of their blocks.
    assertStoredWithoutReads();
  }

  @Test
  void piecesAreForgottenWhenAResyncDiscardsChecksums() throws IOException {
    claim();
    writeSectors(0, 1, 1);
    put(0, 0, 0); // The write is lost with a disk cache.
    put(1, 0, 0);
    ArrayInternals.of(one).checksums().discardChecksums(blocks(0, 4));

    writeSectors(1, 7, 1);

    assertNoChecksumErrors(one);
  }

  @Test
  void anotherNodesCheckDoesNotJudgeANotedBlockByItsOldValue() throws IOException {
    claim();
    write(one, 0, 1);
    put(local, 0, 0);

    var _ = check(two, new Correction.Mend());

    assertThat(stored(hashed, 0)).as("the acknowledged write").isEqualTo(content(1));
    assertReadsNewData();
  }

  @Test
  void notesAreMergedIntoThePageThatAnotherNodeHasStored() throws IOException {
    write(two, 1, 2);
    claim();
    var _ = read(one, 0);
    write(one, 0, 1);
    sweepAndStore(two);
    disks.forEach(SimDisk::clearLog);

    assertStoredWithoutReads();
  }

  @Test
  void noReadIsLocalAfterThePeriod() throws IOException {
    claim();
    assertReadsLocally(0, 0);

    writeOnlyToHashedMember();

    assertReadsNewData();
  }

  @Test
  void aReadBesideAnOwnWriteGoesToTheHashedMemberWithoutALock() throws IOException {
    claim();
    assertReadsLocally(0, 0);
    var seen = new AtomicReference<byte[]>();
    var _ =
        once(
            first.disk(1)::hook,
            op -> op.offset() == DATA,
            () -> {
              put(hashed, 0, 1);
              put(local, 0, 0);
              seen.set(read(one, 0));
              put(local, 0, 1);
            });

    write(one, 0, 1);

    assertThat(seen.get()).as("I10: the newer data").isEqualTo(content(1));
    assertThat(cluster.resyncsBegun()).isZero();
    assertNoErrorsCounted(one);
  }

  @Test
  void aWriteDuringALocalReadIsNotMistakenForCorruption() throws IOException {
    claim();
    assertReadsLocally(0, 0);
    AtomicBoolean raced =
        once(first.disk(local)::hook, op -> op.offset() == DATA, () -> write(one, 0, 1));

    assertReadsNewData();

    assertThat(raced).isTrue();
    assertThat(cluster.resyncsBegun()).isZero();
    assertNoErrorsCounted(one);
  }

  @Test
  void aChunkThatThisNodeMustResyncIsNotReadLocally() throws IOException {
    writeOnlyToHashedMember();
    second.die("killed");
    first.control().adopt(second.slot());

    claim();

    assertReadsNewData();
  }

  @Test
  void aChunkThatAThirdNodeMustResyncIsNotReadLocally() throws IOException {
    writeOnlyToHashedMember();
    second.die("killed");
    third.control().adopt(second.slot());

    claim();

    assertReadsNewData();
    assertReadsLocally(7, 0);
  }

  @Test
  void aPageThatAnotherNodeHasMarkedIsExcludedUntilItIsStored() throws IOException {
    writeOnlyToHashedMember();
    two.clearIdleBits();
    claim();
    assertReadsNewData();

    put(local, 0, 1);
    computeChecksums(two);
    store(one);

    assertReadsLocally(0, 1);
  }

  @Test
  void aSweepBetweenTheReadsOfASlotHidesNoWrite() throws IOException {
    writeOnlyToHashedMember();
    AtomicBoolean swept = once(this::hookBothDisks, op -> op.offset() < DATA, two::clearIdleBits);

    claim();

    assertThat(swept).isTrue();
    assertReadsNewData();
  }

  @Test
  void valuesThatWereCachedBeforeThePeriodAreNotUsed() throws IOException {
    var _ = read(one, 0);
    write(two, 0, 1);
    sweepAndStore(two);
    put(local, 0, 0);

    claim();

    assertReadsNewData();
  }

  @Test
  void aPageThatChangesWhileItIsLoadedIsNotUsed() throws IOException {
    claim();
    write(one, 0, 1);
    long page =
        DATA + ArrayInternals.of(one).checksums().subsystem().orElseThrow().area().pageOffset(0);
    byte[] oldPage = disks.get(0).peek(page, BLOCK_BYTES);
    // The other member has already returned the old page, and so does this one.
    AtomicBoolean raced =
        once(
            first.disk(0)::hook,
            op -> op.offset() == page,
            () -> {
              sweepAndStore(one);
              disks.get(0).corrupt(page, oldPage);
              put(local, 0, 0);
            });

    assertReadsNewData();

    assertThat(raced).isTrue();
  }

  @Test
  void copiesThatDifferWithoutAValueAreNotReadLocally() throws IOException {
    writeOnlyToHashedMember();
    sweepAndStore(two);

    claim();

    assertReadsNewData();
  }

  @Test
  void aCorruptLocalCopyIsRepairedAndNotReturned() throws IOException {
    claim();
    put(local, 0, 9);

    assertThat(read(one, 0)).as("I14: the intact data").isEqualTo(content(0));

    assertThat(stored(local, 0)).isEqualTo(content(0));
    assertThat(soleWriter.isInPeriod()).isTrue();
  }

  @Test
  void anUnreadableLocalCopyIsRepaired() throws IOException {
    claim();
    disks
        .get(local)
        .inject(
            SimFault.reads(SectorRange.coveringBytes(DATA, SECTOR), IoFailure.MEDIUM)
                .healedByRewrite());

    assertThat(read(one, 0)).isEqualTo(content(0));

    assertReadsLocally(0, 0);
  }

  @Test
  void aWriteMostlyMemberIsNotReadAlthoughItIsLocal() throws IOException {
    var member = ArrayInternals.of(one).members().current().inSync().get(local).member();
    member.superblock(member.superblock().toBuilder().devflags(Superblock.WRITE_MOSTLY).build());
    claim();

    var _ = read(one, 0);

    assertThat(dataReads(local)).isZero();
  }

  @Test
  void storedValuesAreUsedAgainAfterAnotherNodeHasGrownTheArray() throws IOException {
    claim();
    write(one, 0, 1);

    two.members().growSize((BLOCKS + 3L) * BLOCK_BYTES / SECTOR, false, true);
    sweepAndStore(two);
    sweepAndStore(one);
    store(one);

    assertStoredChecksumsValid(disks);
    assertReadsLocally(0, 1);
    assertReadsLocally(4, 0);
  }

  @Test
  void turningChecksumsOffEndsThePeriod() throws IOException {
    claim();

    two.checksums().turnOff();
    two.checksums().turnOn(Checksums.Verify.CACHED, ChecksumBench.VALUES_PER_PAGE);

    assertThat(soleWriter.isInPeriod()).isFalse();
  }
}
