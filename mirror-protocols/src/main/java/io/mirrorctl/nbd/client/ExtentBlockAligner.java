package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.BlockDevice.Extent;
import java.util.ArrayList;
import java.util.List;

/**
 * A helper that rounds extents to whole blocks. Some servers report extents at a finer granularity
 * than the device's block size.
 *
 * <p>A block that spans several extents counts as a hole only if all of those extents are holes. A
 * block counts as zero only if all of its extents are zero.
 */
final class ExtentBlockAligner {
  private final int blockBytes;
  private final List<Extent> rounded = new ArrayList<>();

  /**
   * The number of bytes collected so far for the current partial block. {@code pendingHole} is true
   * only if all collected bytes are in holes, and {@code pendingZero} is true only if all collected
   * bytes are zero.
   */
  private int pending;

  private boolean pendingHole;
  private boolean pendingZero;

  private ExtentBlockAligner(int blockBytes) {
    this.blockBytes = blockBytes;
  }

  /**
   * Returns the extents rounded to whole blocks. If the extents cover only part of the last block,
   * the result omits that block. If the extents cover less than one block in total, the result is a
   * single block that is marked as data.
   */
  static List<Extent> toBlocks(List<Extent> extents, int blockBytes) {
    var aligner = new ExtentBlockAligner(blockBytes);
    extents.forEach(aligner::accept);
    return aligner.rounded.isEmpty()
        ? List.of(new Extent(blockBytes, false, false))
        : List.copyOf(aligner.rounded);
  }

  private void accept(Extent extent) {
    long left = extent.length();
    if (pending > 0) {
      int filling = (int) Math.min(blockBytes - pending, left);
      pending += filling;
      left -= filling;
      pendingHole &= extent.hole();
      pendingZero &= extent.zero();
      if (pending == blockBytes) {
        add(new Extent(blockBytes, pendingHole, pendingZero));
        pending = 0;
      }
    }
    long whole = left - left % blockBytes;
    if (whole > 0) {
      add(new Extent(whole, extent.hole(), extent.zero()));
    }
    if (left > whole) {
      pending = (int) (left - whole);
      pendingHole = extent.hole();
      pendingZero = extent.zero();
    }
  }

  private void add(Extent extent) {
    int last = rounded.size() - 1;
    if (last >= 0
        && rounded.get(last).hole() == extent.hole()
        && rounded.get(last).zero() == extent.zero()) {
      long length = rounded.get(last).length() + extent.length();
      rounded.set(last, new Extent(length, extent.hole(), extent.zero()));
    } else {
      rounded.add(extent);
    }
  }
}
