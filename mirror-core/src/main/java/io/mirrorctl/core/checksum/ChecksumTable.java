package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.checksum.BlockChecksums.NONE;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import com.google.common.collect.Sets;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import org.jspecify.annotations.Nullable;

/**
 * The in-memory checksum state of an array on this node: the marks of pages that are out of date,
 * what is known about the marked pages ({@link PageNotes}), and a cache of pages. A page is in one
 * of three states:
 *
 * <ul>
 *   <li>Unmarked: the stored page is valid.
 *   <li>Marked and known: the stored page is valid except for blocks that have a <em>note</em> or
 *       are <em>stale</em>. The page is <em>pending</em> while it has changes to store.
 *   <li>Marked and <em>unknown</em>: only the page's notes are valid.
 * </ul>
 *
 * <p><em>Filling</em> computes the checksums of stale blocks and unknown pages from the data.
 *
 * <p>Contract: only {@link #stored} removes a mark. The notes and the cache each have a memory
 * budget, beyond which pages become unknown. That reduces the coverage, but never yields an
 * incorrect checksum.
 *
 * <p>Threading: thread-safe. No method performs I/O.
 */
public final class ChecksumTable {
  /** Stale blocks that are at most this far apart are filled with one read. */
  private static final int MAX_GAP_BLOCKS = 32;

  /** The map of gaps has one entry for this much of the budget, and so uses a sixteenth of it. */
  private static final int BUDGET_BYTES_PER_GAP_ENTRY = 1024;

  private volatile ChecksumArea area;
  private final long budgetBytes;
  private final long cachePages;
  private final BitSet marked = new BitSet();
  private final BitSet pending = new BitSet();
  private final BitSet unknown = new BitSet();

  /** The pages that are unknown or have stale blocks. */
  private final BitSet unfilled = new BitSet();

  /**
   * The pages that were unfilled at the last call of {@link #age} and have not been stored since.
   */
  private final BitSet aging = new BitSet();

  /** The pages that were already aging at that call. */
  private final BitSet overdue = new BitSet();

  /** The number of blocks without a value, for each stored page that is known to have some. */
  private final Map<Integer, Integer> gaps = new HashMap<>();

  /** The pages with gaps for which that map has no room. All their blocks count as uncovered. */
  private final BitSet uncountedGaps = new BitSet();

  /** The blocks of marks that have changed since they were last returned by {@link #takeMarks}. */
  private final BitSet changed = new BitSet();

  private final Map<Integer, PageNotes> notes = new HashMap<>();
  private final LinkedHashMap<Integer, Page> cache = new LinkedHashMap<>(16, 0.75f, true);
  private long noteBytes;

  /**
   * Creates a table in which no page is marked.
   *
   * @param budgetBytes the memory for notes and stale blocks
   * @param cacheBytes the memory for cached pages
   */
  public ChecksumTable(ChecksumArea area, long budgetBytes, long cacheBytes) {
    this.area = area;
    this.budgetBytes = budgetBytes;
    this.cachePages = cacheBytes / BLOCK_BYTES;
  }

  /** Returns the current area, which changes when the array grows. */
  public ChecksumArea area() {
    return area;
  }

  /**
   * Switches to the area of a larger array.
   *
   * @param fillsNewBlocks whether this node, rather than another one, computes the new values
   */
  public synchronized void grow(ChecksumArea larger, boolean fillsNewBlocks) {
    SectorRange added =
        SectorRange.coveringBytes(area.arrayBytes(), larger.arrayBytes() - area.arrayBytes());
    int last = area.pages() - 1;
    area = larger;
    PageNotes own = notes.get(last);
    if (own != null) {
      own.extend(larger.valuesOf(last));
      noted(last, own, own.bytes());
    }
    if (fillsNewBlocks) {
      invalidate(added);
    }
    cache.clear();
  }

