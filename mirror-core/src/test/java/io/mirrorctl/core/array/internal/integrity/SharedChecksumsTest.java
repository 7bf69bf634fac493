package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.BLOCKS;
import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.VALUES_PER_PAGE;
import static io.mirrorctl.core.array.ChecksumBench.assertNoChecksumErrors;
import static io.mirrorctl.core.array.ChecksumBench.assertStoredChecksumsValid;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.check;
import static io.mirrorctl.core.array.ChecksumBench.computeChecksums;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.once;
import static io.mirrorctl.core.array.ChecksumBench.store;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Predicate;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Like {@link ChecksumSchedulesTest}, but on an array that three nodes share. One thread acts for
 * all nodes, so no node writes inside another node's window.
 */
@ExtendWith(SuppressLogging.class)
class SharedChecksumsTest {
  private static final ChecksumArea AREA =
      new ChecksumArea((long) BLOCKS * BLOCK_BYTES, InProcessTestCluster.SLOTS, VALUES_PER_PAGE);

  private final List<SimDisk> disks = ChecksumBench.covered(BitmapKind.CLUSTERED);
  private final InProcessTestCluster cluster =
      new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
  private final TestNode first = cluster.joinIdle();
  private final TestNode second = cluster.joinIdle();
  private final TestNode third = cluster.joinIdle();
  private final MirrorArray one = first.array();
  private final MirrorArray two = second.array();

  SharedChecksumsTest() throws Exception {}

  private static void writeAndSweep(MirrorArray array, long block, int version) throws IOException {
    write(array, block, version);
    array.clearIdleBits();
  }

  private static Predicate<SimOperation> reads(long offset) {
    return operation -> operation.kind() == SimOperation.Kind.READ && operation.offset() == offset;
  }

  private static Predicate<SimOperation> readsBits(TestNode node) {
    return reads(8192 + 4096L * node.slot());
  }

  private void hookFirstNode(SimDisk.Hook hook) {
    first.disk(0).hook(hook);
    first.disk(1).hook(hook);
  }

  private void assertCovered() {
    assertStoredChecksumsValid(disks);
    assertThat(new ChecksumOracle().isCovered(disks)).isTrue();
  }

  @Test
  void aLateSweepOfAnEarlierWriterOnlyMarksThePageAgain() throws IOException {
    write(one, 0, 1);
    writeAndSweep(two, 0, 2);
    computeChecksums(two);
    one.clearIdleBits();
    assertStoredChecksumsValid(disks);
    computeChecksums(one);
    assertCovered();
    assertNoChecksumErrors(third.array());
  }

  @Test
  void aWriteBetweenAWindowAndTheStoreOfItsPageStaysMarked() throws IOException {
    writeAndSweep(one, 0, 1);
    one.checksums().work().beginTurn();
    var _ = one.scrubbing().fill(AREA.rangeOf(0));
    writeAndSweep(two, 0, 2);
    one.checksums().work().endTurn();
    assertStoredChecksumsValid(disks);
    assertNoChecksumErrors(one);
    computeChecksums(two);
    assertCovered();
  }

  /** C14. */
  @Test
  void aNodeDiscardsAPartlyComputedPageAfterItsTurn() throws IOException {
    for (int block = 0; block < VALUES_PER_PAGE; block++) {
      writeAndSweep(one, block, 1);
    }
    one.checksums().work().beginTurn();
    var _ = one.scrubbing().fill(blocks(0, 1));
    one.checksums().work().endTurn();
    writeAndSweep(two, 0, 2);
    computeChecksums(two);

    computeChecksums(one);
    assertCovered();
    assertNoChecksumErrors(one);
  }

  /** C10. */
  @Test
  void aSweepBetweenTheReadsOfASlotHidesNoWrite() throws IOException {
    write(two, 0, 1);
    AtomicBoolean swept = once(this::hookFirstNode, readsBits(second), two::clearIdleBits);
    var _ = check(one, new Correction.Mend());
    assertNoChecksumErrors(one);
    assertThat(swept).isTrue();
  }

