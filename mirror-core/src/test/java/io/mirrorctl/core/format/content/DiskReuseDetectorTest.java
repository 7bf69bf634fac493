package io.mirrorctl.core.format.content;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.PartialDiskImage;
import io.mirrorctl.core.format.ArrayNoteArea;
import io.mirrorctl.core.format.KernelFixture;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.MemoryImage;
import io.mirrorctl.core.format.Samples;
import io.mirrorctl.core.format.Samples.Head;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.zip.CRC32;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;

class DiskReuseDetectorTest {
  private static final int SIZE = Math.toIntExact(Samples.DEVICE_SECTORS * 512);
  private static final int DATA = 2048 * 512;
  private static final int PARTITION = DATA + (8 << 20);

  @TempDir Path directory;

  private static Head member() {
    return new Head(SIZE).put(Samples.internal(), Samples.internalHeader());
  }

  private static ByteBuffer latin1(String bytes) {
    return ByteBuffer.wrap(bytes.getBytes(StandardCharsets.ISO_8859_1));
  }

  private static ByteBuffer longs(long... values) {
    ByteBuffer b = ByteBuffer.allocate(values.length * 8).order(ByteOrder.LITTLE_ENDIAN);
    for (long value : values) {
      b.putLong(value);
    }
    return b.flip();
  }

  private static Optional<String> find(Head head) throws IOException {
    MemoryImage device = new MemoryImage(head.bytes());
    return DiskReuseDetector.find(device, MemberMetadata.read(device));
  }

  /** Adds a partition that holds an encrypted volume, which does not record its age. */
  private static Head partition(Head head, int type) {
    ByteBuffer extent = ByteBuffer.allocate(8).order(ByteOrder.LITTLE_ENDIAN);
    return head.fill(510, 1, 0x55)
        .fill(511, 1, 0xAA)
        .fill(446 + 4, 1, type)
        .put(446 + 8, extent.putInt(PARTITION / 512).putInt(8192).flip())
        .put(PARTITION, latin1("LUKS\u00ba\u00be"));
  }

