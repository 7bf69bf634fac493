package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.SectorRange;

/**
 * The division of an array into the chunks of a write-intent bitmap, and the resulting size of a
 * slot on disk.
 *
 * @param syncSizeSectors the number of array sectors that the bitmap covers; positive
 * @param chunkBytes the number of bytes that one bit covers; a power of two, at least 512
 */
public record BitmapGeometry(long syncSizeSectors, long chunkBytes) {
  /** The size of the header at the start of each slot. */
  public static final int HEADER_BYTES = 256;

  /** The page size in bytes. The offset of each slot from slot 0 is a multiple of the page size. */
  public static final int PAGE_BYTES = 4096;

  /**
   * The maximum number of chunks. At this limit, the bitmap of one slot occupies 32 MiB. An array
   * that would exceed the limit needs larger chunks.
   */
  public static final long MAX_CHUNKS = 1L << 28;

  private static final int BITS_PER_BYTE = 8;

  /**
   * Validates the geometry.
   *
   * @throws IllegalArgumentException if the chunk size is too small or not a power of two, or the
   *     array is empty
   */
  public BitmapGeometry {
    checkArgument(syncSizeSectors > 0, "cannot create a bitmap for %s sectors", syncSizeSectors);
    checkArgument(
        chunkBytes >= SectorRange.SECTOR_BYTES && Long.bitCount(chunkBytes) == 1,
        "bitmap chunk of %s bytes: must be a power of two, at least 512",
        chunkBytes);
  }

  /** Returns the number of sectors that one bit covers. */
  public long chunkSectors() {
    return chunkBytes / SectorRange.SECTOR_BYTES;
  }

  /** Returns the number of chunks. The last chunk may be shorter than the others. */
  public long chunks() {
    return Math.ceilDiv(syncSizeSectors, chunkSectors());
  }

  /** Returns the size of the bitmap in bytes, excluding the header. */
  public long bitmapBytes() {
    return Math.ceilDiv(chunks(), BITS_PER_BYTE);
  }

  /** Returns the distance in bytes from the start of one slot to the start of the next. */
  public long strideBytes() {
    return Math.ceilDiv(HEADER_BYTES + bitmapBytes(), PAGE_BYTES) * PAGE_BYTES;
  }

  /** Returns the number of 4096-byte pages in a slot. The first page includes the header. */
  public long pages() {
    return strideBytes() / PAGE_BYTES;
  }

  /** Returns whether the number of chunks is within the supported limit. */
  public boolean isSupported() {
    return chunks() <= MAX_CHUNKS;
  }

  /**
   * Checks that this geometry is supported, and returns it.
   *
   * @throws IllegalArgumentException if this geometry has too many chunks; the message names the
   *     smallest chunk size that works
   */
  public BitmapGeometry requireSupported() {
    checkArgument(isSupported(), "%s", tooManyChunksMessage());
    return this;
  }

  /**
   * Returns a message that explains why this geometry is unsupported, and which chunk size would
   * work.
   */
  String tooManyChunksMessage() {
    return "a bitmap of %s chunks is not supported, the maximum is %s: use chunks of at least %s bytes"
        .formatted(chunks(), MAX_CHUNKS, smallestChunkBytes(syncSizeSectors));
  }

  /** Returns the smallest supported chunk size for an array of the given number of sectors. */
  public static long smallestChunkBytes(long syncSizeSectors) {
    long chunkBytes = SectorRange.SECTOR_BYTES;
    while (!new BitmapGeometry(syncSizeSectors, chunkBytes).isSupported()) {
      chunkBytes *= 2;
    }
    return chunkBytes;
  }

  /** Returns the array sectors that a chunk covers. */
  public SectorRange chunkRange(long chunk) {
    checkArgument(
        chunk >= 0 && chunk < chunks(), "chunk %s of %s is out of range", chunk, chunks());
    long start = chunk * chunkSectors();
    return SectorRange.ofLength(start, Math.min(chunkSectors(), syncSizeSectors - start));
  }

  /** Returns the chunk that contains the first sector of a non-empty range. */
  public long firstChunk(SectorRange range) {
    checkInside(range);
    return range.start() / chunkSectors();
  }

  /** Returns the chunk that contains the last sector of a non-empty range. */
  public long lastChunk(SectorRange range) {
    checkInside(range);
    return (range.end() - 1) / chunkSectors();
  }

  private void checkInside(SectorRange range) {
    checkArgument(
        !range.isEmpty() && range.end() <= syncSizeSectors,
        "sectors %s are not inside the bitmap's %s sectors",
        range,
        syncSizeSectors);
  }
}
