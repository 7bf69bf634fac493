package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;
import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;

import io.mirrorctl.core.block.SectorRange;
import java.util.List;

/**
 * The layout of a volume's member files: the metadata, the data and then the checksums. The data
 * offset is the same for every size, so the layout of a grown volume equals that of a new volume of
 * the same size.
 *
 * @param sizeBytes the size that clients see, a multiple of 4096 from {@link #MIN_BYTES} to {@link
 *     #MAX_BYTES}
 * @param slots the number of bitmap slots: 1 on a single host, and at least 2 in a cluster
 */
public record VolumeLayout(long sizeBytes, int slots) {
  public static final long MIN_BYTES = 64L << 10;

  public static final long MAX_BYTES = 32L << 40;

  /** The number of slots whose metadata fits into one MiB, with room to spare. */
  private static final int SLOTS_PER_MIB = 32;

  private static final long MIN_CHUNK_BYTES = 64L << 20;

  /** The number of chunks that fit into a bitmap slot of one page, together with its trailer. */
  private static final long CHUNKS_PER_SLOT = 30_000;

  /** The factor by which a volume can grow before its bitmap needs larger chunks. */
  private static final int MIN_GROWTH_FACTOR = 4;

  public VolumeLayout {
    checkArgument(
        sizeBytes >= MIN_BYTES
            && sizeBytes <= MAX_BYTES
            && sizeBytes % ChecksumArea.BLOCK_BYTES == 0,
        "invalid volume size of %s bytes: expected a multiple of 4K from 64K to 32T",
        sizeBytes);
    checkArgument(
        slots >= 1 && slots <= BitmapHeaderCodec.MAX_NODES, "invalid number of slots: %s", slots);
  }

  /** Returns the size of each member file. */
  public long fileBytes() {
    return dataOffsetBytes()
        + new ChecksumArea(sizeBytes, slots, ChecksumArea.MAX_VALUES_PER_PAGE).end();
  }

  /**
   * Returns the ranges of a member file that hold metadata and checksums. They must stay writable
   * when the file system is full.
   */
  public List<SectorRange> preallocatedRanges() {
    long dataEnd = dataOffsetBytes() + sizeBytes;
    return List.of(
        SectorRange.coveringBytes(0, dataOffsetBytes()),
        SectorRange.coveringBytes(dataEnd, fileBytes() - dataEnd));
  }

  /** Returns the layout with which a member of a new volume is formatted. */
  public MemberLayout member() {
    return MemberLayout.withDataOffset(
        fileBytes() / SECTOR_BYTES,
        dataOffsetBytes() / SECTOR_BYTES,
        sizeBytes / SECTOR_BYTES,
        chunkBytes(),
        slots);
  }

  /** Returns the offset of the data in a member file. */
  public long dataOffsetBytes() {
    return (long) Math.ceilDiv(slots, SLOTS_PER_MIB) << 20;
  }

  /** Returns a chunk size that leaves room for growth, because a slot cannot gain pages. */
  private long chunkBytes() {
    long largest = Math.min(MAX_BYTES, MIN_GROWTH_FACTOR * sizeBytes);
    long chunk = MIN_CHUNK_BYTES;
    while (chunk * CHUNKS_PER_SLOT < largest) {
      chunk *= 2;
    }
    return chunk;
  }
}
