package io.mirrorctl.core.array.internal.member;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.logBad;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ReadPolicy;
import io.mirrorctl.core.array.RestartingDisk;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Tests how the array honors the flags, bad-block logs and sector sizes of its members. */
class MemberTraitsTest {
  private static final int MIB = 1 << 20;

  // ---- bad blocks

  /** Corresponds to mdadm's test 05r1-add-badblocks. */
  @Test
  void sectorsInTheBadBlockLogAreReadElsewhereAndAWriteMakesThemGood() throws Exception {
    List<SimDisk> disks = newDisks(2);
    long start = dataStart(disks.get(0));
    SectorRange bad = SectorRange.coveringBytes(start + 65536, 8192);
    for (SimDisk disk : disks) {
      disk.corrupt(start + 65536, bytes(7, 8192));
    }
    SimDisk badDisk = disks.get(0);
    badDisk.corrupt(start + 65536, bytes(0xbb, 8192));
    logBad(badDisk, bad);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(read(mirror, 65536, 8192)).isEqualTo(bytes(7, 8192));
      byte[] expected = new byte[MIB];
      System.arraycopy(bytes(7, 8192), 0, expected, 65536, 8192);
      assertThat(Arrays.equals(read(mirror, 0, MIB), expected)).isTrue();
      assertThat(mirror.sync().scrub(new Scrubbing.Correction.Off()).get().mismatches()).isEmpty();
      write(mirror, 65536, 8, 4096);
      assertThat(read(mirror, 65536, 8192)).startsWith(bytes(8, 4096)).endsWith(bytes(7, 4096));
    }
    SimDisk after = badDisk.reopen();
    assertThat(MemberMetadata.read(after).badBlockLog())
        .isEqualTo(
            new BadBlockLogReadResult.Valid(
                BadBlockLog.of(List.of(SectorRange.coveringBytes(start + 69632, 4096)))));
    try (LocalMirror mirror = assemble(List.of(after, disks.get(1).reopen()))) {
      mirror.array().members().fail("disk1");
      assertThatThrownBy(() -> read(mirror, 69632, 512)).hasMessageContaining("bad-block log");
      write(mirror, 69632, 9, 4096);
      assertThat(read(mirror, 69632, 512)).isEqualTo(bytes(9, 512));
    }
    assertThat(superblock(after.reopen()).has(SuperblockFeature.BAD_BLOCKS)).isFalse();
  }

  @Test
  void sectorsAreRemovedFromTheLogOnlyWhenTheirNewContentIsDurable() throws Exception {
    List<SimDisk> disks = newDisks(2);
    SimDisk badDisk = disks.get(0);
    long start = dataStart(badDisk);
    logBad(badDisk, SectorRange.coveringBytes(start, 4096));
    badDisk.corrupt(start, bytes(0xbb, 4096));
    LocalMirror mirror = assemble(disks);
    write(mirror, 0, 5, 4096);
    mirror.array().members().growMembers(3); // This writes the superblocks.
    disks.forEach(disk -> disk.powerCut(new RestartingDisk.AllLost()));
    assertThatThrownBy(mirror::close).isInstanceOf(IOException.class);
    SimDisk after = badDisk.reopen();
    boolean stillBad =
        MemberMetadata.read(after).badBlockLog() instanceof BadBlockLogReadResult.Valid valid
            && !valid.log().isEmpty();
    assertThat(stillBad || after.peek(start, 1)[0] == 5).isTrue();
  }

  // ---- reading and stopping

  @Test
  void chunksThatAwaitResyncAreReadFromOneMemberEvenWithRoundRobinReads() throws Exception {
    List<SimDisk> disks = newDisks(2);
    for (SimDisk disk : disks) { // Chunk 3 is dirty and differs between the members.
      byte[] page = disk.peek(8192, 4096);
      page[256] = 1 << 3;
      disk.corrupt(8192, page);
      disk.corrupt(dataStart(disk) + 3 * ArrayRig.CHUNK, bytes(disk.name().hashCode(), 512));
    }
    ArrayOptions options =
        ArrayOptions.DEFAULT.withReadOnly(true).withReadPolicy(ReadPolicy.BALANCED);
    try (LocalMirror mirror = assemble(options, disks)) {
      byte[] first = read(mirror, 0, (int) (4 * ArrayRig.CHUNK));
      for (int i = 0; i < 20; i++) {
        assertThat(Arrays.equals(read(mirror, 0, first.length), first)).isTrue();
      }
      disks.forEach(SimDisk::clearLog);
      for (int i = 0; i < 20; i++) {
        read(mirror, 5 * MIB, 4096);
      }
      assertThat(disks).allMatch(disk -> disk.count(SimOperation.Kind.READ) > 3);
    }
  }

  @Test
  void aDegradedArrayIsFlushedWhenItIsStopped() throws Exception {
    List<SimDisk> disks = disks(3);
    createArray(BitmapKind.NONE, disks);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk2");
      write(mirror, 0, 1, MIB);
    }
    assertThat(superblock(disks.get(0).reopen()).isClean()).isTrue();
    assertThat(disks.get(0).unflushedSectors()).isZero();
    assertThat(disks.get(1).unflushedSectors()).isZero();
  }

  // ---- member capabilities

  @Test
  void aDiscardIsOfferedOnlyIfEveryMemberThenReadsAsZeroes() throws Exception {
    List<SimDisk> disks = newDisks(2);
    disks.get(1).features(EnumSet.of(DeviceFeature.DISCARD));
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 1, 65536);
      assertThat(mirror.device().features()).doesNotContain(DeviceFeature.DISCARD);
      // This simulates a client to which discard was advertised earlier.
      mirror.device().discard(0, 4096, WriteOption.NONE);
      assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(0, 4096));
      assertEqualData(disks.get(0), disks.get(1));
      disks.get(1).features(EnumSet.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES));
      assertThat(mirror.device().features()).contains(DeviceFeature.DISCARD_ZEROES);
      mirror.device().discard(1000, 60_000, WriteOption.NONE);
      assertThat(read(mirror, 1000, 60_000)).isEqualTo(bytes(0, 60_000));
      assertEqualData(disks.get(0), disks.get(1));
    }
  }

  @Test
  void namesThatDoNotFitAreRefusedBeforeAnythingIsWritten() {
    for (String name : new String[] {"n".repeat(32), "ü".repeat(16)}) {
      assertThatThrownBy(() ->
              ArrayCreation.plan(
                  new ArrayCreation.Request(
                      name,
                      disks(2),
                      List.of(),
                      List.of(),
                      BitmapKind.NONE,
                      0,
                      "",
                      0,
                      0,
                      true,
                      false,
                      false),
                  Env.system()))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("the maximum is 31");
    }
  }

  @Test
  void theArrayEndsWithAWholeSectorOfEveryMember() throws Exception {
    List<SimDisk> mixed =
        List.of(
            new SimDisk("disk0", ArrayRig.DISK_BYTES - 1024, 512),
            new SimDisk("disk1", ArrayRig.DISK_BYTES, 4096));
    createArray(BitmapKind.INTERNAL, mixed);
    assertThat(superblock(mixed.get(0)).size() % 8).isZero();
    try (LocalMirror mirror = assemble(mixed)) {
      write(mirror, mirror.sizeBytes() - 100, 3, 100);
      assertThat(read(mirror, mirror.sizeBytes() - 100, 100)).isEqualTo(bytes(3, 100));
      assertThat(mirror.array().status().degraded()).isFalse();
    }
  }
}
