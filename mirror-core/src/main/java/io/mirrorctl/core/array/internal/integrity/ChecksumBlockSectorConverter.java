package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BadBlockLog;
import java.nio.ByteBuffer;
import java.util.function.LongPredicate;
import java.util.stream.LongStream;

/** Conversions between sectors and the 4 KiB blocks that checksums cover. */
public final class ChecksumBlockSectorConverter {
  private ChecksumBlockSectorConverter() {}

  static SectorRange sectorsOf(long block) {
    return SectorRange.coveringBytes(block * BLOCK_BYTES, BLOCK_BYTES);
  }

  /** Returns the numbers of the blocks that lie entirely within a range. */
  static long[] blocksWithin(SectorRange range) {
    return LongStream.range(
            Math.ceilDiv(range.startBytes(), BLOCK_BYTES),
            (range.startBytes() + range.lengthBytes()) / BLOCK_BYTES)
        .toArray();
  }

  /** Selects the blocks in a range that satisfy a condition, and returns their sectors. */
  static BadBlockLog sectorsWhere(SectorRange range, LongPredicate condition) {
    return BadBlockLog.of(
        LongStream.of(blocksWithin(range))
            .filter(condition)
            .mapToObj(ChecksumBlockSectorConverter::sectorsOf)
            .toList());
  }

  /**
   * Copies the overlapping bytes from one buffer to another, given the array offset of each buffer.
   * The buffers' positions do not change.
   */
  static void copyOverlap(long fromOffset, ByteBuffer from, long intoOffset, ByteBuffer into) {
    long start = Math.max(fromOffset, intoOffset);
    long end = Math.min(fromOffset + from.remaining(), intoOffset + into.remaining());
    if (start < end) {
      into.put(
          into.position() + (int) (start - intoOffset),
          from,
          from.position() + (int) (start - fromOffset),
          (int) (end - start));
    }
  }

  /** Returns whether every block has a checksum. */
  public static boolean areAllKnown(BlockChecksums values) {
    return LongStream.range(values.firstBlock(), values.endBlock())
        .allMatch(block -> values.get(block) != BlockChecksums.NONE);
  }
}
