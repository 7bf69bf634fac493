package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.checksum.BlockValues.NONE;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import org.jspecify.annotations.Nullable;

/**
 * This node's marks, its <em>notes</em>, which are values that their pages do not have yet, and a
 * cache of pages. A page is in one of three states:
 *
 * <ul>
 *   <li>not marked: the page on the members counts
 *   <li>marked and <em>pending</em>: it can be put together from notes, and from the page on the
 *       members if that counted before them
 *   <li>marked and <em>unknown</em>: only its notes count, and the rest has to be read from the
 *       data
 * </ul>
 *
 * <p>Contract: a page with a note is marked, and a mark goes only by {@link #stored}. Notes and
 * cache each keep to a budget. Beyond it pages become unknown: that costs coverage, never truth.
 *
 * <p>Threading: any thread; no method waits for anything but another one.
 */
public final class ChecksumTable {
  private final ChecksumArea area;
  private final long budgetBytes;
  private final BitSet marked = new BitSet();
  private final BitSet pending = new BitSet();

  /** Blocks of marks that have changed since they were last handed out. */
  private final BitSet changed = new BitSet();

  private final Map<Integer, PageNotes> notes = new HashMap<>();
  private final LinkedHashMap<Integer, Page> cache = new LinkedHashMap<>(16, 0.75f, true);
  private long noteBytes;

  /**
   * A table in which no page is marked.
   *
   * @param budgetBytes for notes, and as much for the cache
   */
  public ChecksumTable(ChecksumArea area, long budgetBytes) {
    this.area = area;
    this.budgetBytes = budgetBytes;
  }

  /** These blocks were written. */
  public synchronized void note(BlockValues written) {
    long end = Math.min(written.end(), area.blocks());
    for (long block = written.first(); block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      if (isCrowded() && marked.get(page) && !notes.containsKey(page)) {
        block = start + area.valuesPerPage(); // the room is for notes that can be stored
        continue;
      }
      PageNotes own = open(page);
      int before = own.bytes();
      for (; block < Math.min(end, start + area.valuesPerPage()); block++) {
        own.put((int) (block - start), written.get(block));
      }
      noted(page, own, before);
      if (noteBytes > budgetBytes) {
        forget(page, page + 1);
      }
    }
  }

  /**
   * Takes what was read from the data for the blocks that had no value. The caller has the pages
   * stored soon, so the budget does not count.
   *
   * @param read {@link BlockValues#NONE} where the data give no value
   * @param before what the table said when the data were as they are
   * @return the pages that got notes
   */
  public synchronized Set<Integer> learn(BlockValues read, BlockValues before) {
    var pages = new HashSet<Integer>();
    for (long block = read.first(); block < Math.min(read.end(), area.blocks()); block++) {
      int page = area.pageOf(block);
      int index = (int) (block % area.valuesPerPage());
      if (before.get(block) == NONE && (read.get(block) != NONE || lacksNote(page, index))) {
        PageNotes own = open(page);
        int bytes = own.bytes();
        own.put(index, read.get(block));
        noted(page, own, bytes);
        pages.add(page);
      }
    }
    return pages;
  }

  private boolean lacksNote(int page, int index) {
    PageNotes own = notes.get(page);
    return isUnknown(page) && (own == null || !own.has(index));
  }

  /** Has a page that counts written again, as a member's copy of it is damaged. */
  public synchronized void rewrite(int page) {
    if (!marked.get(page)) {
      PageNotes own = open(page);
      noted(page, own, own.bytes());
    }
  }

  private PageNotes open(int page) {
    PageNotes own = notes.get(page);
    if (own == null) {
      own = new PageNotes(area.valuesOf(page), !marked.get(page));
      notes.put(page, own);
      noteBytes += own.bytes();
      mark(page);
    }
    return own;
  }

  private void noted(int page, PageNotes own, int bytesBefore) {
    noteBytes += own.bytes() - bytesBefore;
    if (own.isComplete()) {
      pending.set(page);
    }
  }

  private void mark(int page) {
    if (!marked.get(page)) {
      marked.set(page);
      changed.set(page / MARKS_PER_BLOCK);
    }
  }

  /** Nothing is known any more about the pages of this range. */
  public synchronized void forget(SectorRange range) {
    forget(area.firstPage(range), area.endPage(range));
  }

  /** The same for these pages. */
  public synchronized void forget(BitSet pages) {
    pages.stream().takeWhile(page -> page < area.pages()).forEach(page -> forget(page, page + 1));
  }

  private void forget(int first, int end) {
    for (int page = first; page < end; page++) {
      dropNotes(page);
      mark(page);
    }
  }

  /** The same for all pages with notes. */
  public synchronized void forgetNotes() {
    notes.clear();
    pending.clear();
    noteBytes = 0;
  }

  private void dropNotes(int page) {
    PageNotes own = notes.isEmpty() ? null : notes.remove(page);
    if (own != null) {
      noteBytes -= own.bytes();
      pending.clear(page);
    }
  }

  /** The values of a range; empty if that needs a page that is not in the cache. */
  public synchronized Optional<BlockValues> cached(SectorRange range) {
    return isCached(range) ? Optional.of(valuesOf(range, Map.of())) : Optional.empty();
  }

