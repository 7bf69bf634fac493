package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static io.mirrorctl.core.array.ArrayRig.write;
import static io.mirrorctl.core.array.ChecksumRig.BLOCK;
import static io.mirrorctl.core.array.ChecksumRig.SIZE;
import static io.mirrorctl.core.array.ChecksumRig.content;
import static io.mirrorctl.core.array.ChecksumRig.covered;
import static io.mirrorctl.core.array.ChecksumRig.rot;
import static io.mirrorctl.core.array.ChecksumRig.scrub;
import static io.mirrorctl.core.array.ChecksumRig.status;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.Checksums.Verify;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.List;
import java.util.Random;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests how an array enables, maintains and loses checksums (I13). */
@ExtendWith(SuppressLogging.class)
class ChecksumsTest {

  /**
   * Asserts that all blocks have checksums, that none of them flags correct data, and that they
   * detect corruption in the last block.
   */
  private static void assertCovered(LocalMirror mirror, SimDisk disk) throws IOException {
    awaitInSync(mirror);
    assertThat(status(mirror).coveredBytes()).isEqualTo(mirror.sizeBytes());
    assertThat(scrub(mirror, new Correction.Off()).mismatches()).isEmpty();
    rot(disk, mirror.sizeBytes() / BLOCK - 1, 1);
    assertThat(scrub(mirror, new Correction.Mend()).provenSectors()).isEqualTo(1);
  }

  @Test
  void aNewArrayReservesSpaceForChecksums() throws IOException {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayCreation.plan(ChecksumRig.request(disks, 0).withChecksums(Verify.ALL), Env.system())
        .write();
    try (LocalMirror mirror = assemble(disks)) {
      // The label, room for the marks of eight slots, and two pages.
      assertThat(mirror.sizeBytes()).isEqualTo((7 << 20) - 11 * BLOCK);
      assertThat(mirror.array().notices()).isEmpty();
      assertThat(status(mirror).verify()).isEqualTo(Verify.ALL);
      assertCovered(mirror, disks.get(0));
    }
  }

  @Test
  void theAdviceForAnArrayWithoutRoomWorks() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      Checksums checksums = mirror.array().checksums();
      String advice = catchThrowable(() -> checksums.turnOn(Verify.CACHED)).getMessage();
      Matcher size = Pattern.compile("--size (\\d+)K --force").matcher(advice);
      assertThat(size.find()).as(advice).isTrue();
      assertThat(checksums.status()).isEmpty();