  static Iterable<KernelFixture> kernelFixtures() {
    return KernelFixture.some();
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("kernelFixtures")
  void membersThatLinuxWroteHaveNoLaterOwner(KernelFixture fixture) throws IOException {
    for (int i = 0; i < fixture.members(); i++) {
      MemoryImage device = new MemoryImage(fixture.image(i));
      MemberMetadata metadata = MemberMetadata.read(device);
      assertThat(metadata.superblock()).isInstanceOf(SuperblockReadResult.Valid.class);
      assertThat(DiskReuseDetector.find(device, metadata)).isEmpty();
    }
  }

  @ParameterizedTest
  @CsvSource({
    "512, LABELONE, an LVM physical volume",
    "0, QFI\u00fb, a qcow2 disk image",
    "0, bluestore block device, a Ceph BlueStore device"
  })
  void aFormatThatLeavesTheSuperblockIntactMayBeNewer(long offset, String bytes, String what)
      throws IOException {
    assertThat(find(member().put(offset, latin1(bytes)))).contains(what);
  }

  @ParameterizedTest
  @CsvSource({
    "1080, S\u00ef",
    "0, XFSB",
    "0, LUKS\u00ba\u00be",
    "3, 'NTFS    '",
    "82, 'FAT32   '",
    "65600, _BHRfS_M",
    "4086, SWAPSPACE2",
    "65526, SWAPSPACE2"
  })
  void aFormatThatWouldHaveOverwrittenTheSuperblockIsOlder(long offset, String bytes)
      throws IOException {
    assertThat(find(member().put(offset, latin1(bytes)))).isEmpty();
  }

  /** Releases that do not support notes also search that area for owners. */
  @Test
  void aNoteIsNeverMistakenForAnOwner() throws IOException {
    var disk = new SimDisk("a", 4 << 20);
    ArrayNoteArea area = ArrayNoteArea.of(Samples.clustered(), List.of()).orElseThrow();
    area.write(
        disk, new UUID(1, 2), new ArrayNoteArea.Note(2, "mirrorctl-card 1\nowner node n1\n"));
    ByteBuffer note = ByteBuffer.wrap(disk.peek(area.range().startBytes(), 4096));
    for (int sector : new int[] {0, 1024, 1280, 1536, 2040}) {
      assertThat(find(member().put(512L * sector, note.duplicate()))).as("%s", sector).isEmpty();
    }
  }

  @Test
  void anMbrCountsIfItHasANonProtectivePartition() throws IOException {
    assertThat(find(partition(member(), 0x83))).contains("an MBR partition table");
    // See StaleMbrDetector.
    assertThat(find(partition(member(), 0x83).fill(PARTITION, 512, 0))).isEmpty();
    assertThat(find(partition(member(), 0xEE))).isEmpty();
    assertThat(find(partition(member(), 0))).isEmpty();
    assertThat(find(partition(member(), 0x83).fill(446, 1, 'x'))).isEmpty();
  }

  /**
   * A standard GPT has its entries where the superblock is. An intact superblock was therefore
   * written later.
   */
  @ParameterizedTest
  @CsvSource({"128, false", "4, true"})
  void aGptCountsIfItIsIntactNextToTheSuperblock(int entries, boolean counts) throws IOException {
    int size = entries * 128;
    var crc = new CRC32();
    crc.update(new byte[size]);
    ByteBuffer header = ByteBuffer.allocate(92).order(ByteOrder.LITTLE_ENDIAN);
    header.put(latin1("EFI PART")).putInt(0x10000).putInt(92);
    header.putLong(72, 2).putInt(80, entries).putInt(84, 128).putInt(88, (int) crc.getValue());
    crc.reset();
    crc.update(header.clear());
    header.clear().putInt(16, (int) crc.getValue());

    Optional<String> found = find(partition(member(), 0xEE).put(512, header));

    assertThat(found).isEqualTo(counts ? Optional.of("a GPT partition table") : Optional.empty());
  }

  @Test
  void anLvmLabelIsOlderIfItsTextWasWhereTheSuperblockIs() throws IOException {
    Head head = member().put(512, latin1("LABELONE")).put(512 + 20, longs(32));
    long data = 1 << 20;
    head.put(512 + 32 + 40, longs(data, 0, 0, 0, 4096, data - 4096));
    assertThat(find(head)).isEmpty();

    head.put(512 + 32 + 40, longs(data, 0, 0, 0, 65536, data - 65536));
    assertThat(find(head)).contains("an LVM physical volume");
  }

  @Test
  void aPoolThatWasWrittenAfterTheArrayWasCreatedIsNewer() throws IOException {
    long createdAt = Samples.internal().ctimeInstant().getEpochSecond();
    int uberblock = 128 << 10;
    Head head = member();
    assertThat(find(head.put(uberblock, longs(0x00bab10c, 5000, 7, 1, createdAt - 60)))).isEmpty();
    assertThat(find(head.put(uberblock + 1024, longs(0x00bab10c, 5000, 8, 1, createdAt + 60))))
        .contains("a member of a ZFS pool");
  }

  @Test
  void anotherArraysSuperblockCountsIfItWasWrittenLater() throws IOException {
    Superblock own = Samples.internal();
    Superblock.Builder other =
        own.toBuilder()
            .setUuid(MdUuid.parse("00000001:00000002:00000003:00000004"))
            .setName("other")
            .superOffset(Samples.DEVICE_SECTORS - 16)
            .dataOffset(0);
    Instant then = own.utimeInstant();
    Superblock older = other.utime(Superblock.toRawTime(then.minusSeconds(9))).build();
    assertThat(find(member().put(older))).isEmpty();
    Superblock newer = other.utime(Superblock.toRawTime(then.plusSeconds(9))).build();
    assertThat(find(member().put(newer)).orElseThrow()).contains("md array", "other");
  }

  @Test
  void theContentOfTheArraysDataAndBitmapIsNotAnOwner() throws IOException {
    Head head = member();
    partition(head, 0); // This area may contain boot code.
    for (int at = DATA; at < DATA + 4096; at += 512) {
      head.put(at, latin1("LABELONE"));
    }
    head.put(DATA, longs(0x0dd001c0L)).put(SIZE - 512, latin1("EFI PART"));
    head.put(SIZE - 1024, latin1("Intel Raid ISM Cfg Sig. "));
    head.put(8192 + 256, latin1("SWAPSPACE2"));

    assertThat(find(head)).isEmpty();
  }

  @Test
  void theHostsLibraryRecognizesMoreFormats() throws IOException {
    HostPrerequisites.require(PartialDiskImage.isSupported(), "the library libblkid.so.1");
    assertThat(find(member().put(0, latin1("-rom1fs-"))).orElseThrow()).contains("romfs");
    // This disk is not a member.
    assertThat(find(new Head(SIZE).put(0, latin1("-rom1fs-")))).isEmpty();
  }

  @Test
  void erasingLeavesNoOwnerAndTouchesNothingOfTheArray() throws IOException {
    Head head = partition(member(), 0x83).put(4086, latin1("SWAPSPACE2"));
    head.put(131072, longs(0x00bab10c)).fill(DATA, SIZE - DATA, 'd');
    Path file = Files.write(directory.resolve("disk"), head.bytes());
    try (FileDevice device = FileDevice.open(file, new DeviceAccess.Exclusive())) {
      assertThat(DiskReuseDetector.find(device, MemberMetadata.read(device))).isPresent();

      DiskReuseDetector.erase(device, MemberMetadata.read(device));

      assertThat(DiskReuseDetector.find(device, MemberMetadata.read(device))).isEmpty();
    }
    Head expected = member().fill(DATA, SIZE - DATA, 'd');
    assertThat(Files.readAllBytes(file)).isEqualTo(expected.bytes());
  }
}
