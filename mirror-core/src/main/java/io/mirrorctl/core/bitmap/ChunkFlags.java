package io.mirrorctl.core.bitmap;

import java.util.BitSet;

/**
 * A flag for each chunk, which remains set until a copy that started after it was set has
 * succeeded.
 *
 * <p>Threading: any thread.
 */
final class ChunkFlags {
  private final BitSet waiting = new BitSet();
  private final BitSet copying = new BitSet();

  /** Sets the flags of the chunks from {@code first} to {@code last}, inclusive. */
  synchronized void set(long first, long last) {
    waiting.set(Math.toIntExact(first), Math.toIntExact(last + 1));
  }

  synchronized boolean get(long chunk) {
    return waiting.get((int) chunk) || copying.get((int) chunk);
  }

  synchronized void copyStarted(long chunk) {
    copying.set((int) chunk, get(chunk));
    waiting.clear((int) chunk);
  }

  synchronized void copyEnded(long chunk, boolean succeeded) {
    if (!succeeded && copying.get((int) chunk)) {
      waiting.set((int) chunk);
    }
    copying.clear((int) chunk);
  }
}
