package io.mirrorctl.core.array;

import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockValues;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.io.IOException;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;

/**
 * Finds the values of blocks. What is {@linkplain #expected expected} is cheap, and can only raise
 * a suspicion. What is {@linkplain #proven proven} is read anew from all members, and may be acted
 * upon.
 *
 * <p>Threading: any thread, outside the gate. On a shared array the caller has the permit to copy,
 * and the cache was cleared when it got it.
 */
final class ChecksumLookup {
  /** So many pages are read at once where more of them will be needed. */
  private static final int READ_AHEAD = 16;

  /** Reading pages for scattered reads takes one part in so many of the time. */
  private static final int SHARE = 20;

  private static final long SHORTEST_PAUSE_NANOS = TimeUnit.MILLISECONDS.toNanos(2);

  private final ArrayParts parts;
  private final ChecksumArea area;
  private final ChecksumTable table;
  private final ChecksumStorage storage;
  private final Lock readingPages;

  /** Until then, by the ticker, scattered reads do without pages that are not in the cache. */
  private volatile long pausedUntil;

  /**
   * @param readingPages keeps pages from being written
   */
  ChecksumLookup(
      ArrayParts parts,
      ChecksumArea area,
      ChecksumTable table,
      ChecksumStorage storage,
      Lock readingPages) {
    this.parts = parts;
    this.area = area;
    this.table = table;
    this.storage = storage;
    this.readingPages = readingPages;
    this.pausedUntil = parts.env().ticker().read();
  }

  /** The values that need no I/O; empty if a page is not in the cache. Waits for nothing. */
  Optional<BlockValues> cached(SectorRange range) {
    return table.cached(range).map(values -> counting(range, values));
  }

  /** Whether reading the pages of a client's read costs little now. Waits for nothing. */
  boolean isCheap(SectorRange range) {
    return isFollowed(range) || parts.env().ticker().read() - pausedUntil >= 0;
  }

  private boolean isFollowed(SectorRange range) {
    return table.cachesAll() || table.followsCached(range);
  }

  /** The values of a range, from the cache if it has them. */
  BlockValues expected(SectorRange range) throws IOException {
    return expected(range, false);
  }

  /**
   * The same. It does not wait for pages that are being written, which the cache gets afterwards.
   *
   * @param forClient whether members that are slow are left out
   */
  BlockValues expected(SectorRange range, boolean forClient) throws IOException {
    Optional<BlockValues> cached = cached(range);
    if (cached.isPresent()) {
      return cached.get();
    }
    long began = parts.env().ticker().read();
    pausedUntil = began + SHORTEST_PAUSE_NANOS;
    Map<Integer, Page> pages = read(range, isFollowed(range) ? READ_AHEAD : 1, forClient);
    pages.replaceAll(table::cacheIfAbsent);
    BlockValues values = counting(range, table.valuesOf(range, pages));
    pausedUntil =
        began + Math.max(SHORTEST_PAUSE_NANOS, SHARE * (parts.env().ticker().read() - began));
    return values;
  }

  /**
   * The values that count. The caller holds the range, in a window if the array is shared.
   *
   * @param isFinal whether takeovers have to wait meanwhile: one that moves marks from a slot that
   *     is not read yet to one that is would hide them
   */
  BlockValues proven(SectorRange range, boolean isFinal) throws IOException {
    List<SectorRange> written = new ArrayList<>();
    if (isFinal) {
      parts.cluster().exclusively(() -> written.addAll(writtenByOthers(range)));
    } else if (parts.isShared()) {
      written.addAll(writtenByOthers(range));
    }
    readingPages.lock();
    try {
      Map<Integer, Page> pages = read(range, 1, false);
      pages.forEach(table::cache);
      BlockValues values = counting(range, table.valuesOf(range, pages));
      written.forEach(values::drop);
      return values;
    } finally {
      readingPages.unlock();
    }
  }

  /** Bits first: a sweep between the two reads would hide a write the other way round. */
  private List<SectorRange> writtenByOthers(SectorRange range) throws IOException {
    List<SectorRange> written = new ArrayList<>();
    for (int slot = 0; slot < area.slots(); slot++) {
      if (slot != parts.cluster().slot()) {
        written.addAll(dirtyIn(slot, range));
        written.addAll(markedIn(slot, range));
      }
    }
    return written;
  }

  private List<SectorRange> dirtyIn(int slot, SectorRange range) throws IOException {
    BitmapGeometry geometry = parts.bitmap().geometry();
    SectorRange inside = inside(range);
    List<SectorRange> dirty = new ArrayList<>();
    if (!inside.isEmpty()) {
      storage.dirtyChunks(slot, geometry.firstChunk(inside), geometry.lastChunk(inside)).stream()
          .forEach(chunk -> dirty.add(geometry.chunkRange(chunk)));
    }
    return dirty;
  }

  private List<SectorRange> markedIn(int slot, SectorRange range) throws IOException {
    List<SectorRange> marked = new ArrayList<>();
    var marks = new BitSet();
    for (int page = area.firstPage(range); page < area.endPage(range); page++) {
      if (page == area.firstPage(range) || page % MARKS_PER_BLOCK == 0) {
        marks = storage.readMarks(slot, page / MARKS_PER_BLOCK);
      }
      if (marks.get(page % MARKS_PER_BLOCK)) {
        marked.add(area.rangeOf(page));
      }
    }
    return marked;
  }

  private Map<Integer, Page> read(SectorRange range, int atLeast, boolean quickly)
      throws IOException {
    int first = area.firstPage(range);
    int end = Math.min(area.pages(), Math.max(area.endPage(range), first + atLeast));
    Map<Integer, Page> pages = new TreeMap<>();
    for (int page = first; page < end; ) {
      int count = Math.min(ChecksumStorage.MOST_BLOCKS, end - page);
      for (ChecksumStorage.Found found : storage.readPages(page, count, quickly)) {
        pages.put(page, found.newest());
        if (found.isDamaged() && parts.members().current().isComplete()) {
          table.rewrite(page);
        }
        page++;
      }
    }
    return pages;
  }

  /**
   * Takes values away where data may have changed without a note: in chunks that are needed, and
   * everywhere after a failed flush. Asked last, as the copy of a chunk forgets its values before
   * the chunk is no longer needed.
   */
  BlockValues counting(SectorRange range, BlockValues values) {
    WriteIntentBitmap bitmap = parts.bitmap();
    SectorRange inside = inside(range);
    if (parts.writes().isDoubtful()) {
      values.drop(range);
    } else if (bitmap.isAnyNeeded(inside)) {
      BitmapGeometry geometry = bitmap.geometry();
      long last = (inside.end() - 1) / geometry.chunkSectors();
      for (long chunk = inside.start() / geometry.chunkSectors(); chunk <= last; chunk++) {
        var all = SectorRange.ofLength(chunk * geometry.chunkSectors(), geometry.chunkSectors());
        if (bitmap.isAnyNeeded(inside(all))) {
          values.drop(all);
        }
      }
    }
    return values;
  }

  private SectorRange inside(SectorRange range) {
    return range.intersection(SectorRange.coveringBytes(0, area.arrayBytes()));
  }
}
