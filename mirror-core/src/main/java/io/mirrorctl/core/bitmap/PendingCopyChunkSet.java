package io.mirrorctl.core.bitmap;

import java.util.BitSet;
import java.util.HashSet;
import java.util.Set;

/**
 * The set of chunks that are waiting to be copied, stored as one flag per chunk. A flag is cleared
 * only by a successful copy that started after the flag was set.
 *
 * <p>Threading: any thread.
 */
final class PendingCopyChunkSet {
  private final BitSet waiting = new BitSet();

  /**
   * The flagged chunks that are being copied. This field is not a {@code BitSet}, because clearing
   * the only set bit of a {@code BitSet} takes time proportional to the bit's index.
   */
  private final Set<Long> copying = new HashSet<>();

  /** Sets the flags of the chunks from {@code first} to {@code last}, inclusive. */
  synchronized void set(long first, long last) {
    waiting.set(Math.toIntExact(first), Math.toIntExact(last + 1));
  }

  synchronized boolean get(long chunk) {
    return waiting.get((int) chunk) || copying.contains(chunk);
  }

  synchronized void onCopyStarted(long chunk) {
    if (waiting.get((int) chunk)) {
      copying.add(chunk);
      waiting.clear((int) chunk);
    }
  }

  synchronized void onCopyEnded(long chunk, boolean succeeded) {
    if (copying.remove(chunk) && !succeeded) {
      waiting.set((int) chunk);
    }
  }
}
