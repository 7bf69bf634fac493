package io.mirrorctl.core.format;

import io.mirrorctl.core.block.SectorRange;

/**
 * Linux's lockless bitmap, version 6: a byte with the state of each chunk instead of a bit. Nothing
 * of it is taken over, as members may differ in chunks of any state: what was never written was
 * never made equal. Its header records the size of chunks in sectors.
 */
public final class LocklessBitmap {
  static final int VERSION = 6;

  /** From the start of the header. */
  private static final long AT_STATES = 1024;

  private LocklessBitmap() {}

  /** Whether this was found where a member has its bitmap. */
  public static boolean isIn(BitmapHeaderRead read) {
    return read instanceof BitmapHeaderRead.Unsupported(BitmapHeader header, String _)
        && header.version() == VERSION;
  }

  /**
   * Whether states lie over these sectors of the device. Linux reserves less for the bitmap than it
   * takes, so this is where the bad-block log of larger arrays was.
   */
  static boolean isOver(SectorRange sectors, Superblock superblock, BitmapHeader header) {
    long chunkSectors = Math.max(1, header.chunksize() / SectorRange.SECTOR_BYTES);
    long chunks = Math.ceilDiv(superblock.size(), chunkSectors);
    long start = (superblock.superOffset() + superblock.bitmapOffset()) * SectorRange.SECTOR_BYTES;
    return SectorRange.coveringBytes(start, AT_STATES + chunks).overlaps(sectors);
  }
}
