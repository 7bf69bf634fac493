package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.env.Invariant;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;

/**
 * A page that holds the counters of {@value #CHUNKS} chunks. As in Linux md, each counter has 16
 * bits and consists of two flags and a count.
 *
 * <p>The count is 0 if the chunk's bit is clear. The count is 1 or 2 if the chunk has no writer but
 * its bit is still set. While a chunk is being written, its count is the number of writers plus 2.
 * A periodic task, the sweep, lowers the count of an idle chunk from 2 to 1, and clears the bit on
 * its next pass. The count is also 1 if the chunk's bit was set {@linkplain
 * SequentialWritePredictor ahead of a predicted write}. While a chunk is flagged as needing or
 * undergoing a resync, its count is at least 2. After a write or resync, it therefore takes two
 * passes of the sweep to lower the count to 0.
 *
 * <p>Threading: a thread must hold the bitmap's lock to change a counter to zero or from zero. Any
 * thread may change a counter from one nonzero value to another, using compare-and-set. A page is
 * discarded only when all its counters are zero. A stale reference to a discarded page is harmless,
 * because lock-free updates never change a zero counter.
 */
final class ChunkCounterPage {
  static final int CHUNKS = 2048;

  /** The flag that marks a chunk that must be copied between the members. */
  static final int NEEDED = 0x8000;

  /** The flag that marks a chunk that is being copied. */
  static final int RESYNC = 0x4000;

  /**
   * The bit mask that extracts the count from a counter. The mask is also the maximum count. A
   * counter that has reached it accepts no more writers.
   */
  static final int COUNT_MASK = 0x3fff;

  private static final int SYNC_FLAGS = NEEDED | RESYNC;
  private static final VarHandle WORD = MethodHandles.arrayElementVarHandle(short[].class);

  private final short[] words = new short[CHUNKS];

  /**
   * Whether this page might contain the counter of an idle chunk. If the flag is set, the next
   * sweep must scan the page for bits to clear. An idle chunk has its bit set, but has no writer
   * and needs no resync. Its count is 1 or 2.
   */
  private volatile boolean sweepPending;

  int word(int index) {
    return (short) WORD.getVolatile(words, index) & 0xffff;
  }

  private boolean compareAndSet(int index, int from, int to) {
    return WORD.compareAndSet(words, index, (short) from, (short) to);
  }

  /**
   * Records the start of a write to a chunk whose counter is still zero. The caller must hold the
   * bitmap's lock.
   */
  void addFirstWriter(int index) {
    boolean wasZero = compareAndSet(index, 0, 3);
    Invariant.check(wasZero, "counter %d of a page changed from zero without the lock", index);
  }

  /** Sets a zero counter to 1 for a predicted write. The caller must hold the bitmap's lock. */
  void markPredicted(int index) {
    boolean wasZero = compareAndSet(index, 0, 1);
    Invariant.check(wasZero, "counter %d of a page changed from zero without the lock", index);
    markSweepPending();
  }

  /** Adds one writer to the chunk's counter, unless the count is zero or at its maximum. */
  boolean tryAddWriter(int index) {
    while (true) {
      int word = word(index);
      int count = word & COUNT_MASK;
      if (count == 0 || count == COUNT_MASK) {
        return false;
      }
      if (compareAndSet(index, word, word + (count == 1 ? 2 : 1))) {
        return true;
      }
    }
  }

  /**
   * Decrements the number of writers of a chunk. Returns true if the chunk had the maximum number
   * of writers before this call.
   */
  boolean removeWriter(int index, boolean needed) {
    while (true) {
      int word = word(index);
      int count = word & COUNT_MASK;
      Invariant.check(count > 2, "a write ended that never started; counter %#x", word);
      int next = (word - 1) | (needed ? NEEDED : 0);
      if (compareAndSet(index, word, next)) {
        if (next == 2) {
          markSweepPending();
        }
        return count == COUNT_MASK;
      }
    }
  }

  /**
   * Marks a chunk for copying by setting its NEEDED flag. The flag is set even if the chunk's
   * counter is zero. The caller must hold the bitmap's lock.
   */
  void markNeeded(int index) {
    while (true) {
      int word = word(index);
      int next = (word & COUNT_MASK) < 2 ? (word & ~COUNT_MASK) | 2 : word;
      if (word == (next | NEEDED) || compareAndSet(index, word, next | NEEDED)) {
        return;
      }
    }
  }

  /**
   * Replaces a chunk's NEEDED flag with the RESYNC flag, and returns whether either flag was set.
   */
  boolean startSync(int index) {
    while (true) {
      int word = word(index);
      if ((word & NEEDED) == 0) {
        return (word & RESYNC) != 0;
      }
      if (compareAndSet(index, word, (word & ~NEEDED) | RESYNC)) {
        return true;
      }
    }
  }

  /**
   * Clears the RESYNC flag. If the chunk was not copied, this method sets the NEEDED flag again.
   */
  void endSync(int index, boolean copied) {
    while (true) {
      int word = word(index);
      if ((word & RESYNC) == 0) {
        return;
      }
      int next = (word & ~RESYNC) | (copied ? 0 : NEEDED);
      if (compareAndSet(index, word, next)) {
        if (next == 2) {
          markSweepPending();
        }
        return;
      }
    }
  }

  /**
   * Lowers an idle chunk's count from 2 to 1, which is the first step toward clearing the chunk's
   * bit.
   */
  boolean age(int index) {
    return compareAndSet(index, 2, 1);
  }

  /**
   * Lowers a chunk's counter from 1 to 0, once the chunk has been idle long enough for its bit to
   * be cleared. The caller must hold the bitmap's lock.
   */
  boolean clear(int index) {
    return compareAndSet(index, 1, 0);
  }

  /** Resets a counter to zero regardless of its value. The caller must hold the bitmap's lock. */
  void reset(int index) {
    WORD.setVolatile(words, index, (short) 0);
  }

  boolean isSweepPending() {
    return sweepPending;
  }

  void markSweepPending() {
    if (!sweepPending) {
      sweepPending = true;
    }
  }

  /**
   * Clears the flag that tells the sweep to scan this page. Must be called before the counters are
   * scanned, so that a later change is not missed.
   */
  void beginSweep() {
    sweepPending = false;
  }

  /**
   * Returns whether the chunk was written or flagged for copying since the last sweep for idle
   * bits.
   */
  static boolean isRecent(int word) {
    return (word & COUNT_MASK) > 1;
  }

  static boolean isNeeded(int word) {
    return (word & SYNC_FLAGS) != 0;
  }

  /** Returns whether a write to the chunk is in flight. */
  static boolean hasWriters(int word) {
    return (word & COUNT_MASK) > 2;
  }
}
