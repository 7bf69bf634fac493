package io.mirrorctl.core.bitmap;

import java.util.concurrent.locks.ReentrantLock;

/**
 * A predictor that sets the bitmap bits of the chunks that will probably be written next. A
 * sequential writer therefore does not wait at each new chunk.
 *
 * <p>A run is a series of consecutive chunks that were all written since the bitmap was last swept
 * for idle bits. The predictor expects a run to continue. For a run of N chunks, the predictor sets
 * the bits of the next N chunks, up to 64 MiB. Prediction therefore causes only limited extra
 * resync after a crash: at most as much data as clients had recently written.
 *
 * <p>When the predictor sets a chunk's bit, the chunk's counter is 1 until the chunk is written. A
 * chunk that was written since the last sweep never has a counter of 1. A chunk therefore does not
 * count toward a run merely because the predictor set its bit. The first write to a predicted chunk
 * shows how far the sequential writer has advanced. If a predicted chunk is not written, the next
 * sweep may clear its bit.
 *
 * <p>Threading: thread-safe.
 */
final class SequentialWritePredictor {
  /**
   * The maximum distance, in bytes, by which the predictor sets bits ahead of a sequential writer.
   * A resync copies this much data in a few tenths of a second.
   */
  private static final long MAX_BYTES = 64 << 20;

  /** The maximum number of chunks whose bits are set in advance, regardless of the chunk size. */
  private static final int MAX_CHUNKS = 256;

  private final ReentrantLock lock;
  private final BitmapChunkCounterTable counters;
  private final PersistedBitmapSlot slot;
  private final int maxChunks;

  SequentialWritePredictor(
      ReentrantLock lock,
      BitmapChunkCounterTable counters,
      PersistedBitmapSlot slot,
      long chunkBytes) {
    this.lock = lock;
    this.counters = counters;
    this.slot = slot;
    this.maxChunks = (int) Math.min(MAX_CHUNKS, MAX_BYTES / chunkBytes);
  }

  /**
   * Returns whether a write that ends in the given chunk may extend a run of sequential writes.
   * Call this method before the write increments its chunk counters.
   */
  boolean mayAdvanceSequence(long last) {
    return maxChunks > 0 && !isRecent(last);
  }

  private boolean isRecent(long chunk) {
    return ChunkCounterPage.isRecent(counters.word(chunk));
  }

  /**
   * Sets more bits ahead of a sequential writer, if needed, after a write to the given chunks. This
   * method does not block.
   */
  void advance(long first, long last) {
    if (isDue(last, run(first)) && lock.tryLock()) {
      boolean go;
      try {
        setBits(first, last);
        go = slot.requestWrite();
      } finally {
        lock.unlock();
      }
      if (go) {
        slot.startWriter();
      }
    }
  }

  /**
   * Sets more bits ahead of a sequential writer. The writer is about to wait for a bitmap page
   * anyway, so the extra bits are written in the same batch as that page. The caller must hold the
   * lock.
   */
  void setBits(long first, long last) {
    int run = run(first);
    if (isDue(last, run)) {
      long end = Math.min(last + run, slot.bits().chunks() - 1);
      for (long chunk = last + 1; chunk <= end; chunk++) {
        if (counters.isZero(chunk)) {
          slot.set(chunk);
          counters.ensurePageOf(chunk).setAhead(BitmapChunkCounterTable.indexOf(chunk));
        }
      }
    }
  }

  /**
   * Counts the consecutive, recently written chunks that precede the given chunk. The count is
   * capped at {@code maxChunks}.
   */
  private int run(long first) {
    int run = 0;
    while (run < maxChunks && run < first && isRecent(first - 1 - run)) {
      run++;
    }
    return run;
  }

  /** Returns whether the writer has used half of the bits that the predictor set in advance. */
  private boolean isDue(long last, int run) {
    for (long chunk = last + 1; chunk <= last + (run + 1) / 2; chunk++) {
      if (counters.isZero(chunk)) {
        return true;
      }
    }
    return false;
  }
}
