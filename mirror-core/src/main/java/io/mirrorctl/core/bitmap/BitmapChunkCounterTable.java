package io.mirrorctl.core.bitmap;

import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicReferenceArray;

/**
 * A counter for each chunk of the array. The counters are stored in pages, and a page exists only
 * while one of its counters is nonzero.
 *
 * <p>Threading: any thread may read counters and make the updates that {@link ChunkCounterPage}
 * allows. Pages are added and removed under the bitmap's lock.
 */
final class BitmapChunkCounterTable {
  private volatile AtomicReferenceArray<ChunkCounterPage> pages;

  BitmapChunkCounterTable(long chunks) {
    pages = new AtomicReferenceArray<>(pagesFor(chunks));
  }

  private static int pagesFor(long chunks) {
    return Math.toIntExact(Math.ceilDiv(chunks, ChunkCounterPage.CHUNKS));
  }

  static int indexOf(long chunk) {
    return (int) (chunk % ChunkCounterPage.CHUNKS);
  }

  int pageCount() {
    return pages.length();
  }

  /**
   * Returns the page with the given number. Returns null if the page does not exist, or if the
   * array has shrunk and no longer includes the page.
   */
  ChunkCounterPage page(int number) {
    AtomicReferenceArray<ChunkCounterPage> now = pages;
    return number < now.length() ? now.get(number) : null;
  }

  /** Returns the page of a chunk, or null if all counters of that page are zero. */
  ChunkCounterPage pageOf(long chunk) {
    return page((int) (chunk / ChunkCounterPage.CHUNKS));
  }

  /**
   * Returns the page of a chunk, creating it if necessary. The caller must hold the bitmap's lock.
   */
  ChunkCounterPage ensurePageOf(long chunk) {
    int number = (int) (chunk / ChunkCounterPage.CHUNKS);
    ChunkCounterPage page = pages.get(number);
    if (page == null) {
      page = new ChunkCounterPage();
      pages.set(number, page);
    }
    return page;
  }

  /** Removes a page whose counters are all zero. The caller must hold the bitmap's lock. */
  void removePage(int number) {
    pages.set(number, null);
  }

  int word(long chunk) {
    ChunkCounterPage page = pageOf(chunk);
    return page == null ? 0 : page.word(indexOf(chunk));
  }

  /** Returns whether the chunk's counter is zero, which means that its bit is clear. */
  boolean isZero(long chunk) {
    return word(chunk) == 0;
  }

  /** Adds one writer to the chunk's counter, unless the counter is zero or at its maximum. */
  boolean tryAddWriter(long chunk) {
    ChunkCounterPage page = pageOf(chunk);
    return page != null && page.tryAddWriter(indexOf(chunk));
  }

  /** Returns the next chunk that needs to be copied, starting the search at the given chunk. */
  OptionalLong nextNeeded(long from, long chunks) {
    for (long chunk = from; chunk < chunks; ) {
      ChunkCounterPage page = pageOf(chunk);
      if (page == null) {
        chunk += ChunkCounterPage.CHUNKS - indexOf(chunk);
      } else if ((page.word(indexOf(chunk)) & ChunkCounterPage.NEEDED) != 0) {
        return OptionalLong.of(chunk);
      } else {
        chunk++;
      }
    }
    return OptionalLong.empty();
  }

  /** Returns the number of chunks that need to be copied or are being copied. */
  long countNeeded() {
    long needed = 0;
    for (int number = 0; number < pages.length(); number++) {
      ChunkCounterPage page = pages.get(number);
      for (int i = 0; page != null && i < ChunkCounterPage.CHUNKS; i++) {
        needed += ChunkCounterPage.isNeeded(page.word(i)) ? 1 : 0;
      }
    }
    return needed;
  }

  /** Returns whether a write is in flight in the given chunk or any later chunk. */
  boolean hasWritersFrom(long chunk) {
    for (int number = (int) (chunk / ChunkCounterPage.CHUNKS); number < pageCount(); number++) {
      ChunkCounterPage page = page(number);
      int first = number == chunk / ChunkCounterPage.CHUNKS ? indexOf(chunk) : 0;
      for (int i = first; page != null && i < ChunkCounterPage.CHUNKS; i++) {
        if (ChunkCounterPage.hasWriters(page.word(i))) {
          return true;
        }
      }
    }
    return false;
  }

  /**
   * Changes the number of chunks. Shrinking the table drops the counters beyond the new end. The
   * caller must hold the bitmap's lock.
   */
  void resize(long chunks) {
    var old = pages;
    var resized = new AtomicReferenceArray<ChunkCounterPage>(pagesFor(chunks));
    for (int i = 0; i < Math.min(old.length(), resized.length()); i++) {
      resized.set(i, old.get(i));
    }
    int rest = indexOf(chunks);
    ChunkCounterPage last = rest == 0 ? null : resized.get(resized.length() - 1);
    for (int i = rest; last != null && i < ChunkCounterPage.CHUNKS; i++) {
      last.reset(i);
    }
    pages = resized;
  }
}
