package io.mirrorctl.core.bitmap;

import java.util.concurrent.locks.ReentrantLock;

/**
 * A predictor that sets the bits of chunks that will probably be written next, so that a sequential
 * writer does not wait at each new chunk.
 *
 * <p>A sequence is a run of consecutive chunks that were written since the last sweep pass. The
 * predictor expects the sequence to continue, and sets the bits of as many following chunks as the
 * run contains, up to 64 MiB. After a crash, the extra data that the resync copies therefore never
 * exceeds the amount that was written shortly before the crash.
 *
 * <p>A predicted chunk's counter is 1 until the chunk is written, whereas a chunk written since the
 * last pass never has a counter of 1. A predicted chunk therefore does not lengthen a run. The
 * first write to a predicted chunk shows how far the sequence has advanced. If the sequence does
 * not reach a predicted chunk, the next sweep pass may clear the chunk's bit.
 *
 * <p>Threading: thread-safe.
 */
final class SequentialWritePredictor {
  /**
   * The maximum number of bytes whose bits are set ahead of a sequential writer. A resync copies
   * this amount in a few tenths of a second.
   */
  private static final long MAX_BYTES = 64 << 20;

  /** The maximum number of chunks to mark ahead, however small the chunks are. */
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
   * Returns whether a write that ends in the given chunk may extend a run of sequential writes. The
   * write must not have been counted yet.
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
   * Sets more bits ahead of a sequential writer that is about to wait for a bitmap page anyway, so
   * that the extra bits are written in the same batch. The caller must hold the lock.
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
   * Returns the number of recently written chunks immediately before the given chunk, up to the
   * limit.
   */
  private int run(long first) {
    int run = 0;
    while (run < maxChunks && run < first && isRecent(first - 1 - run)) {
      run++;
    }
    return run;
  }

  /** Returns whether half of the bits that were set ahead have been used up. */
  private boolean isDue(long last, int run) {
    for (long chunk = last + 1; chunk <= last + (run + 1) / 2; chunk++) {
      if (counters.isZero(chunk)) {
        return true;
      }
    }
    return false;
  }
}
