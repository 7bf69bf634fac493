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
 * @param what a human-readable description of the contents
 * @param offset the offset from the start of the device, or from its end if negative
 * @param bytes the signature, with one byte per char
 * @param takesSector8 whether a program that writes this signature also overwrites sector 8, where
 *     a version 1.2 superblock is stored. If sector 8 is overwritten, a valid superblock on the
 *     same disk must be newer than the signature
 */
record DiskContentSignature(String what, long offset, String bytes, boolean takesSector8) {
  private static final String LVM = "an LVM physical volume";
  private static final String EXT = "an ext2, ext3 or ext4 file system";
  private static final ImmutableList<DiskContentSignature> ALL = all();

  private static ImmutableList<DiskContentSignature> all() {
    var list = ImmutableList.<DiskContentSignature>builder();
    list.add(
        whole("a LUKS volume", 0, "LUKS" + hex("babe")),
        whole(EXT, 1080, hex("53ef")),
        whole("an xfs file system", 0, "XFSB"),
        whole("a btrfs file system", 0x10040, "_BHRfS_M"),
        whole("an NTFS file system", 3, "NTFS    "),
        whole("an exFAT file system", 3, "EXFAT   "),
        whole("a FAT file system", 54, "FAT12   "),
        whole("a FAT file system", 54, "FAT16   "),
        whole("a FAT file system", 82, "FAT32   "),
        whole("an f2fs file system", 1024, hex("1020f5f2")),
        whole("a squashfs file system", 0, "hsqs"),
        whole("an ISO 9660 file system", 0x8001, "CD001"),
        whole("a bcache device", 4120, hex("c68573f64e1a45ca")),
        whole("a bcachefs file system", 4120, hex("c68573f666ce90a9")),
        part("a Ceph BlueStore device", 0, "bluestore block device"),
        part("a VMFS volume", 0x100000, hex("0dd001c0")),
        part("a VMFS file system", 0x200000, hex("5ef1ab2f")),
        part("a qcow2 disk image", 0, "QFI" + hex("fb")),
        part("a QED disk image", 0, "QED\0"),
        part("a VMDK disk image", 0, "KDMV"),
        part("a VMDK disk image", 0, "COWD"),
        part("a VMDK disk image", 0, "# Disk DescriptorFile"),
        part("a VHDX disk image", 0, "vhdxfile"),
        part("a VHD disk image", 0, "conectix"),
        part("a VHD disk image", -512, "conectix"),
        part("a VDI disk image", 64, hex("7f10dabe")),
        part("a Parallels disk image", 0, "WithoutFreeSpace"),
        part("a Parallels disk image", 0, "WithouFreSpacExt"),
        part("a DMG disk image", -512, "koly"),
        part("a member of a DDF firmware RAID", -512, hex("de11de11")),
        part("a member of an Intel firmware RAID", -1024, "Intel Raid ISM Cfg Sig. "),
        part("a member of an Intel firmware RAID", -8192, "Intel Raid ISM Cfg Sig. "));
    for (int sector = 0; sector < 4; sector++) {
      list.add(part(LVM, sector * 512L, "LABELONE"));
    }
    // The first page that is swapped out overwrites sector 8. Before that, the swap
    // space contains no data that could be lost.
    for (int page = 4096; page <= 65536; page *= 2) {
      list.add(whole("swap space", page - 10L, "SWAPSPACE2"));
      list.add(whole("swap space", page - 10L, "SWAP-SPACE"));
    }
    return list.build();
  }

  private static DiskContentSignature whole(String what, long offset, String bytes) {
    return new DiskContentSignature(what, offset, bytes, true);
  }

  private static DiskContentSignature part(String what, long offset, String bytes) {
    return new DiskContentSignature(what, offset, bytes, false);
  }

  private static String hex(String digits) {
    return new String(HexFormat.of().parseHex(digits), StandardCharsets.ISO_8859_1);
  }

  boolean isLvm() {
    return what.equals(LVM);
  }

  boolean isExt() {
    return what.equals(EXT);
  }

  /**
   * Returns the signatures that are present on a device, in the order in which this class lists
   * them.
   *
   * @param counts receives the sectors of a signature, and returns whether to search for that
   *     signature
   */
  static ImmutableList<DiskContentSignature> find(
      AlignedReader reader, Predicate<SectorRange> counts) throws IOException {
    var found = ImmutableList.<DiskContentSignature>builder();
    var window = new Window(reader);
    for (DiskContentSignature signature : ALL) {
      long place = signature.offsetOn(reader.deviceSectors() * SectorRange.SECTOR_BYTES);
      int length = signature.bytes().length();
      if (place >= 0
          && counts.test(SectorRange.coveringBytes(place, length))
          && window.at(place, length).equals(signature.encoded())) {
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
  private static final class Window {
    private static final int BYTES = 8192;

    private final AlignedReader reader;
    private final Map<Long, ByteBuffer> read = new HashMap<>();

    private Window(AlignedReader reader) {
      this.reader = reader;
    }

    private ByteBuffer at(long offset, int length) throws IOException {
      long start = offset / BYTES * BYTES;
      ByteBuffer window = read.get(start);
      if (window == null) {
        ByteBuffer bytes = reader.read(start, 2 * BYTES);
        window = ByteBuffer.allocate(bytes.remaining()).put(bytes).flip();
        read.put(start, window);
      }
      int from = Math.toIntExact(offset - start);
      int to = Math.min(window.limit(), from + length);
      return window.slice(Math.min(from, to), to - Math.min(from, to));
    }
  }
}