  /**
   * Makes the blocks that the range touches stale. Other blocks of their pages keep their values.
   */
  public synchronized void invalidate(SectorRange range) {
    long first = range.startBytes() / BLOCK_BYTES;
    long end =
        Math.min(area.blocks(), Math.ceilDiv(range.end(), BLOCK_BYTES / SectorRange.SECTOR_BYTES));
    for (long block = first; block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      invalidate(page, (int) (block - start), (int) Math.min(end - start, area.valuesPerPage()));
      block = start + area.valuesPerPage();
    }
  }

  private void invalidate(int page, int from, int to) {
    if (unknown.get(page) && !notes.containsKey(page)) {
      return;
    }
    PageNotes own = open(page);
    int before = own.bytes();
    own.invalidate(from, to);
    noted(page, own, before);
    if (noteBytes > budgetBytes || own.staleBlocks() == area.valuesOf(page)) {
      forget(page, page + 1);
    }
  }

  /** Returns whether this node may have written the block since it stored the block's page. */
  public synchronized boolean isWritten(long block) {
    int page = area.pageOf(block);
    int index = (int) (block % area.valuesPerPage());
    PageNotes own = notes.get(page);
    return unknown.get(page) || (own != null && (own.isStale(index) || own.has(index)));
  }

  /** Records the values of written blocks. A block that was only partly written becomes stale. */
  public synchronized void note(BlockChecksums written) {
    long end = Math.min(written.end(), area.blocks());
    for (long block = written.first(); block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      if (isCrowded() && marked.get(page) && !notes.containsKey(page)) {
        // The remaining budget is reserved for notes that can be stored.
        block = start + area.valuesPerPage();
        continue;
      }
      PageNotes own = open(page);
      int before = own.bytes();
      for (; block < Math.min(end, start + area.valuesPerPage()); block++) {
        int index = (int) (block - start);
        if (written.get(block) == NONE) {
          own.invalidate(index, index + 1);
        } else {
          own.put(index, written.get(block));
        }
      }
      noted(page, own, before);
      if (noteBytes > budgetBytes) {
        forget(page, page + 1);
      }
    }
  }

  /**
   * Records checksums that were computed from the data, for the blocks that had no value. The
   * budget is ignored, because the caller stores the pages soon.
   *
   * @param read the computed checksums, with {@link BlockChecksums#NONE} where the data yields no
   *     value
   * @param before the values that the table had for the same state of the data
   * @return the pages that received notes
   */
  public synchronized Set<Integer> learn(BlockChecksums read, BlockChecksums before) {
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
    return own == null
        ? unknown.get(page)
        : own.isStale(index) || (unknown.get(page) && !own.has(index));
  }

  /**
   * Makes a valid page pending, because a member's copy of it is damaged.
   *
   * @param whenFilling whether pages are stored only by filling, so that this page must count as
   *     unfilled
   */
  public synchronized void rewrite(int page, boolean whenFilling) {
    if (!marked.get(page)) {
      PageNotes own = open(page);
      noted(page, own, own.bytes());
      unfilled.set(page, whenFilling);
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
    pending.set(page, own.isPending());
    unknown.set(page, !own.isComplete());
    unfilled.set(page, !own.isComplete() || own.nextStale(0) >= 0);
  }

  private void mark(int page) {
    if (!marked.get(page)) {
      marked.set(page);
      changed.set(page / MARKS_PER_BLOCK);
    }
  }

  /** Makes the pages of the given range unknown. */
  public synchronized void forget(SectorRange range) {
    forget(area.firstPage(range), area.endPage(range));
  }

  /** Makes the given pages unknown. */
  public synchronized void forget(BitSet pages) {
    pages.stream().takeWhile(page -> page < area.pages()).forEach(page -> forget(page, page + 1));
  }

  private void forget(int first, int end) {
    for (int page = first; page < end; page++) {
      dropNotes(page);
      mark(page);
      unknown.set(page);
      unfilled.set(page);
    }
  }

  /** Discards all notes, so that their values are computed again. */
  public synchronized void forgetNotes() {
    for (int page : List.copyOf(notes.keySet())) {
      PageNotes own = notes.get(page);
      if (!own.amendsStoredPage()) {
        forget(page, page + 1);
      } else if (pending.get(page)) {
        int before = own.bytes();
        own.invalidateNotes();
        noted(page, own, before);
        unfilled.set(page);
      }
    }
  }

  private void dropNotes(int page) {
    PageNotes own = notes.isEmpty() ? null : notes.remove(page);
    if (own != null) {
      noteBytes -= own.bytes();
      pending.clear(page);
    }
  }

  /** Returns the checksums of a range, or empty if that requires a page that is not cached. */
  public synchronized Optional<BlockChecksums> cached(SectorRange range) {
    return isCached(range) ? Optional.of(valuesOf(range, Map.of())) : Optional.empty();
  }

  /** Returns whether {@link #cached} would return the checksums of the range. */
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
    return own == null ? !marked.get(page) : own.amendsStoredPage();
  }

