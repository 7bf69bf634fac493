package io.mirrorctl.core.format;

import io.mirrorctl.core.block.SectorRange;

/**
 * A detector for Linux's lockless bitmap (version 6), which stores one state byte per chunk instead
 * of one bit. The state bytes are never imported, because none of the possible states guarantees
 * that a chunk is identical on all members. For example, a chunk in the unwritten state has never
 * been synchronized between the members. The header of a lockless bitmap records the chunk size in
 * sectors.
 */
public final class MdLocklessBitmapDetector {
  static final int VERSION = 6;

  /** The offset of the state bytes from the start of the header. */
  private static final long AT_STATES = 1024;

  private MdLocklessBitmapDetector() {}

  /** Returns whether a member's bitmap area was found to contain a Linux md lockless bitmap. */
  public static boolean isLockless(BitmapHeaderReadResult read) {
    return read instanceof BitmapHeaderReadResult.Unsupported(BitmapHeader header, String _)
        && header.version() == VERSION;
  }

  /**
   * Returns whether the bitmap's state bytes overlap the given device sectors. Linux reserves too
   * little space for a lockless bitmap, so on larger arrays the bitmap overwrites the bad-block
   * log.
   */
  static boolean overlaps(SectorRange sectors, Superblock superblock, BitmapHeader header) {
    long chunkSectors = Math.max(1, header.chunksize() / SectorRange.SECTOR_BYTES);
    long chunks = Math.ceilDiv(superblock.size(), chunkSectors);
    long start = (superblock.superOffset() + superblock.bitmapOffset()) * SectorRange.SECTOR_BYTES;
    return SectorRange.coveringBytes(start, AT_STATES + chunks).overlaps(sectors);
  }
}
