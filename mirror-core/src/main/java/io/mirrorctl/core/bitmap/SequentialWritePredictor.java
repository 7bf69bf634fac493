package io.mirrorctl.core.bitmap;

import java.util.concurrent.locks.ReentrantLock;

/**
 * A predictor that sets the bits of chunks that will probably be written next, so that a sequential
 * writer does not wait at each new chunk.
 *
 * <p>A sequence is a run of chunks that were written since the last sweep pass, and is expected to
 * continue in the following chunk. The predictor sets as many bits ahead as the run has chunks,
 * covering at most 64 MiB. After a crash, the resync therefore copies no more unnecessary data than
 * was written shortly before.
 *
 * <p>A predicted chunk's counter is 1 until the chunk is written, whereas a chunk written since the
 * last pass never has a counter of 1. A predicted chunk therefore does not lengthen a run, its
 * first write shows how far the sequence has advanced, and the next pass may clear its bit if the
 * sequence did not reach it.
 *
 * <p>Threading: thread-safe.
 */
final class SequentialWritePredictor {
  /** The maximum range to mark ahead, which a resync copies in a few tenths of a second. */
  private static final long MAX_BYTES = 64 << 20;

  /** The maximum number of chunks to mark ahead, however small the chunks are. */
  private static final int MAX_CHUNKS = 256;

  private final ReentrantLock lock;
  private final ChunkCounters counters;
  private final DurableSlot slot;
  private final int maxChunks;

  SequentialWritePredictor(
      ReentrantLock lock, ChunkCounters counters, DurableSlot slot, long chunkBytes) {
    this.lock = lock;
    this.counters = counters;
    this.slot = slot;
    this.maxChunks = (int) Math.min(MAX_CHUNKS, MAX_BYTES / chunkBytes);
  }

  /**
   * Returns whether a write that ends in the given chunk, and has not been counted yet, may advance
   * a sequence.
   */
  boolean mayAdvanceSequence(long last) {
    return maxChunks > 0 && !isRecent(last);
  }

  private boolean isRecent(long chunk) {
    return CounterPage.isRecent(counters.word(chunk));
  }

  /**
   * Sets further bits, if any are due, after a write of the given chunks has advanced a sequence.
   * Does not block.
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
   * Sets further bits for a caller that is about to wait for a page anyway, so that they are
   * written in the same batch. The caller must hold the lock.
   */
  void setBits(long first, long last) {
    int run = run(first);
    if (isDue(last, run)) {
      long end = Math.min(last + run, slot.bits().chunks() - 1);
      for (long chunk = last + 1; chunk <= end; chunk++) {
        if (counters.isZero(chunk)) {
          slot.set(chunk);
          counters.ensurePageOf(chunk).setAhead(ChunkCounters.indexOf(chunk));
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