  /**
   * Returns whether the page before the range is cached, as it is for a client that reads
   * sequentially.
   */
  public synchronized boolean followsCached(SectorRange range) {
    return cache.containsKey(area.firstPage(range) - 1);
  }

  /** Returns whether the cache has room for all pages. */
  public boolean cachesAll() {
    return area.pages() <= cachePages;
  }

  /**
   * Returns the checksums of a range, as far as the notes, the given pages and the cache provide
   * them.
   *
   * @param read pages as they are currently stored on the members
   */
  public synchronized BlockChecksums valuesOf(SectorRange range, Map<Integer, Page> read) {
    BlockChecksums values = BlockChecksums.none(range);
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

  /** Caches a page as it is currently stored on the members. */
  public synchronized void cache(int index, Page page) {
    cache.put(index, page);
    if (cache.size() > cachePages) {
      cache.pollFirstEntry();
    }
  }

  /**
   * Caches a page that was recently read from the members, unless the cache has received that page
   * in the meantime. Returns the cached page.
   */
  public synchronized Page cacheIfAbsent(int index, Page page) {
    Page newest = cache.getOrDefault(index, page);
    cache(index, newest);
    return newest;
  }

  /** Clears the cache, because the pages on the members may have changed. */
  public synchronized void clearCache() {
    cache.clear();
  }

  /** A pending page that has been assembled for writing. */
  public static final class Draft {
    private final int index;
    private final Page page;
    private final PageNotes from;
    private final long changes;
    private final long number;

    private Draft(int index, Page page, PageNotes from) {
      this.index = index;
      this.page = page;
      this.from = from;
      this.changes = from.changes();
      this.number = from.nextDraft();
    }

    /** Returns the page to write to the members. */
    public Page page() {
      return page;
    }
  }

  /**
   * Assembles a page for writing. Returns empty if the page is not pending.
   *
   * @param newest the newest of the page's current copies on the members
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

  /**
   * Records that a draft is durable on all members. The mark is removed if nothing is left to
   * store.
   */
  public synchronized void stored(Draft draft) {
    PageNotes own = notes.get(draft.index);
    if (own != draft.from) {
      return;
    }
    aging.clear(draft.index);
    overdue.clear(draft.index);
    if (own.nextStale(0) < 0 && draft.from.changes() == draft.changes) {
      dropNotes(draft.index);
      marked.clear(draft.index);
      unfilled.clear(draft.index);
      changed.set(draft.index / MARKS_PER_BLOCK);
    } else {
      int before = own.bytes();
      own.rebase(draft.number, draft.page);
      noted(draft.index, own, before);
    }
    countGaps(draft.index, draft.page);
  }

  /** Records how many blocks lack a value in a stored page. */
  public synchronized void countGaps(int page, Page stored) {
    int count = gapsIn(page, stored).cardinality();
    forgetGaps(page);
    if (count > 0 && gaps.size() < budgetBytes / BUDGET_BYTES_PER_GAP_ENTRY) {
      gaps.put(page, count);
    } else if (count > 0) {
      uncountedGaps.set(page);
    }
  }

  private void forgetGaps(int page) {
    gaps.remove(page);
    uncountedGaps.clear(page);
  }

  /** Makes the blocks stale that lack a value in a stored page, so that filling computes them. */
  public synchronized void invalidateGaps(int page, Page stored) {
    gapsIn(page, stored).stream().forEach(index -> invalidate(page, index, index + 1));
    forgetGaps(page);
  }

  private BitSet gapsIn(int page, Page stored) {
    var found = new BitSet();
    PageNotes own = notes.get(page);
    int blocks = unknown.get(page) ? 0 : area.valuesOf(page);
    for (int index = 0; index < blocks; index++) {
      if (stored.value(index) == NONE && (own == null || !(own.has(index) || own.isStale(index)))) {
        found.set(index);
      }
    }
    return found;
  }

  /** Returns the first pending page at or after the given page, or -1 if there is none. */
  public synchronized int nextPending(int from) {
    return pending.nextSetBit(from);
  }

  /** Returns the first page at or after this one that has to be filled, or -1. */
  public synchronized int nextUnfilled(int from) {
    return unfilled.nextSetBit(from);
  }

  /** Returns the first sectors of a page, at or after the given one, that filling has to read. */
  public synchronized Optional<SectorRange> unfilledIn(int page, long fromSector) {
    SectorRange all = area.rangeOf(page);
    long start = Math.max(fromSector, all.start());
    if (!unfilled.get(page) || start >= all.end()) {
      return Optional.empty();
    }
    PageNotes own = notes.get(page);
    if (own == null || unknown.get(page) || own.nextStale(0) < 0) {
      return Optional.of(new SectorRange(start, all.end()));
    }
    int first =
        own.nextStale(
            (int) Math.ceilDiv((start - all.start()) * SectorRange.SECTOR_BYTES, BLOCK_BYTES));
    if (first < 0) {
      return Optional.empty();
    }
    int last = first;
    for (int next = first;
        next >= 0 && next - last <= MAX_GAP_BLOCKS;
        next = own.nextStale(next + 1)) {
      last = next;
    }
    return Optional.of(
        SectorRange.coveringBytes(
            all.startBytes() + (long) first * BLOCK_BYTES, (last - first + 1L) * BLOCK_BYTES));
  }

  public synchronized boolean isUnknown(int page) {
    return unknown.get(page);
  }

  /** Returns all unknown pages. */
  public synchronized BitSet unknown() {
    return (BitSet) unknown.clone();
  }

  /**
   * Ends a period. A page that stays unfilled for a whole period becomes {@linkplain #isOverdue
   * overdue}.
   */
  public synchronized void age() {
    overdue.or(aging);
    aging.or(unfilled);
  }

  /** Returns whether the page should be filled even though clients keep writing near it. */
  public synchronized boolean isOverdue(int page) {
    return overdue.get(page);
  }

  /** Returns the number of blocks without a value, counting all blocks of the given pages. */
  public synchronized long uncoveredBlocks(BitSet uncoveredPages) {
    BitSet whole = unknown();
    whole.or(uncountedGaps);
    whole.or(uncoveredPages.get(0, area.pages()));
    int last = area.pages() - 1;
    long blocks =
        (long) whole.get(0, last).cardinality() * area.valuesPerPage()
            + (whole.get(last) ? area.valuesOf(last) : 0);
    for (int page : Sets.union(notes.keySet(), gaps.keySet())) {
      if (!whole.get(page)) {
        PageNotes own = notes.get(page);
        blocks +=
            Math.min(
                area.valuesOf(page),
                gaps.getOrDefault(page, 0) + (own == null ? 0 : own.staleBlocks()));
      }
    }
    return blocks;
  }

  /** Returns whether the notes use more than half of their budget. */
  public synchronized boolean isCrowded() {
    return noteBytes > budgetBytes / 2;
  }

  public synchronized boolean hasMarks() {
    return !marked.isEmpty();
  }

  /**
   * Returns the blocks of marks that have changed since the last call, keyed by index.
   *
   * @param all whether to include the unchanged blocks too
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
