package io.mirrorctl.core.format.content;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import java.util.function.Predicate;

/**
 * A byte signature that identifies the contents of a disk. This class lists the most common
 * signatures, with human-readable names. The host's libblkid recognizes more file systems and
 * volumes, but does not recognize disk images.
 *
 * @param description a human-readable description of the contents
 * @param offset the offset from the start of the device, or from its end if negative
 * @param bytes the signature, with one byte per char
 * @param overwritesSuperblock whether a program that writes this signature also overwrites sector
 *     8, where a version 1.2 superblock is stored. If sector 8 is overwritten, a valid superblock
 *     on the same disk must be newer than the signature
 */
record DiskContentSignature(
    String description, long offset, String bytes, boolean overwritesSuperblock) {
  private static final String LVM_MAGIC = "LABELONE";
  private static final String EXT_MAGIC = hex("53ef");
  private static final ImmutableList<DiskContentSignature> DISK_IMAGES =
      ImmutableList.of(
          coexisting("a qcow2 disk image", 0, "QFI" + hex("fb")),
          coexisting("a QED disk image", 0, "QED\0"),
          coexisting("a VMDK disk image", 0, "KDMV"),
          coexisting("a VMDK disk image", 0, "COWD"),
          coexisting("a VMDK disk image", 0, "# Disk DescriptorFile"),
          coexisting("a VHDX disk image", 0, "vhdxfile"),
          coexisting("a VHD disk image", 0, "conectix"),
          coexisting("a VHD disk image", -512, "conectix"),
          coexisting("a VDI disk image", 64, hex("7f10dabe")),
          coexisting("a Parallels disk image", 0, "WithoutFreeSpace"),
          coexisting("a Parallels disk image", 0, "WithouFreSpacExt"),
          coexisting("a DMG disk image", -512, "koly"));
  private static final ImmutableList<DiskContentSignature> ALL = all();

  private static ImmutableList<DiskContentSignature> all() {
    var list = ImmutableList.<DiskContentSignature>builder();
    list.add(
        overwriting("a LUKS volume", 0, "LUKS" + hex("babe")),
        overwriting("an ext2, ext3 or ext4 file system", 1080, EXT_MAGIC),
        overwriting("an xfs file system", 0, "XFSB"),
        overwriting("a btrfs file system", 0x10040, "_BHRfS_M"),
        overwriting("an NTFS file system", 3, "NTFS    "),
        overwriting("an exFAT file system", 3, "EXFAT   "),
        overwriting("a FAT file system", 54, "FAT12   "),
        overwriting("a FAT file system", 54, "FAT16   "),
        overwriting("a FAT file system", 82, "FAT32   "),
        overwriting("an f2fs file system", 1024, hex("1020f5f2")),
        overwriting("a squashfs file system", 0, "hsqs"),
        overwriting("an ISO 9660 file system", 0x8001, "CD001"),
        overwriting("a bcache device", 4120, hex("c68573f64e1a45ca")),
        overwriting("a bcachefs file system", 4120, hex("c68573f666ce90a9")),
        coexisting("a Ceph BlueStore device", 0, "bluestore block device"),
        coexisting("a VMFS volume", 0x100000, hex("0dd001c0")),
        coexisting("a VMFS file system", 0x200000, hex("5ef1ab2f")));
    list.addAll(DISK_IMAGES);
    list.add(
        coexisting("a member of a DDF firmware RAID", -512, hex("de11de11")),
        coexisting("a member of an Intel firmware RAID", -1024, "Intel Raid ISM Cfg Sig. "),
        coexisting("a member of an Intel firmware RAID", -8192, "Intel Raid ISM Cfg Sig. "));
    for (int sector = 0; sector < 4; sector++) {
      list.add(coexisting("an LVM physical volume", sector * 512L, LVM_MAGIC));
    }
    // The first page that is swapped out overwrites sector 8. Before that, the swap
    // space contains no data that could be lost.
    for (int page = 4096; page <= 65536; page *= 2) {
      list.add(overwriting("swap space", page - 10L, "SWAPSPACE2"));
      list.add(overwriting("swap space", page - 10L, "SWAP-SPACE"));
    }
    return list.build();
  }

  private static DiskContentSignature overwriting(String description, long offset, String bytes) {
    return new DiskContentSignature(description, offset, bytes, true);
  }

  private static DiskContentSignature coexisting(String description, long offset, String bytes) {
    return new DiskContentSignature(description, offset, bytes, false);
  }

  private static String hex(String digits) {
    return new String(HexFormat.of().parseHex(digits), StandardCharsets.ISO_8859_1);
  }

  boolean isLvm() {
    return bytes.equals(LVM_MAGIC);
  }

  boolean isDiskImage() {
    return DISK_IMAGES.contains(this);
  }

  boolean isExt() {
    return bytes.equals(EXT_MAGIC);
  }

  /**
   * Returns the signatures that are present on a device, in the order in which this class lists
   * them.
   *
   * @param shouldSearch receives the sectors of a signature, and returns whether to search for that
   *     signature
   */
  static ImmutableList<DiskContentSignature> find(
      AlignedReader reader, Predicate<SectorRange> shouldSearch) throws IOException {
    var found = ImmutableList.<DiskContentSignature>builder();
    var window = new ReadCache(reader);
    for (DiskContentSignature signature : ALL) {
      long position = signature.offsetOn(reader.deviceSectors() * SectorRange.SECTOR_BYTES);
      int length = signature.bytes().length();
      if (position >= 0
          && shouldSearch.test(SectorRange.coveringBytes(position, length))
          && window.at(position, length).equals(signature.encoded())) {
        found.add(signature);
      }
    }
    return found.build();
  }

  /**
   * Returns the signature's offset on a device of the given size. The result is negative if the
   * device is too small.
   */
  private long offsetOn(long deviceBytes) {
    return offset < 0 ? deviceBytes + offset : offset;
  }

  private ByteBuffer encoded() {
    return ByteBuffer.wrap(bytes.getBytes(StandardCharsets.ISO_8859_1));
  }

  /** A read cache, so that signatures that are close together need only one read. */
  private static final class ReadCache {
    private static final int BYTES = 8192;

    private final AlignedReader reader;
    private final Map<Long, ByteBuffer> windows = new HashMap<>();

    private ReadCache(AlignedReader reader) {
      this.reader = reader;
    }

    private ByteBuffer at(long offset, int length) throws IOException {
      long start = offset / BYTES * BYTES;
      ByteBuffer window = windows.get(start);
      if (window == null) {
        ByteBuffer bytes = reader.read(start, 2 * BYTES);
        window = ByteBuffer.allocate(bytes.remaining()).put(bytes).flip();
        windows.put(start, window);
      }
      int from = Math.toIntExact(offset - start);
      int to = Math.min(window.limit(), from + length);
      return window.slice(Math.min(from, to), to - Math.min(from, to));
    }
  }
}
