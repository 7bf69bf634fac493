package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.computeChecksums;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.array.internal.integrity.DamagedBlocksTest.assertDamaged;
import static io.mirrorctl.core.array.internal.integrity.DamagedBlocksTest.assertReadable;
import static io.mirrorctl.core.array.internal.integrity.DamagedBlocksTest.readBytes;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Reads of the last copy and of damaged blocks on an array that three nodes share. */
@ExtendWith(SuppressLogging.class)
class SharedDamagedBlocksTest {
  private static final int CORRUPT = 99;

  private final List<SimDisk> disks = ChecksumBench.covered(BitmapKind.CLUSTERED);
  private final InProcessTestCluster cluster =
      new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
  private final TestNode first = cluster.joinIdle();
  private final TestNode second = cluster.joinIdle();
  private final MirrorArray one = first.array();
  private final MirrorArray two = second.array();
  private final MirrorArray three = cluster.joinIdle().array();

  SharedDamagedBlocksTest() throws Exception {}

  private void damage(long block) {
    disks.forEach(disk -> disk.corrupt(DATA + block * BLOCK_BYTES, content(CORRUPT)));
  }

  private static void zeroLastSector(MirrorArray array) throws IOException {
    array.device().write(BLOCK_BYTES - 512, ByteBuffer.allocate(512), WriteOption.NONE);
  }

  @Test
  void theLastCopyIsVerified() throws IOException {
    one.members().fail("disk1");
    damage(0);
    assertDamaged(one, 0, 512);
    assertDamaged(two, 0, BLOCK_BYTES);
  }

  @Test
  void identicalCopiesAreVerified() {
    damage(0);
    assertDamaged(one, 0, BLOCK_BYTES);
  }

  @Test
  void differingCopiesFailEveryRead() {
    damage(0);
    disks.getFirst().corrupt(DATA, content(CORRUPT + 1));
    assertDamaged(one, 0, BLOCK_BYTES);
    assertDamaged(one, 0, BLOCK_BYTES);
  }

  @Test
  void twoWritersShareTheLastCopyWithoutErrorsOrWindows() throws IOException {
    one.members().fail("disk1");
    write(one, 0, 1);
    write(two, 2, 2);

    assertReadable(two, 0, 1);
    assertReadable(one, 2, 2);
    assertThat(cluster.resyncsBegun()).as("locks taken").isZero();

    damage(1);
    assertDamaged(one, BLOCK_BYTES, BLOCK_BYTES);
  }

  @Test
  void aSoleWriterVerifiesItsNewDataOnTheLastCopy() throws IOException {
    one.members().fail("disk1");
    first.control().soleWriter().beginPeriod();
    write(one, 0, 1);
    disks.getFirst().corrupt(DATA, content(0)); // The disk has lost the write.
    assertDamaged(one, 0, BLOCK_BYTES);
  }

  @Test
  void aHintThatIsOlderThanTheStoredChecksumTakesNoLock() throws IOException {
    assertReadable(one, 0, 0);
    write(two, 0, 1);
    two.clearIdleBits();
    computeChecksums(two);

    assertReadable(one, 0, 1);
    assertThat(cluster.resyncsBegun()).as("locks taken").isZero();
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 1})
  void aPartialWriteFirstRepairsEveryCopy(int disk) throws IOException {
    disks.get(disk).corrupt(DATA, content(CORRUPT));
    zeroLastSector(one);
    assertThat(disks.get(disk).peek(DATA, BLOCK_BYTES)).isEqualTo(content(0));
  }

  @Test
  void aPartialWriteHidesNoDamageFromAnyNode() throws IOException {
    damage(0);
    zeroLastSector(one);

    assertDamaged(two, 0, 512);
    assertThat(readBytes(three, BLOCK_BYTES - 512, 512)).containsOnly(0);
    one.clearIdleBits();
    computeChecksums(one);
    assertDamaged(one, 0, BLOCK_BYTES);
  }

  @Test
  void aPartialWriteBesideAnotherNodesWriteHidesNoDamage() throws IOException {
    damage(0);
    write(two, 1, 1);

    zeroLastSector(one);

    assertDamaged(one, 0, 512);
  }

  @Test
  void aPartialWriteUsesAChecksumThatReadsStillIgnore() throws IOException {
    write(two, 0, 1);
    assertReadable(one, 0, 1);
    two.clearIdleBits();
    computeChecksums(two);
    damage(0);

    zeroLastSector(one);

    assertDamaged(one, 0, 512);
  }

  @Test
  void aTakeoverComputesNoChecksumForDamage() throws IOException {
    damage(1);
    write(two, 0, 1);
    two.clearIdleBits();
    assertDamaged(two, BLOCK_BYTES, BLOCK_BYTES);

    cluster.kill(second);
    CrashBench.copyAll(one);
    computeChecksums(one);

    assertDamaged(one, BLOCK_BYTES, BLOCK_BYTES);
  }

  @Test
  void aBlockThatAnotherNodeHasHealedCanBeUpdated() throws IOException {
    damage(0);
    assertDamaged(one, 0, BLOCK_BYTES);
    disks.getFirst().corrupt(DATA, content(0));
    assertReadable(two, 0, 0);

    assertThat(one.device().update(0, 512, _ -> true, WriteOption.NONE)).isTrue();
  }

  @Test
  void damageOutlastsTheNodeThatFoundIt() throws IOException {
    damage(1);
    write(two, 0, 1);
    two.clearIdleBits();
    two.members().fail("disk1");
    assertDamaged(two, BLOCK_BYTES, BLOCK_BYTES);

    cluster.kill(second);

    assertDamaged(one, BLOCK_BYTES, BLOCK_BYTES);
    assertDamaged(three, BLOCK_BYTES, BLOCK_BYTES);
  }

  @Test
  void aWriteThroughAnotherNodeEndsTheDamageEverywhere() throws IOException {
    damage(0);
    assertDamaged(one, 0, BLOCK_BYTES);

    write(two, 0, 1);
    cluster.kill(second);

    assertReadable(one, 0, 1);
    assertReadable(three, 0, 1);
  }
}
