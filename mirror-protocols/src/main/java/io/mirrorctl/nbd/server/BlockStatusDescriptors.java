package io.mirrorctl.nbd.server;

import com.google.common.primitives.ImmutableLongArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.util.List;

/** Converts a device's extents into the descriptors of a block status reply. */
final class BlockStatusDescriptors {
  private final int block;
  private final int maxPairs;
  private final ImmutableLongArray.Builder pairs = ImmutableLongArray.builder();
  private int closed;
  private long closedUpTo;
  private long describedUpTo;
  private int flags = -1;

  private BlockStatusDescriptors(int block, int most) {
    this.block = block;
    this.maxPairs = most;
  }

  /**
   * Returns pairs of length and status flags. There is at least one pair, adjacent pairs have
   * different flags, and each length is a multiple of the block size. A block that spans two
   * extents is reported as data, which is always safe.
   *
   * @param length the number of bytes that the client requested, a nonzero multiple of the block
   *     size; nothing beyond it is described
   * @param block the minimum block size
   * @param most the maximum number of pairs
   */
  static ImmutableLongArray of(List<BlockDevice.Extent> extents, long length, int block, int most) {
    var result = new BlockStatusDescriptors(block, most);
    long from = 0;
    for (BlockDevice.Extent extent : extents) {
      long to = from + Math.min(extent.length(), length - from);
      result.add(from, to, length, extent);
      from = to;
    }
    return result.finish();
  }

  private void add(long from, long to, long length, BlockDevice.Extent extent) {
    long alignedFrom = (from + block - 1) & -block;
    long alignedTo = to == length ? length : to & -block;
    extend(alignedFrom, 0);
    extend(
        alignedTo,
        (extent.hole() ? NbdProtocolConstants.STATE_HOLE : 0)
            | (extent.zero() ? NbdProtocolConstants.STATE_ZERO : 0));
  }

  private void extend(long upTo, int flagsUpTo) {
    if (upTo <= describedUpTo) {
      return;
    }
    if (flags != flagsUpTo) {
      close();
      flags = flagsUpTo;
    }
    describedUpTo = upTo;
  }

  private void close() {
    if (describedUpTo > closedUpTo && closed < maxPairs) {
      pairs.add(describedUpTo - closedUpTo);
      pairs.add(flags);
      closed++;
    }
    closedUpTo = describedUpTo;
  }

  private ImmutableLongArray finish() {
    extend(describedUpTo == 0 ? block : 0, 0);
    close();
    return pairs.build();
  }
}
