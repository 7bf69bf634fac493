package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.OptionalLong;

/**
 * A probe that performs a test write on a disk that has run out of space. The write shows whether
 * the disk can allocate storage again, but leaves the disk's contents unchanged.
 */
final class SpaceAllocationProbe {
  private static final int BYTES = 1 << 20;
  private static final int ALIGNMENT = 4096;
  private static final int MAX_QUERIES = 1024;
  private static final long QUERY_BYTES = 1L << 30;

  private SpaceAllocationProbe() {}

  /**
   * Tests whether the disk can allocate space. This method reads the first hole (unallocated range)
   * of the data area and writes the same bytes back. If the data area has no hole, this method does
   * the same at the start of the area. On copy-on-write storage, even overwriting existing data
   * needs new space. The caller must ensure that no node re-adds the disk during this call.
   */
  static void run(BlockDevice disk, Superblock superblock) throws IOException {
    long start = superblock.dataOffset() * SectorRange.SECTOR_BYTES;
    long end = start + superblock.size() * SectorRange.SECTOR_BYTES;
    long offset = firstHole(disk, start, end).orElse(start);
    int length = (int) Math.min(Math.min(BYTES, disk.blockSizes().maximum()), end - offset);
    ByteBuffer data = ByteBuffer.allocate(length & -ALIGNMENT);
    disk.read(offset, data);
    disk.write(offset, data.flip(), WriteOption.ONLY_DURABLE);
  }

  private static OptionalLong firstHole(BlockDevice disk, long start, long end) throws IOException {
    long offset = start;
    for (int query = 0; query < MAX_QUERIES && offset < end; query++) {
      for (BlockDevice.Extent extent : disk.extents(offset, Math.min(QUERY_BYTES, end - offset))) {
        if (extent.hole()) {
          return OptionalLong.of(offset);
        }
        offset += extent.length();
      }
    }
    return OptionalLong.empty();
  }
}
