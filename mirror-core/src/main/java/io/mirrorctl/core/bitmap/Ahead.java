package io.mirrorctl.core.bitmap;

import java.util.concurrent.locks.ReentrantLock;

/**
 * Sets the bits of chunks that will probably be written next, so that a sequential writer does not
 * wait at each new chunk.
 *
 * <p>A sequence is a run of chunks that were written since the last pass of the sweep, and goes on
 * in the chunk after them. As many bits are set ahead as the run has chunks, and at most those of
 * 64 MiB: so after a crash no more is copied in vain than was written shortly before.
 *
 * <p>The counter of such a chunk is 1 until it is written, which no chunk's is that was written
 * since the last pass. So it makes no run longer, its first write shows how far the sequence has
 * come, and the next pass may clear its bit if it was not reached.
 *
 * <p>Threading: any thread.
 */
final class Ahead {
  /** What a resync copies in some tenths of a second. */
  private static final long MOST_BYTES = 64 << 20;

  /** Also of small chunks. */
  private static final int MOST_CHUNKS = 256;

  private final ReentrantLock lock;
  private final ChunkCounters counters;
  private final DurableSlot slot;
  private final int most;

  Ahead(ReentrantLock lock, ChunkCounters counters, DurableSlot slot, long chunkBytes) {
    this.lock = lock;
    this.counters = counters;
    this.slot = slot;
    this.most = (int) Math.min(MOST_CHUNKS, MOST_BYTES / chunkBytes);
  }

  /**
   * Whether a write that ends in this chunk, and is not counted yet, may bring a sequence forward.
   */
  boolean isLedBy(long last) {
    return most > 0 && !isRecent(last);
  }

  private boolean isRecent(long chunk) {
    return CounterPage.isRecent(counters.word(chunk));
  }

  /** After a write of these chunks has led: has bits set if some are due, and waits for nothing. */
  void goOn(long first, long last) {
    if (isDue(last, run(first)) && lock.tryLock()) {
      boolean go;
      try {
        setBits(first, last);
        go = slot.ask();
      } finally {
        lock.unlock();
      }
      if (go) {
        slot.go();
      }
    }
  }

  /**
   * The same for a caller that waits for a page anyway: these bits go out with that page. Lock
   * held.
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

  /** The chunks before this one that were written lately, as far as they matter. */
  private int run(long first) {
    int run = 0;
    while (run < most && run < first && isRecent(first - 1 - run)) {
      run++;
    }
    return run;
  }

  /** Whether the bits that are set ahead are half used up. */
  private boolean isDue(long last, int run) {
    for (long chunk = last + 1; chunk <= last + (run + 1) / 2; chunk++) {
      if (counters.isZero(chunk)) {
        return true;
      }
    }
    return false;
  }
}
