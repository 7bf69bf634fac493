package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.env.Invariant;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;

/**
 * A page that holds the counters of {@value #CHUNKS} chunks. As in Linux md, each counter has 16
 * bits and consists of two flags and a count.
 *
 * <p>The count is 0 if the chunk's bit is clear, and 1 or 2 if the chunk has no writer and is
 * waiting for the sweep. Any higher count is the number of writers plus 2. A count of 1 means that
 * the chunk has not been written since the sweep's last pass, or that its bit was set {@linkplain
 * SequentialWritePredictor ahead of a predicted write}. A flag is set only with a count of at least
 * 2, so after any activity on a chunk, the sweep needs two passes to clear its bit.
 *
 * <p>Threading: a counter changes from or to zero only under the bitmap's lock. Any thread may make
 * the other changes, with compare-and-set. A page that was dropped because all its counters were
 * zero is therefore never used again.
 */
final class ChunkCounterPage {
  static final int CHUNKS = 2048;

  /** The chunk must be copied between the members. */
  static final int NEEDED = 0x8000;

  /** The chunk is being copied. */
  static final int RESYNC = 0x4000;

  /** The mask of the count. A count of this value is saturated and accepts no more writers. */
  static final int COUNT = 0x3fff;

  private static final int SYNC = NEEDED | RESYNC;
  private static final VarHandle WORD = MethodHandles.arrayElementVarHandle(short[].class);

  private final short[] words = new short[CHUNKS];

  /** Whether any counter may be 1 or 2 without a flag, so that the sweep must scan this page. */
  private volatile boolean pending;

  int word(int index) {
    return (short) WORD.getVolatile(words, index) & 0xffff;
  }

  private boolean change(int index, int from, int to) {
    return WORD.compareAndSet(words, index, (short) from, (short) to);
  }

  /**
   * Counts the first writer of a chunk whose counter is zero. The caller must hold the bitmap's
   * lock.
   */
  void beginFirst(int index) {
    boolean wasZero = change(index, 0, 3);
    Invariant.check(wasZero, "counter %d of a page changed from zero without the lock", index);
  }

  /** Sets a zero counter to 1 for a predicted write. The caller must hold the bitmap's lock. */
  void setAhead(int index) {
    boolean wasZero = change(index, 0, 1);
    Invariant.check(wasZero, "counter %d of a page changed from zero without the lock", index);
    wakeSweep();
  }

  /** Counts one more writer, unless the counter is zero or saturated. */
  boolean begin(int index) {
    while (true) {
      int word = word(index);
      int count = word & COUNT;
      if (count == 0 || count == COUNT) {
        return false;
      }
      if (change(index, word, word + (count == 1 ? 2 : 1))) {
        return true;
      }
    }
  }

  /** Decrements the number of writers, and returns whether the counter was saturated before. */
  boolean end(int index, boolean needed) {
    while (true) {
      int word = word(index);
      int count = word & COUNT;
      Invariant.check(count > 2, "a write ended that never started; counter %#x", word);
      int next = (word - 1) | (needed ? NEEDED : 0);
      if (change(index, word, next)) {
        if (next == 2) {
          wakeSweep();
        }
        return count == COUNT;
      }
    }
  }

  /** Sets NEEDED, even on a zero counter. The caller must hold the bitmap's lock. */
  void need(int index) {
    while (true) {
      int word = word(index);
      int next = (word & COUNT) < 2 ? (word & ~COUNT) | 2 : word;
      if (word == (next | NEEDED) || change(index, word, next | NEEDED)) {
        return;
      }
    }
  }

  /** Replaces NEEDED with RESYNC, and returns whether either flag was set. */
  boolean startSync(int index) {
    while (true) {
      int word = word(index);
      if ((word & NEEDED) == 0) {
        return (word & RESYNC) != 0;
      }
      if (change(index, word, (word & ~NEEDED) | RESYNC)) {
        return true;
      }
    }
  }

  /** Clears RESYNC, and sets NEEDED instead unless the chunk was copied. */
  void endSync(int index, boolean copied) {
    while (true) {
      int word = word(index);
      if ((word & RESYNC) == 0) {
        return;
      }
      int next = (word & ~RESYNC) | (copied ? 0 : NEEDED);
      if (change(index, word, next)) {
        if (next == 2) {
          wakeSweep();
        }
        return;
      }
    }
  }

  /** Ages an idle chunk by one pass, from a count of 2 to 1. */
  boolean age(int index) {
    return change(index, 2, 1);
  }

  /**
   * Clears a chunk that has been idle long enough, from a count of 1 to 0. The caller must hold the
   * bitmap's lock.
   */
  boolean clear(int index) {
    return change(index, 1, 0);
  }

  /** Resets a counter to zero regardless of its value. The caller must hold the bitmap's lock. */
  void drop(int index) {
    WORD.setVolatile(words, index, (short) 0);
  }

  boolean isPending() {
    return pending;
  }

  void wakeSweep() {
    if (!pending) {
      pending = true;
    }
  }

  /**
   * Clears the pending flag. Must be called before the counters are scanned, so that a later change
   * is not missed.
   */
  void beginSweep() {
    pending = false;
  }

  /** Returns whether the chunk was written, or marked for copying, since the last pass. */
  static boolean isRecent(int word) {
    return (word & COUNT) > 1;
  }

  static boolean isNeeded(int word) {
    return (word & SYNC) != 0;
  }

  /** Returns whether a write to the chunk is in flight. */
  static boolean isWriting(int word) {
    return (word & COUNT) > 2;
  }
}
