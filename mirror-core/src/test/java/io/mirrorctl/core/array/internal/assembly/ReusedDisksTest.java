package io.mirrorctl.core.array.internal.assembly;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockErasure;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.UUID;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests that nothing is written to disks that have been reused for other data since they were
 * members.
 */
class ReusedDisksTest {
  private static final ArrayOptions RUN = ArrayOptions.DEFAULT.withRun(true);
  private static final ArrayOptions FORCE = ArrayOptions.DEFAULT.withForce(true);

  private static List<SimDisk> members() throws IOException {
    List<SimDisk> disks = disks(2);
    createArray(BitmapKind.INTERNAL, disks);
    return disks;
  }

  /** Creates one partition on the disk, containing an encrypted volume. */
  private static void reuseForLuks(SimDisk disk) {
    byte[] volume = "LUKS\u00ba\u00be".getBytes(StandardCharsets.ISO_8859_1);
    disk.corrupt(disk.sizeBytes() / 2, Arrays.copyOf(volume, 512));
    partition(disk, 8);
  }

  /** Creates one partition that starts in the middle of the disk. */
  private static void partition(SimDisk disk, int sectors) {
    int start = Math.toIntExact(disk.sizeBytes() / 2 / 512);
    byte[] sector = new byte[512];
    ByteBuffer.wrap(sector)
        .order(ByteOrder.LITTLE_ENDIAN)
        .putInt(446 + 8, start)
        .putInt(446 + 12, sectors);
    sector[446 + 4] = (byte) 0x83;
    sector[510] = 0x55;
    sector[511] = (byte) 0xAA;
    disk.corrupt(0, sector);
  }

  private static byte[] contents(SimDisk disk) {
    return disk.peek(0, (int) disk.sizeBytes());
  }

