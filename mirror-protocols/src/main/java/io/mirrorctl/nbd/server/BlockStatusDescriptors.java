package io.mirrorctl.nbd.server;

import com.google.common.primitives.ImmutableLongArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.util.List;

/** Converts a device's extents into the descriptors of a block status reply. */
final class BlockStatusDescriptors {
  private final int blockSize;
  private final int maxPairs;
  private final ImmutableLongArray.Builder pairs = ImmutableLongArray.builder();
  private int pairCount;
  private long emittedUpTo;
  private long describedUpTo;
  private int flags = -1;

  private BlockStatusDescriptors(int blockSize, int maxPairs) {
    this.blockSize = blockSize;
    this.maxPairs = maxPairs;
  }

  /**
   * Returns pairs of length and status flags. There is at least one pair, adjacent pairs have
   * different flags, and each length is a multiple of the block size. A block that spans two
   * extents is reported as data, which is always safe.
   *
   * @param length the number of bytes that the client requested, a nonzero multiple of the block
   *     size; nothing beyond it is described
   * @param blockSize the minimum block size
   * @param maxPairs the maximum number of pairs
   */
  static ImmutableLongArray of(
      List<BlockDevice.Extent> extents, long length, int blockSize, int maxPairs) {
    var result = new BlockStatusDescriptors(blockSize, maxPairs);
    long from = 0;
    for (BlockDevice.Extent extent : extents) {
      long to = from + Math.min(extent.length(), length - from);
      result.add(from, to, length, extent);
      from = to;
    }
    return result.finish();
  }

  private void add(long from, long to, long length, BlockDevice.Extent extent) {
    long alignedFrom = (from + blockSize - 1) & -blockSize;
    long alignedTo = to == length ? length : to & -blockSize;
    extend(alignedFrom, 0);
    extend(
        alignedTo,
        (extent.hole() ? NbdProtocolConstants.STATE_HOLE : 0)
            | (extent.zero() ? NbdProtocolConstants.STATE_ZERO : 0));
  }

  private void extend(long upTo, int newFlags) {
    if (upTo <= describedUpTo) {
      return;
    }
    if (flags != newFlags) {
      emitPair();
      flags = newFlags;
    }
    describedUpTo = upTo;
  }

  private void emitPair() {
    if (describedUpTo > emittedUpTo && pairCount < maxPairs) {
      pairs.add(describedUpTo - emittedUpTo);
      pairs.add(flags);
      pairCount++;
    }
    emittedUpTo = describedUpTo;
  }

  private ImmutableLongArray finish() {
    extend(describedUpTo == 0 ? blockSize : 0, 0);
    emitPair();
    return pairs.build();
  }
}
