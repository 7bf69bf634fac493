package io.mirrorctl.core.format.content;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.DiskSketch;
import io.mirrorctl.core.format.AlignedReader;
import java.io.IOException;
import java.util.Optional;

/** What the host's libblkid finds on a disk, in people's words; nothing where there is none. */
final class HostLook {
  /** Found by looser marks than here: an empty table, or one that chance can make. */
  private static final ImmutableSet<String> LOOSE =
      ImmutableSet.of("dos partition table", "atari partition table");

  private static final ImmutableSet<String> EXT = ImmutableSet.of("ext2", "ext3", "ext4");

  /** Found here, too, and then looked at more closely; see {@link LaterOwner}. */
  private static final ImmutableSet<String> KNOWN_HERE =
      ImmutableSet.of(
          "gpt partition table",
          "PMBR partition table",
          "LVM2_member",
          "zfs_member",
          "linux_raid_member");

  /**
   * As {@link Signature#takesSector8}: a good superblock there is younger. Two bytes are the whole
   * mark of some, and those would be found by chance.
   */
  private static final ImmutableSet<String> OLDER =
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

  private static final ImmutableMap<String, String> WORDS =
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

  private HostLook() {}

  /** The first thing found on a disk that is no member. */
  static Optional<String> find(AlignedReader reader) throws IOException {
    return find(FreePlaces.ofDisk(reader.deviceSectors()), reader, LOOSE);
  }

  /** The same, besides ext2, ext3 and ext4. */
  static Optional<String> findBesideExt(AlignedReader reader) throws IOException {
    return find(
        FreePlaces.ofDisk(reader.deviceSectors()),
        reader,
        ImmutableSet.<String>builder().addAll(LOOSE).addAll(EXT).build());
  }

  /** What may have come into the free places of a member after its superblock. */
  static Optional<String> findBesideSuperblock(FreePlaces free, AlignedReader reader)
      throws IOException {
    return find(
        free,
        reader,
        ImmutableSet.<String>builder().addAll(LOOSE).addAll(KNOWN_HERE).addAll(OLDER).build());
  }

  private static Optional<String> find(
      FreePlaces places, AlignedReader reader, ImmutableSet<String> ignored) throws IOException {
    if (!DiskSketch.isOfUse()) {
      return Optional.empty();
    }
    try (DiskSketch sketch = places.sketch(reader)) {
      return sketch.signatures().stream()
          .filter(type -> !ignored.contains(type))
          .map(type -> WORDS.getOrDefault(type, "what libblkid calls \"%s\"".formatted(type)))
          .findFirst();
    }
  }
}
