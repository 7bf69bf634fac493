package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/** A reader for the device size that a file system or LVM volume recorded when it was created. */
final class RecordedVolumeSizeReader {
  private static final int XFS_MAGIC = 0x58465342; // "XFSB"
  private static final int EXT_OFFSET = 1024;
  private static final short EXT_MAGIC = (short) 0xEF53;
  private static final int EXT_FEATURE_64BIT = 0x80;
  private static final int BTRFS_OFFSET = 0x10000;
  private static final long BTRFS_MAGIC = 0x4D5F53665248425FL; // "_BHRfS_M"
  private static final long LVM_MAGIC = 0x454E4F4C4542414CL; // "LABELONE"

  private RecordedVolumeSizeReader() {}

  /**
   * Returns the recorded size in sectors, or 0 if no size is known. The recorded size can be
   * slightly less than the device's size.
   */
  static long read(AlignedReader reader) throws IOException {
    ByteBuffer head = ByteBuffer.allocate(2 * EXT_OFFSET).order(ByteOrder.LITTLE_ENDIAN);
    head.put(reader.read(0, head.capacity())).clear();
    // The magic number is so short that it also occurs in other data, unlike a valid block size.
    if (head.getShort(EXT_OFFSET + 0x38) == EXT_MAGIC
        && (head.getInt(EXT_OFFSET + 0x18) >>> 3) == 0) {
      return extSectors(head);
    }
    if (head.getLong(SectorRange.SECTOR_BYTES) == LVM_MAGIC) {
      return head.getLong(SectorRange.SECTOR_BYTES + 64) / SectorRange.SECTOR_BYTES;
    }
    head.order(ByteOrder.BIG_ENDIAN);
    if (head.getInt(0) == XFS_MAGIC) {
      return head.getLong(8) * (head.getInt(4) / SectorRange.SECTOR_BYTES);
    }
    ByteBuffer btrfs = reader.read(BTRFS_OFFSET, SectorRange.SECTOR_BYTES);
    return btrfs.remaining() == SectorRange.SECTOR_BYTES && btrfs.getLong(0x40) == BTRFS_MAGIC
        ? btrfs.getLong(0xD1) / SectorRange.SECTOR_BYTES
        : 0;
  }

  private static long extSectors(ByteBuffer b) {
    long blocks = Integer.toUnsignedLong(b.getInt(EXT_OFFSET + 0x4));
    if ((b.getInt(EXT_OFFSET + 0x60) & EXT_FEATURE_64BIT) != 0) {
      blocks |= (long) b.getInt(EXT_OFFSET + 0x150) << 32;
    }
    return blocks << (1 + (b.getInt(EXT_OFFSET + 0x18) & 0xF));
  }
}