  private static void assertRefused(ThrowingCallable change) {
    assertThatThrownBy(change)
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED))
        .hasMessageContaining("an MBR partition table")
        .hasMessageContaining("--force");
  }

  @Test
  void aReusedDiskIsRejectedUnlessForced() throws IOException {
    List<SimDisk> disks = members();
    reuseForLuks(disks.get(1));
    assertRefused(() -> assemble(disks));
    assertRefused(() -> assemble(ArrayOptions.DEFAULT.withReadOnly(true), reopen(disks)));

    try (LocalMirror mirror = assemble(FORCE, reopen(disks))) {
      awaitInSync(mirror);
    }

    List<SimDisk> after = reopen(disks);
    try (LocalMirror mirror = assemble(after)) { // The foreign data has been erased.
      assertThat(ArrayRig.state(mirror, after.get(1))).isInstanceOf(MemberState.InSync.class);
    }
  }

  /**
   * Random bytes have no recognizable signature. They are foreign because the array's own data
   * would also be on the other member.
   */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aPartitionWithDataThatNoOtherMemberHasIsForeign(boolean tableOnBoth) throws IOException {
    List<SimDisk> disks = members();
    byte[] data = new byte[100 << 10];
    new Random(15).nextBytes(data);
    for (SimDisk disk : disks) {
      disk.corrupt(disk.sizeBytes() / 2, data);
    }
    partition(disks.get(1), 256);
    if (tableOnBoth) {
      partition(disks.get(0), 256);
    }
    assemble(disks).close();

    new Random(16).nextBytes(data);
    List<SimDisk> reused = reopen(disks);
    reused.get(1).corrupt(reused.get(1).sizeBytes() / 2, data);
    assertRefused(() -> assemble(reused));
    if (tableOnBoth) {
      assertRefused(() -> assemble(RUN, reopen(reused)));
    }
    assemble(FORCE, reopen(reused)).close();
    assemble(reopen(reused)).close(); // The partition table has been erased.
  }

  /** Otherwise the foreign data would be read, and copied to the other members after a crash. */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aForcedDiskIsRebuiltFromTheOthers(boolean hasSignature) throws IOException {
    List<SimDisk> disks = members();
    SimDisk disk = disks.get(0);
    int middle = Math.toIntExact(disk.sizeBytes() / 2);
    if (hasSignature) {
      reuseForLuks(disk);
    } else {
      byte[] data = new byte[100 << 10];
      new Random(17).nextBytes(data);
      disk.corrupt(middle, data);
      partition(disk, 256);
    }
    try (LocalMirror mirror = assemble(FORCE, disks)) {
      awaitInSync(mirror);
    }
    assertThat(disk.peek(middle, 100 << 10)).isEqualTo(disks.get(1).peek(middle, 100 << 10));
  }

  /** These sectors hold no array data, so Linux never reads them. */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void unusedSectorsMayBeUnreadable(boolean force) throws IOException {
    List<SimDisk> disks = members();
    SimDisk disk = disks.get(1);
    long gap = ArrayRig.dataStart(disk) / 512 - 1;
    for (long sector : List.of(1L, gap)) {
      disk.inject(SimFault.reads(SectorRange.ofLength(sector, 1), IoFailure.MEDIUM));
    }
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withForce(force), disks)) {
      assertThat(ArrayRig.state(mirror, disk)).isInstanceOf(MemberState.InSync.class);
    }
  }

  /** The last sector of the bitmap contains no bits, only the trace. */
  @Test
  void theEndOfABitmapMayBeUnreadable() throws IOException {
    List<SimDisk> disks = members();
    SimDisk disk = disks.get(1);
    Superblock own = ArrayRig.superblock(disk);
    long last = own.superOffset() + own.bitmapOffset() + 7;
    disk.inject(SimFault.reads(SectorRange.ofLength(last, 1), IoFailure.MEDIUM).healedByRewrite());
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(ArrayRig.state(mirror, disk)).isInstanceOf(MemberState.InSync.class);
    }
  }

  @Test
  void anArrayThatMayStartDegradedStartsWithoutTheReusedDisk() throws IOException {
    for (ArrayOptions options : List.of(RUN, RUN.withForce(true))) {
      List<SimDisk> disks = members();
      reuseForLuks(disks.get(0));
      byte[] before = contents(disks.get(0));
      try (LocalMirror mirror = assemble(options, disks)) {
        assertThat(mirror.array().status().members())
            .extracting(ArrayStatus.MemberStatus::disk)
            .containsExactly("disk1");
        assertThat(String.join(";", mirror.array().notices())).contains("disk0 has an MBR");
      }
      assertThat(contents(disks.get(0))).isEqualTo(before);
    }
  }

  @Test
  void aReusedDiskReturnsOnlyAsANewDisk() throws IOException {
    List<SimDisk> disks = members();
    try (LocalMirror mirror = assemble(disks)) {
      Members members = mirror.array().members();
      members.fail("disk1");
      reuseForLuks(disks.get(1));
      assertRefused(() -> members.reAdd("disk1"));
      assertRefused(() -> members.dryRun().reAdd("disk1"));
      members.remove("disk1");
      SimDisk returned = disks.get(1).reopen();
      assertRefused(() -> members.reAdd(returned));
      assertRefused(() -> members.add(returned, false));
      assertRefused(() -> members.dryRun().add(returned, false));
      assertRefused(() -> members.replace("disk0", returned, false));

      members.add(returned, true);

      awaitInSync(mirror);
    }
    assemble(reopen(disks)).close(); // No part of the partition remains.
  }

  /** The disk is larger than the array, so the array would never overwrite its end. */
  @Test
  void addingADiskErasesAnotherArraysMetadataAtItsEnd() throws IOException {
    List<SimDisk> disks = members();
    SimDisk large = new SimDisk("large", 2 * disks.get(0).sizeBytes());
    long last = large.sizeBytes() / 512 - 16;
    Superblock other =
        ArrayRig.superblock(disks.get(0)).toBuilder()
            .setUuid(new UUID(1, 2))
            .superOffset(last)
            .dataOffset(0)
            .dataSize(last)
            .bitmapOffset(-16)
            .build();
    ByteBuffer encoded = SuperblockCodec.encode(other);
    byte[] bytes = new byte[encoded.remaining()];
    encoded.get(bytes);
    large.corrupt(last * 512, bytes);
    assertThat(SuperblockErasure.find(large)).hasSize(1);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().add(large, true);
    }
    assertThat(SuperblockErasure.find(large.reopen()))
        .containsExactly(SuperblockErasure.defaultLocation());
  }

  /** Otherwise data that the bitmap does not track would remain, and be read as array data. */
  @Test
  void aDiskWithUnrecognizedForeignDataIsNotReAddedEither() throws IOException {
    List<SimDisk> disks = members();
    try (LocalMirror mirror = assemble(disks)) {
      Members members = mirror.array().members();
      members.fail("disk1");
      members.remove("disk1");
      SimDisk returned = disks.get(1).reopen();
      byte[] data = new byte[100 << 10];
      new Random(18).nextBytes(data);
      returned.corrupt(returned.sizeBytes() / 2, data);
      partition(returned, 256);
      assertRefused(() -> members.reAdd(returned));
      assertRefused(() -> members.add(returned, false));
      assertRefused(() -> members.dryRun().reAdd(returned));

      members.add(returned, true);

      awaitInSync(mirror);
      ArrayRig.assertEqualData(disks.get(0), returned);
    }
    assemble(reopen(disks)).close();
  }

  @Test
  void anArrayCreatedWithForceCanBeAssembled() throws IOException {
    List<SimDisk> disks = disks(2);
    reuseForLuks(disks.get(0));
    assertRefused(() -> createArray(BitmapKind.INTERNAL, disks));

    createWithForce(disks);

    assemble(disks).close();
  }

  private static void createWithForce(List<SimDisk> disks) throws IOException {
    var request =
        new ArrayCreation.Request(
            "any:test",
            disks,
            List.of(),
            List.of(),
            BitmapKind.INTERNAL,
            0,
            "",
            0,
            0,
            false,
            true,
            false);
    ArrayCreation.plan(request, Env.system()).write();
  }
}
