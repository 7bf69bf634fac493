package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.OptionalLong;

/**
 * A reader for the on-disk labels of volume managers (ZFS and LVM). The reader helps to determine
 * when the labels were written.
 */
final class VolumeManagerLabels {
  static final String ZFS_DESCRIPTION = "a member of a ZFS pool";

  private static final long ZFS_UBERBLOCK_MAGIC = 0x00bab10cL;
  private static final int ZFS_LABEL_BYTES = 256 << 10;
  private static final int ZFS_RING_BYTES = 128 << 10;
  private static final int ZFS_UBERBLOCK_BYTES = 1 << 10;
  private static final int ZFS_TIME_OFFSET = 32;

  private static final int LVM_HEADER_AT = 20;
  private static final int LVM_AREAS = 40;
  private static final int LVM_AREA_BYTES = 16;

  private VolumeManagerLabels() {}

  /**
   * Returns the time of the last write to a ZFS pool member, in seconds since 1970. The time is
   * read from the labels at the start of the device. Returns 0 if the labels contain no timestamp,
   * or empty if there are no labels.
   *
   * @param searchRanges the ranges in which labels are considered
   */
  static OptionalLong zfsLastWriteTime(AlignedReader reader, UnusedMemberRanges searchRanges)
      throws IOException {
    long latest = -1;
    for (int label = 0; label < 2; label++) {
      long start = (long) label * ZFS_LABEL_BYTES + ZFS_RING_BYTES;
      ByteBuffer ring = reader.read(start, ZFS_RING_BYTES);
      for (int at = 0; at + ZFS_UBERBLOCK_BYTES <= ring.remaining(); at += ZFS_UBERBLOCK_BYTES) {
        for (ByteOrder order : new ByteOrder[] {ByteOrder.LITTLE_ENDIAN, ByteOrder.BIG_ENDIAN}) {
          if (ring.order(order).getLong(at) == ZFS_UBERBLOCK_MAGIC
              && searchRanges.contains(
                  SectorRange.coveringBytes(start + at, ZFS_UBERBLOCK_BYTES))) {
            latest = Math.max(latest, Math.max(0, ring.getLong(at + ZFS_TIME_OFFSET)));
          }
        }
      }
    }
    return latest < 0 ? OptionalLong.empty() : OptionalLong.of(latest);
  }

  /**
   * Returns whether an LVM volume group's metadata overlaps the given range. The location of the
   * metadata is read from the LVM label in the given sector. The caller must pass a range that is
   * known to hold non-LVM data. An overlap then means that the LVM metadata has been overwritten.
   */
  static boolean lvmMetadataOverlaps(AlignedReader reader, long sector, SectorRange range)
      throws IOException {
    ByteBuffer label = reader.read(sector * SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES);
    int at = label.getInt(LVM_HEADER_AT);
    boolean inMetadataList = false;
    if (at < 0 || at > SectorRange.SECTOR_BYTES) {
      return false;
    }
    // The label has two lists of areas, for data and for metadata text. Each list ends with an
    // empty entry.
    for (int area = at + LVM_AREAS;
        area + LVM_AREA_BYTES <= label.limit();
        area += LVM_AREA_BYTES) {
      long start = label.getLong(area);
      long length = label.getLong(area + 8);
      if (start == 0 && length == 0) {
        if (inMetadataList) {
          return false;
        }
        inMetadataList = true;
      } else if (inMetadataList
          && start >= 0
          && length > 0
          && start < range.startBytes() + range.lengthBytes()
          && start + length > range.startBytes()) {
        return true;
      }
    }
    return false;
  }
}