  /** Whether {@link #cached} has them. */
  public synchronized boolean isCached(SectorRange range) {
    for (int page = area.firstPage(range); page < area.endPage(range); page++) {
      if (!cache.containsKey(page) && dependsOnMembers(page)) {
        return false;
      }
    }
    return true;
  }

  private boolean dependsOnMembers(int page) {
    PageNotes own = notes.get(page);
    return own == null ? !marked.get(page) : own.amends();
  }

  /** Whether the page before this range is in the cache, as for a client that reads in sequence. */
  public synchronized boolean followsCached(SectorRange range) {
    return cache.containsKey(area.firstPage(range) - 1);
  }

  /** Whether the cache has room for all pages. */
  public boolean cachesAll() {
    return area.pages() <= budgetBytes / BLOCK_BYTES;
  }

  /**
   * The values of a range, as far as notes, these pages and the cache have them.
   *
   * @param read as the members have them now
   */
  public synchronized BlockValues valuesOf(SectorRange range, Map<Integer, Page> read) {
    BlockValues values = BlockValues.none(range);
    long end = Math.min(values.end(), area.blocks());
    for (long block = values.first(); block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      Page base = read.containsKey(page) ? read.get(page) : cache.getOrDefault(page, Page.EMPTY);
      Page counting = dependsOnMembers(page) ? base : Page.EMPTY;
      PageNotes own = notes.get(page);
      for (; block < Math.min(end, start + area.valuesPerPage()); block++) {
        values.set(block, valueOf((int) (block - start), own, counting));
      }
    }
    return values;
  }

  private static int valueOf(int index, @Nullable PageNotes own, Page base) {
    return own == null ? base.value(index) : own.get(index, base.value(index));
  }

  /** The members have this page now. */
  public synchronized void cache(int index, Page page) {
    cache.put(index, page);
    if (cache.size() > budgetBytes / BLOCK_BYTES) {
      cache.pollFirstEntry();
    }
  }

  /** The members had this page a moment ago; returns it, or what the cache has got meanwhile. */
  public synchronized Page cacheIfAbsent(int index, Page page) {
    Page newest = cache.getOrDefault(index, page);
    cache(index, newest);
    return newest;
  }

  /** The pages on the members may have changed. */
  public synchronized void clearCache() {
    cache.clear();
  }

  /** A pending page, put together. */
  public static final class Draft {
    private final int index;
    private final Page page;
    private final PageNotes from;
    private final long changes;

    private Draft(int index, Page page, PageNotes from) {
      this.index = index;
      this.page = page;
      this.from = from;
      this.changes = from.changes();
    }

    /** What the members are to get. */
    public Page page() {
      return page;
    }
  }

  /**
   * Puts a page together; empty if it is not pending.
   *
   * @param newest of the copies that the members have now
   */
  public synchronized Optional<Draft> draft(int index, Page newest) {
    if (!pending.get(index)) {
      return Optional.empty();
    }
    PageNotes own = notes.get(index);
    var values = ImmutableIntArray.builder(area.valuesOf(index));
    for (int block = 0; block < area.valuesOf(index); block++) {
      values.add(valueOf(block, own, newest));
    }
    return Optional.of(new Draft(index, new Page(newest.number() + 1, values.build()), own));
  }

  /** The page is durable on all members. Its mark goes, unless something has changed since. */
  public synchronized void stored(Draft draft) {
    if (notes.get(draft.index) == draft.from && draft.from.changes() == draft.changes) {
      dropNotes(draft.index);
      marked.clear(draft.index);
      changed.set(draft.index / MARKS_PER_BLOCK);
    }
  }

  /** The first pending page from this one on; -1 if there is none. */
  public synchronized int nextPending(int from) {
    return pending.nextSetBit(from);
  }

  /** The first unknown page from this one on; -1 if there is none. */
  public synchronized int nextUnknown(int from) {
    int page = marked.nextSetBit(from);
    while (page >= 0 && pending.get(page)) {
      page = marked.nextSetBit(pending.nextClearBit(page));
    }
    return page;
  }

  private boolean isUnknown(int page) {
    return marked.get(page) && !pending.get(page);
  }

  /** All unknown pages. */
  public synchronized BitSet unknown() {
    var unknown = (BitSet) marked.clone();
    unknown.andNot(pending);
    return unknown;
  }

  /** Whether notes take more than half of their budget. */
  public synchronized boolean isCrowded() {
    return noteBytes > budgetBytes / 2;
  }

  public synchronized boolean hasMarks() {
    return !marked.isEmpty();
  }

  /**
   * Hands out the blocks of marks that have changed since the last call, by their index.
   *
   * @param all whether the others, too
   */
  public synchronized SortedMap<Integer, BitSet> takeMarks(boolean all) {
    if (all) {
      changed.set(0, area.markBlocks());
    }
    var blocks = new TreeMap<Integer, BitSet>();
    changed.stream()
        .forEach(index ->
            blocks.put(index, marked.get(index * MARKS_PER_BLOCK, (index + 1) * MARKS_PER_BLOCK)));
    changed.clear();
    return blocks;
  }
}
