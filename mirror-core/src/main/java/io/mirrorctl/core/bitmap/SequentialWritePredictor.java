package io.mirrorctl.core.bitmap;

import java.util.concurrent.locks.ReentrantLock;

/**
 * A predictor that sets the bitmap bits of the chunks that will probably be written next. Because
 * the bits are already set, a sequential writer does not wait for a bitmap update at each new
 * chunk.
 *
 * <p>The predictor looks for runs of consecutive chunks that were all written since the last sweep
 * (the periodic pass that clears idle bits). The predictor assumes that each run will continue.
 * After a client has written N consecutive chunks, the predictor sets the bits of the next N
 * chunks, up to 64 MiB. After a crash, wrong predictions increase the amount of data to resync. The
 * increase is at most the amount of data that clients had recently written.
 *
 * <p>A chunk whose bit was set in advance has a counter of 1 until a client writes to it. In
 * contrast, a recently written chunk has a counter above 1 until the next sweep. The predictor
 * therefore does not mistake its own predictions for client writes. The first write to a predicted
 * chunk shows how far the sequential writer has advanced. If a prediction was wrong, the next sweep
 * can clear the unused bit.
 *
 * <p>Threading: thread-safe.
 */
final class SequentialWritePredictor {
  /**
   * The maximum distance, in bytes, by which the predictor sets bits ahead of a sequential writer.
   * At this limit, the extra bits lengthen a resync by only a few tenths of a second.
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
   * Returns whether a write that ends in the given chunk might extend a run of sequential writes.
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
    if (needsMoreBits(last, runLengthBefore(first)) && lock.tryLock()) {
      boolean mustStartWriter;
      try {
        setBits(first, last);
        mustStartWriter = slot.requestWrite();
      } finally {
        lock.unlock();
      }
      if (mustStartWriter) {
        slot.startWriter();
      }
    }
  }

  /**
   * Sets the bits of further chunks that a sequential writer is expected to reach. The writer
   * already has to wait for a bitmap update, so the extra bits are written in the same batch. The
   * caller must hold the lock.
   */
  void setBits(long first, long last) {
    int runLength = runLengthBefore(first);
    if (needsMoreBits(last, runLength)) {
      long end = Math.min(last + runLength, slot.bits().chunks() - 1);
      for (long chunk = last + 1; chunk <= end; chunk++) {
        if (counters.isZero(chunk)) {
          slot.set(chunk);
          counters.ensurePageOf(chunk).markPredicted(BitmapChunkCounterTable.indexOf(chunk));
        }
      }
    }
  }

  /**
   * Returns the length of the run of recently written chunks that ends just before the given chunk.
   * The count is capped at {@code maxChunks}.
   */
  private int runLengthBefore(long first) {
    int runLength = 0;
    while (runLength < maxChunks && runLength < first && isRecent(first - 1 - runLength)) {
      runLength++;
    }
    return runLength;
  }

  /**
   * Returns whether more bits should be set in advance. That is the case once a sequential writer
   * is halfway through the chunks that were predicted for it.
   */
  private boolean needsMoreBits(long last, int runLength) {
    for (long chunk = last + 1; chunk <= last + (runLength + 1) / 2; chunk++) {
      if (counters.isZero(chunk)) {
        return true;
      }
    }
    return false;
  }
}