  /** C15: the marks move from a slot that has not been read yet to one that has. */
  @Test
  void aTakeoverBetweenTheReadsOfTwoSlotsHidesNoWrite() throws IOException {
    writeAndSweep(third.array(), 0, 1);
    third.die("killed");
    AtomicBoolean bitsWereRead =
        once(
            this::hookFirstNode,
            readsBits(third),
            () -> {
              if (first.callsInFlight.get() == 0) { // Otherwise the first node holds the token.
                second.control().adopt(third.slot());
              }
            });

    var _ = check(one, new Correction.Mend());
    assertNoChecksumErrors(one);
    assertThat(bitsWereRead).isTrue();
  }

  /** C9. */
  @Test
  void theMarksOfADeadNodeAreTakenOver() throws IOException {
    writeAndSweep(two, 0, 1);
    write(two, 7, 2);
    cluster.kill(second);
    assertStoredChecksumsValid(disks);
    CrashBench.copyAll(one);
    one.clearIdleBits();
    assertStoredChecksumsValid(disks);
    computeChecksums(one);
    assertCovered();
  }

  @Test
  void aCrashBeforeAPageIsRepairedKeepsItsChecksums() throws IOException {
    SimDisk faulty = disks.getFirst();
    byte[] oldPage = faulty.peek(DATA + AREA.pageOffset(0), BLOCK_BYTES);
    writeAndSweep(two, 0, 1);
    computeChecksums(two);
    faulty.corrupt(DATA, content(0));
    faulty.corrupt(DATA + AREA.pageOffset(0), oldPage);

    // The check finds the outdated page, but its node dies before it checks the outdated block.
    two.checksums().work().beginTurn();
    assertThat(two.scrubbing().check(blocks(1, 1), new Correction.Mend())).isEmpty();
    store(two);
    cluster.kill(second);

    assertThat(check(one, new Correction.Mend()))
        .singleElement()
        .satisfies(found -> assertThat(found.wrong()).containsExactly("disk0"));
    assertThat(faulty.peek(DATA, BLOCK_BYTES)).isEqualTo(content(1));
    assertCovered();
  }

  /** C17: the member missed the writes that set the marks. */
  @Test
  void aRebuiltMemberGetsTheMarksOfAllSlots() throws IOException {
    byte[] unmarked = disks.get(1).peek(DATA + AREA.markBlockOffset(second.slot(), 0), BLOCK_BYTES);
    writeAndSweep(two, 0, 1);
    first.fail(1);
    disks.get(1).corrupt(DATA + AREA.markBlockOffset(second.slot(), 0), unmarked);
    first.reAdd(1);
    CrashBench.copyAll(one);
    assertStoredChecksumsValid(disks);
  }

  /** C18: the copy of the node's older marks reaches the member after its newer marks. */
  @Test
  void aNodeWritesAllItsMarksAgainAfterAChangeOfMembers() throws IOException {
    first.fail(1);
    first.reAdd(1);
    SectorRange marks =
        SectorRange.coveringBytes(DATA + AREA.markBlockOffset(second.slot(), 0), BLOCK_BYTES);
    AtomicBoolean overtaken =
        once(
            first.disk(1)::hook,
            operation -> operation.changes(marks),
            () -> {
              write(two, 0, 1);
              store(two);
            });
    CrashBench.copyAll(one);
    assertThat(overtaken).isTrue();
    CrashBench.copyAll(two);
    two.clearIdleBits();
    assertThat(ArrayInternals.of(two).bitmap().dirtyChunks()).isZero();
    assertStoredChecksumsValid(disks);
  }

  @Test
  void aNodeRepairsWithChecksumsThatAnotherNodeComputed() throws IOException {
    assertNoChecksumErrors(one); // This node has the old page in its cache.
    writeAndSweep(two, 0, 1);
    computeChecksums(two);
    disks.getFirst().corrupt(DATA, content(0));

    assertThat(check(one, new Correction.Mend()))
        .singleElement()
        .satisfies(found -> assertThat(found.wrong()).containsExactly("disk0"));
    assertThat(disks.getFirst().peek(DATA, BLOCK_BYTES)).isEqualTo(content(1));
  }
}
