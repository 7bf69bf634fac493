package io.mirrorctl.core.format.content;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.format.MemoryImage;
import io.mirrorctl.core.format.Samples;
import io.mirrorctl.core.format.Samples.Head;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Arrays;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ExistingDataDetectorTest {
  private static final int SIZE = 1 << 20;

  private static MemoryImage device(Head head) {
    return new MemoryImage(head.bytes(), SIZE, 512);
  }

  private static Head head(long offset, String latin1) {
    return new Head(SIZE)
        .put(offset, ByteBuffer.wrap(latin1.getBytes(StandardCharsets.ISO_8859_1)));
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 512, 4096, 8192, SIZE})
  void anEmptyDeviceHoldsNothing(int bytes) throws IOException {
    assertThat(ExistingDataDetector.find(new MemoryImage(new byte[bytes]))).isEmpty();
  }

  @ParameterizedTest
  @CsvSource({
    "0, XFSB, an xfs file system",
    "65600, _BHRfS_M, a btrfs file system",
    "1080, S\u00ef, 'an ext2, ext3 or ext4 file system'",
    "3, 'NTFS    ', an NTFS file system",
    "3, 'EXFAT   ', an exFAT file system",
    "54, 'FAT12   ', a FAT file system",
    "54, 'FAT16   ', a FAT file system",
    "82, 'FAT32   ', a FAT file system",
    "4086, SWAPSPACE2, swap space",
    "65526, SWAPSPACE2, swap space",
    "4086, SWAP-SPACE, swap space",
    "0, LUKS\u00ba\u00be, a LUKS volume",
    "512, LABELONE, an LVM physical volume",
    "1536, LABELONE, an LVM physical volume",
    "4120, 'ÆsöfÎ©', a bcachefs file system",
    "0, bluestore block device, a Ceph BlueStore device",
    "0, QFIû, a qcow2 disk image",
    "0, 'QED\0', a QED disk image",
    "0, KDMV, a VMDK disk image",
    "0, # Disk DescriptorFile, a VMDK disk image",
    "0, vhdxfile, a VHDX disk image",
    "0, conectix, a VHD disk image",
    "1048064, conectix, a VHD disk image",
    "64, 'Ú¾', a VDI disk image",
    "0, hsqs, a squashfs file system",
    "32769, CD001, an ISO 9660 file system",
    "512, EFI PART, a GPT partition table",
    "4096, EFI PART, a GPT partition table",
    "1048064, EFI PART, a GPT partition table",
    "1044480, EFI PART, a GPT partition table"
  })
  void theContentOfADiskIsIdentified(long offset, String bytes, String what) throws IOException {
    assertThat(ExistingDataDetector.find(device(head(offset, bytes)))).contains(what);
  }

  @Test
  void firmwareRaidsAreFoundAtTheEnd() throws IOException {
    assertThat(
            ExistingDataDetector.find(device(head(SIZE - 1024, "Intel Raid ISM Cfg Sig. 1.3.00"))))
        .contains("a member of an Intel firmware RAID");
    assertThat(ExistingDataDetector.find(device(head(SIZE - 512, "\u00de\u0011\u00de\u0011"))))
        .contains("a member of a DDF firmware RAID");
  }

  @Test
  void anMbrCountsOnlyIfItHasAPartition() throws IOException {
    Head empty = new Head(SIZE).fill(510, 1, 0x55).fill(511, 1, 0xAA);
    assertThat(ExistingDataDetector.find(device(empty))).isEmpty();
    assertThat(ExistingDataDetector.find(device(empty.fill(446 + 3 * 16 + 4, 1, 0x83))))
        .contains("an MBR partition table");
    assertThat(ExistingDataDetector.find(device(empty.fill(511, 1, 0))))
        .contains("data of an unknown type, at byte 0");
  }

  /** The data is one byte near either end, or 2 MiB anywhere. */
  @ParameterizedTest
  @CsvSource({"0, 1", "700000, 1", "104857599, 1", "20000000, 2097152", "70000000, 2097152"})
  void unrecognizedDataDoesNotCountAsEmpty(int offset, int length) throws IOException {
    byte[] disk = new byte[100 << 20];
    Arrays.fill(disk, offset, offset + length, (byte) 'x');
    assertThat(ExistingDataDetector.find(new MemoryImage(disk)).orElseThrow())
        .startsWith("data of an unknown type");
  }

  @Test
  void aFewBytesInAHugeFileAreFoundByItsHoles(@TempDir Path directory) throws IOException {
    Path file = directory.resolve("disk");
    try (var out = FileChannel.open(file, StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
      out.write(ByteBuffer.allocate(1), (1L << 40) - 1);
      out.write(ByteBuffer.wrap(new byte[] {1}), 300L << 30);
    }
    try (FileDevice device = FileDevice.open(file, new DeviceAccess.ReadOnly())) {
      assertThat(ExistingDataDetector.find(device))
          .contains("data of an unknown type, at byte " + (300L << 30));
    }
  }

  /**
   * This is the case of a member whose superblock was zeroed, which abandons the rest of its
   * content.
   */
  @Test
  void aFormerMemberCountsAsEmptyUnlessItWasReused() throws IOException {
    Superblock s = Samples.withBadBlockLog(Samples.internal());
    Head head = new Head(2 * SIZE).put(s, Samples.internalHeader()).fill(SIZE, SIZE, 'd');
    assertThat(ExistingDataDetector.find(device(head.fill(4096, 4096, 0)))).isEmpty();
    assertThat(
            ExistingDataDetector.find(
                device(
                    head.put(
                        512, ByteBuffer.wrap("LABELONE".getBytes(StandardCharsets.US_ASCII))))))
        .contains("an LVM physical volume");

    Head without = new Head(2 * SIZE).fill(12288, 4096, 0xFF).fill(SIZE, SIZE, 'd');
    assertThat(ExistingDataDetector.find(device(without))).isEmpty();
    assertThat(ExistingDataDetector.find(device(without.fill(4096, 1, 1)))).isPresent();
  }

  @Test
  void erasedFlashIsEmpty() throws IOException {
    assertThat(ExistingDataDetector.find(device(new Head(SIZE).fill(0, SIZE, 0xFF)))).isEmpty();
  }

  @Test
  void aMemberOfAnArrayIsNamedWithItsArray() throws IOException {
    String what = "a member of md array 447f425b:21f8c7b7:7413fd5d:9af5dfdb \"any:vol0\"";
    assertThat(ExistingDataDetector.find(Samples.head().put(Samples.plain()).device()))
        .contains(what);
    Superblock elsewhere = Samples.plain().toBuilder().level(5).superOffset(0).build();
    assertThat(ExistingDataDetector.find(Samples.head().put(elsewhere).device())).contains(what);
    Superblock atTheEnd = Samples.plain().toBuilder().superOffset(2032).build();
    assertThat(ExistingDataDetector.find(device(new Head(SIZE).put(atTheEnd)))).contains(what);
  }

  @Test
  void aMemberHasNoOtherContentUnlessItWasReusedSince() throws IOException {
    Head head =
        new Head(Math.toIntExact(Samples.DEVICE_SECTORS * 512))
            .put(Samples.internal(), Samples.internalHeader());
    assertThat(ExistingDataDetector.findIgnoringArrays(new MemoryImage(head.bytes()))).isEmpty();
    head.put(512, ByteBuffer.wrap("LABELONE".getBytes(StandardCharsets.US_ASCII)));
    assertThat(ExistingDataDetector.findIgnoringArrays(new MemoryImage(head.bytes())))
        .contains("an LVM physical volume");
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 8, 2032})
  void aDamagedSuperblockCountsAsExistingData(int sector) throws IOException {
    Superblock s = Samples.plain().toBuilder().superOffset(sector).build();
    Head head = new Head(SIZE).put(s).fill(sector * 512 + SuperblockCodec.AT_SIZE, 1, 9);
    assertThat(ExistingDataDetector.find(device(head))).contains("a damaged md superblock");
  }

  @Test
  void anOldSuperblockIsFoundNearTheEnd() throws IOException {
    ByteBuffer old = ByteBuffer.allocate(8).putInt(SuperblockCodec.MAGIC).putInt(0).flip();
    assertThat(ExistingDataDetector.find(device(new Head(SIZE).put(SIZE - 65536, old))))
        .contains("a member of an md array, metadata version 0.90");
  }
}
