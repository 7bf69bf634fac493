package io.mirrorctl.core.format.content;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.PartialDiskImage;
import io.mirrorctl.core.format.AlignedReader;
import java.io.IOException;
import java.util.Optional;

/**
 * A probe that uses the host's libblkid to identify the contents of a disk, and describes them in
 * human-readable form. The probe finds nothing if the library is not installed.
 */
final class BlkidProbe {
  /**
   * The signature types that are ignored when libblkid reports them. For these types, libblkid
   * might report an empty partition table or a coincidental match, so mirrorctl uses its own,
   * stricter checks.
   */
  private static final ImmutableSet<String> UNRELIABLE_TYPES =
      ImmutableSet.of("dos partition table", "atari partition table");

  private static final ImmutableSet<String> EXT_TYPES = ImmutableSet.of("ext2", "ext3", "ext4");

  /**
   * The blkid signature types that mirrorctl detects with its own, more thorough checks; see {@link
   * DiskReuseDetector}.
   */
  private static final ImmutableSet<String> SELF_DETECTED_TYPES =
      ImmutableSet.of(
          "gpt partition table",
          "PMBR partition table",
          "LVM2_member",
          "zfs_member",
          "linux_raid_member");

  /**
   * The formats that overwrite the location of the md superblock when they are written to a disk;
   * see {@link DiskContentSignature#overwritesSuperblock}. If a disk has both a valid superblock
   * and one of these signatures, the signature must be older than the superblock. In addition, some
   * of these signatures have only two bytes and could match by coincidence.
   */
  private static final ImmutableSet<String> SUPERBLOCK_OVERWRITING_TYPES =
      ImmutableSet.of(
          "ext2",
          "ext3",
          "ext4",
          "ext4dev",
          "jbd",
          "xfs",
          "xfs_external_log",
          "btrfs",
          "ntfs",
          "exfat",
          "vfat",
          "f2fs",
          "crypto_LUKS",
          "bcache",
          "bcachefs",
          "squashfs",
          "iso9660",
          "swap",
          "udf",
          "BitLocker");

  private static final ImmutableMap<String, String> DESCRIPTIONS =
      ImmutableMap.of(
          "drbd", "a DRBD device",
          "apfs", "an APFS file system",
          "LVM1_member", "an LVM physical volume",
          "ceph_bluestore", "a Ceph BlueStore device",
          "reiserfs", "a reiserfs file system",
          "jfs", "a JFS file system",
          "gfs2", "a GFS2 file system",
          "ocfs2", "an OCFS2 file system",
          "hfsplus", "an HFS+ file system");

  private BlkidProbe() {}

  /**
   * Returns the first signature found on the disk. This method is for disks that are not members of
   * an array.
   */
  static Optional<String> find(AlignedReader reader) throws IOException {
    return find(UnusedMemberRanges.ofDisk(reader.deviceSectors()), reader, UNRELIABLE_TYPES);
  }

  /**
   * Returns the first signature on a disk like {@link #find(AlignedReader)}, but ignores ext2, ext3
   * and ext4.
   */
  static Optional<String> findIgnoringExt(AlignedReader reader) throws IOException {
    return find(
        UnusedMemberRanges.ofDisk(reader.deviceSectors()),
        reader,
        ImmutableSet.<String>builder().addAll(UNRELIABLE_TYPES).addAll(EXT_TYPES).build());
  }

  /**
   * Searches the unused areas of a member disk for a signature that may have been written after the
   * superblock.
   */
  static Optional<String> findOnMember(UnusedMemberRanges free, AlignedReader reader)
      throws IOException {
    return find(
        free,
        reader,
        ImmutableSet.<String>builder()
            .addAll(UNRELIABLE_TYPES)
            .addAll(SELF_DETECTED_TYPES)
            .addAll(SUPERBLOCK_OVERWRITING_TYPES)
            .build());
  }

  private static Optional<String> find(
      UnusedMemberRanges ranges, AlignedReader reader, ImmutableSet<String> ignored)
      throws IOException {
    if (!PartialDiskImage.isSupported()) {
      return Optional.empty();
    }
    try (PartialDiskImage image = ranges.toPartialImage(reader)) {
      return image.signatures().stream()
          .filter(type -> !ignored.contains(type))
          .map(
              type -> DESCRIPTIONS.getOrDefault(type, "what libblkid calls \"%s\"".formatted(type)))
          .findFirst();
    }
  }
}
