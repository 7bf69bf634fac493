package io.mirrorctl.core.bitmap;

import static java.nio.ByteOrder.LITTLE_ENDIAN;

import io.mirrorctl.core.format.BitmapGeometry;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.BitSet;

/**
 * Two in-memory copies of a bitmap slot's bits. The first copy holds the bits as they should be on
 * disk. The second copy holds the bits that are known to be durable on every member.
 *
 * <p>A page image is a snapshot of a bitmap page, encoded for writing to disk. A bit is
 * <em>stable</em> if it is set on disk and is also set in the latest image prepared for its page. A
 * stable bit is still set after a crash, even if the crash interrupts a page write. A bit that is
 * cleared in memory stops being stable as soon as the next image of its page is prepared. A bit
 * that is set in memory becomes stable only after its page has been written durably.
 *
 * <p>Threading: the bitmap's lock guards this class, but any thread may call {@link #areStable}.
 * Each page has at most one write in flight.
 */
final class BitmapSlotBits {
  private static final int PAGE_WORDS = BitmapPage.BYTES / Long.BYTES;
  private static final int HEADER_WORDS = BitmapGeometry.HEADER_BYTES / Long.BYTES;
  private static final VarHandle WORD = MethodHandles.arrayElementVarHandle(long[].class);

  private long chunks;
  private long[] bits;
  private volatile long[] stable;
  private long setBitCount;

  BitmapSlotBits(long chunks) {
    this.chunks = chunks;
    bits = new long[words(chunks)];
    stable = new long[bits.length];
  }

  private static int words(long chunks) {
    return Math.toIntExact(Math.ceilDiv(chunks, Long.SIZE));
  }

  /** Returns the page that holds the given chunk's bit. */
  static int pageOf(long chunk) {
    return Math.toIntExact((chunk / Long.SIZE + HEADER_WORDS) / PAGE_WORDS);
  }

  int pageCount() {
    return pageOf(chunks - 1) + 1;
  }

  long chunks() {
    return chunks;
  }

  /** Returns the number of bits that are set. */
  long count() {
    return setBitCount;
  }

  private static int wordOf(long chunk) {
    return (int) (chunk / Long.SIZE);
  }

  /** Returns whether the given 64-bit word lies within the bitmap. */
  boolean hasWord(int word) {
    return word < bits.length;
  }

  boolean get(long chunk) {
    return (bits[wordOf(chunk)] & (1L << chunk)) != 0;
  }

  void set(long chunk) {
    merge(wordOf(chunk), 1L << chunk);
  }

  void clear(long chunk) {
    if (get(chunk)) {
      bits[wordOf(chunk)] &= ~(1L << chunk);
      setBitCount--;
    }
  }

  /**
   * Sets the given bits in one 64-bit word of the bitmap, ignoring any that lie past the last
   * chunk. Returns the given mask without the ignored bits.
   */
  long merge(int word, long mask) {
    long valid = mask & validBits(word);
    setBitCount += Long.bitCount(valid & ~bits[word]);
    bits[word] |= valid;
    return valid;
  }

  /**
   * Returns the next chunk whose bit is set, starting the search at the given chunk. Returns the
   * total number of chunks if no set bit is found.
   */
  long nextSet(long chunk) {
    return nextWith(chunk, 0);
  }

  /**
   * Returns the index of the first chunk at or after the given chunk whose bit is clear. If there
   * is no such chunk, returns the total number of chunks.
   */
  long nextClear(long chunk) {
    return nextWith(chunk, -1);
  }

  private long nextWith(long chunk, long flip) {
    if (chunk >= chunks) {
      return chunks;
    }
    int word = wordOf(chunk);
    long found = (bits[word] ^ flip) & (-1L << chunk);
    while (found == 0) {
      if (++word == bits.length) {
        return chunks;
      }
      found = bits[word] ^ flip;
    }
    return Math.min(chunks, (long) word * Long.SIZE + Long.numberOfTrailingZeros(found));
  }

  private long validBits(int word) {
    long rest = chunks - (long) word * Long.SIZE;
    return rest >= Long.SIZE ? -1 : (1L << rest) - 1;
  }

  /**
   * Returns whether the bits of all chunks from {@code first} to {@code last}, inclusive, are
   * stable. A stable bit is certain to be still set after a crash.
   */
  boolean areStable(long first, long last) {
    long[] words = stable;
    for (long chunk = first; chunk <= last; chunk++) {
      if (((long) WORD.getAcquire(words, wordOf(chunk)) & (1L << chunk)) == 0) {
        return false;
      }
    }
    return true;
  }

  /** Returns whether all set bits in the given word are certain to survive a crash. */
  boolean isStableWord(int word) {
    return (bits[word] & ~stable[word]) == 0;
  }

  private static int firstWord(int page) {
    return Math.max(0, page * PAGE_WORDS - HEADER_WORDS);
  }

  private int endWord(int page) {
    return Math.min(bits.length, (page + 1) * PAGE_WORDS - HEADER_WORDS);
  }

  private static int offsetOf(int word, int page) {
    return (word + HEADER_WORDS - page * PAGE_WORDS) * Long.BYTES;
  }

  /**
   * Writes the bits of a page into the buffer in their on-disk layout, and pads the page with
   * zeroes.
   */
  void encode(int page, ByteBuffer into) {
    into.order(LITTLE_ENDIAN);
    long[] stableWords = stable;
    int word = firstWord(page);
    int at = offsetOf(word, page);
    for (; word < endWord(page); word++, at += Long.BYTES) {
      into.putLong(at, bits[word]);
      setStableWord(stableWords, word, stableWords[word] & bits[word]);
    }
    for (; at < BitmapPage.BYTES; at += Long.BYTES) {
      into.putLong(at, 0);
    }
  }

  /**
   * Encodes a page like {@link #encode}, but changes no state. A bit that is known to be set on
   * disk stays set in the encoded page, even if it was cleared in memory.
   */
  void copy(int page, ByteBuffer into) {
    into.order(LITTLE_ENDIAN);
    int word = firstWord(page);
    for (int at = offsetOf(word, page); word < endWord(page); word++, at += Long.BYTES) {
      into.putLong(at, bits[word] | stable[word]);
    }
  }

  /** Records that an image produced by {@link #encode} is durable on all members. */
  void onPageWritten(int page, ByteBuffer image) {
    image.order(LITTLE_ENDIAN);
    long[] stableWords = stable;
    for (int word = firstWord(page); word < endWord(page); word++) {
      setStableWord(stableWords, word, image.getLong(offsetOf(word, page)) & validBits(word));
    }
  }

  private static void setStableWord(long[] stableWords, int word, long value) {
    if (stableWords[word] != value) {
      WORD.setRelease(stableWords, word, value);
    }
  }

  /**
   * Changes the number of chunks. Added chunks have clear bits, and chunks beyond the new end are
   * dropped.
   */
  void resize(long newChunks) {
    chunks = newChunks;
    bits = Arrays.copyOf(bits, words(newChunks));
    long[] newStable = Arrays.copyOf(stable, bits.length);
    int last = bits.length - 1;
    bits[last] &= validBits(last);
    newStable[last] &= validBits(last);
    stable = newStable;
    setBitCount = BitSet.valueOf(bits).cardinality();
  }
}