      mirror.array().members().growSize(2 * Long.parseLong(size.group(1)), true, false);
      checksums.turnOn(Verify.CACHED);
      assertCovered(mirror, disks.get(1));
    }
  }

  @Test
  void checksumsNeedTheBitmap() throws IOException {
    try (LocalMirror mirror = assemble(ArrayRig.newDisks(BitmapKind.NONE, 2))) {
      assertThatThrownBy(() -> mirror.array().checksums().turnOn(Verify.CACHED))
          .hasMessageContaining("--bitmap internal");
    }
    try (LocalMirror mirror = assemble(covered(2))) {
      assertThatThrownBy(() -> mirror.array().checkBitmap(NextBitmap.NONE))
          .hasMessageContaining("--checksums off");
    }
  }

  @Test
  void checksumsStayDisabledAndReEnablingTrustsNoOldPage() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().checksums().turnOff();
      write(mirror, 0, 7, BLOCK);
    }
    disks = reopen(disks);
    assertThat(superblock(disks.get(0)).keepsChecksums()).isFalse();
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().checksums().status()).isEmpty();
      mirror.array().checksums().turnOn(Verify.CACHED, ChecksumRig.VALUES_PER_PAGE);
      assertCovered(mirror, disks.get(0));
    }
  }

  /** One disk may have reverted to an older state that still has the checksum flag. */
  @Test
  void writesByAnotherProgramInvalidateChecksumsWithoutMismatches() throws IOException {
    List<SimDisk> disks = covered(2);
    rewrite(disks.get(1), superblock -> superblock.keepsChecksums(false));
    for (SimDisk disk : disks) {
      disk.corrupt(dataStart(disk), bytes(7, BLOCK));
    }
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().notices()).singleElement().asString().contains("being recomputed");
      assertCovered(mirror, disks.get(0));
    }
    assertThat(superblock(disks.get(1).reopen()).keepsChecksums()).isTrue();
  }

  /**
   * Clustered Linux md rewrites a superblock before its first write, and thereby clears the flag,
   * only because the reshape position differs from MAX_SECTOR, which the kernel has in memory.
   */
  @Test
  void aSuperblockWithTheFlagIsOneThatLinuxRewrites() throws IOException {
    List<SimDisk> disks = covered(2);
    for (SimDisk disk : disks) {
      rewrite(disk, superblock -> superblock.reshapePosition(Superblock.MAX_SECTOR));
    }

    assemble(disks).close();

    for (SimDisk disk : reopen(disks)) {
      assertThat(superblock(disk).keepsChecksums()).isTrue();
      assertThat(superblock(disk).reshapePosition()).isZero();
    }
  }

  @Test
  void withoutALabelChecksumsAreOffAndThisIsReported() throws IOException {
    List<SimDisk> disks = covered(2);
    for (SimDisk disk : disks) {
      disk.corrupt(dataStart(disk) + SIZE + 512, bytes(7, 512));
    }
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().notices()).singleElement().asString().contains("--checksums on");
      assertThat(superblock(disks.get(0)).keepsChecksums()).isFalse();
    }
  }

  @Test
  void aDiskThatWasOfflineDoesNotTurnChecksumsOnAgain() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk0");
      mirror.array().checksums().turnOff();
      mirror.array().members().reAdd("disk0");
      awaitInSync(mirror);
    }
    disks = reopen(disks);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().checksums().status()).isEmpty();
    }
    try (LocalMirror mirror = assemble(reopen(disks))) {
      assertThat(mirror.array().notices()).isEmpty();
    }
  }

  @Test
  void aStopFlushesTheDataAlsoIfNoPageCanBeWritten() throws IOException {
    List<SimDisk> disks = covered(2);
    LocalMirror mirror = assemble(disks);
    write(mirror, 0, 7, BLOCK);
    for (SimDisk disk : disks) {
      disk.inject(
          SimFault.writes(
              ArrayRig.onDisk(disk, ChecksumRig.AREA.pageOffset(0), BLOCK), IoFailure.NO_SPACE));
    }
    mirror.close();

    assertThat(mirror.array().hasKeptAll()).isTrue();
    disks = reopen(disks);
    disks.forEach(SimDisk::heal);
    try (LocalMirror again = assemble(disks)) {
      assertCovered(again, disks.get(0));
    }
  }

  @Test
  void checksumsMoveWhenTheArrayGrowsAndShrinks() throws IOException {
    List<SimDisk> disks = covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      Members members = mirror.array().members();
      members.growSize(members.largestSize(), false, false);
      assertThat(mirror.sizeBytes()).isGreaterThan(3 * SIZE);
      assertCovered(mirror, disks.get(0));

      members.growSize(SIZE / 512, true, false);
      assertCovered(mirror, disks.get(1));
      assertThat(read(mirror, 0, SIZE)).isEqualTo(content());
    }
  }

  @Test
  void aDiskWithoutSpaceForChecksumsIsRefused() throws IOException {
    try (LocalMirror mirror = assemble(covered(2))) {
      var small = new SimDisk("small", (1 << 20) + SIZE + BLOCK);
      assertThatThrownBy(() -> mirror.array().members().add(small, false))
          .hasMessageContaining("too small");
    }
  }

  @Test
  void aCrashLeavesNoStaleChecksumInDirtyChunksOrMarkedPages() throws IOException {
    List<SimDisk> disks = covered(2);
    LocalMirror crashing = assemble(disks);
    write(crashing, 0, 7, BLOCK);
    crashing.array().clearIdleBits();
    write(crashing, SIZE / 2, 8, BLOCK);
    crashing.flush();
    disks.forEach(disk -> disk.powerCut(new Random(1)));
    assertThatThrownBy(crashing::close).isInstanceOf(IOException.class);

    disks = reopen(disks);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(read(mirror, 0, BLOCK)).isEqualTo(bytes(7, BLOCK));
      assertCovered(mirror, disks.get(0));
      assertThat(status(mirror).unresolvedBlocks()).isZero();
    }
  }

  @Test
  void differingOrUnreadableBlocksDoNotPreventChecksummingTheRest() throws IOException {
    List<SimDisk> disks = ChecksumRig.withRoom(2);
    rot(disks.get(0), 5, 1);
    for (SimDisk disk : disks) {
      disk.corrupt(dataStart(disk) + 300 * BLOCK, bytes(1, BLOCK));
      disk.inject(SimFault.reads(ArrayRig.onDisk(disk, 300 * BLOCK, BLOCK), IoFailure.MEDIUM));
    }
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().checksums().turnOn(Verify.CACHED, ChecksumRig.VALUES_PER_PAGE);
      awaitInSync(mirror);
      disks.forEach(SimDisk::heal);
      rot(disks.get(1), 7, 1);

      assertThat(scrub(mirror, new Correction.Mend()).mismatches())
          .extracting(found -> String.join(" ", found.wrong()))
          .containsExactly("", "disk1");
    }
  }
}
