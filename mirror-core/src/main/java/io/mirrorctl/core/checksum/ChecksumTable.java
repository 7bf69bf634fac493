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
 * The in-memory checksum state of an array on this node. The members store checksums in pages. A
 * page is <em>marked</em> if its stored version is out of date. The table tracks which pages are
 * out of date and how each has changed ({@link PendingChecksumUpdates}), and it also caches pages.
 *
 * <p>An <em>unstored</em> checksum is a new checksum that exists only in memory so far. A block is <em>stale</em>
 * if it was written but its new checksum is not known. A page is <em>pending</em> as long as it has
 * changes to store.
 *
 * <p>A page is in one of three states.
 *
 * <ul>
 *   <li>Unmarked: the stored page is valid.
 *   <li>Marked and known: the stored page is valid, except for the blocks that have changed (stale
 *       blocks and blocks with an unstored checksum).
 *   <li>Marked and <em>unknown</em>: the whole stored page is invalid, and only the checksums in
 *       memory are valid.
 * </ul>
 *
 * <p>The missing checksums of stale blocks and unknown pages are computed later by reading the data.
 *
 * <p>Contract: only the {@link #stored} method removes a page's out-of-date mark. The page cache
 * and the unsaved checksums have separate memory budgets. When the unsaved checksums exceed their
 * budget, the table stops tracking the changes to some pages, which become <em>unknown</em>. More
 * blocks then lack a checksum, but no block ever gets an incorrect one.
 *
 * <p>Threading: thread-safe. No method performs I/O.
 */
public final class ChecksumTable {
  /**
   * The maximum number of unneeded blocks that a read may include in order to join two ranges. The
   * limit applies when data is read to compute missing checksums.
   */
  private static final int MAX_GAP_BLOCKS = 32;

  /**
   * The number of bytes of memory budget required for each entry in {@link #gaps}. At this ratio, the map uses at most a sixteenth of the budget.
   */
  private static final int BUDGET_BYTES_PER_GAP_ENTRY = 1024;

  private volatile ChecksumArea area;
  private final long budgetBytes;
  private final long cachePages;
  private final BitSet marked = new BitSet();
  private final BitSet pending = new BitSet();
  private final BitSet unknown = new BitSet();

  /**
   * The pages whose checksums still have to be computed, in whole or in part. A page is in this set
   * if its stored copy is invalid, or if some of its blocks were written without a known checksum.
   */
  private final BitSet unfilled = new BitSet();

  /**
   * The pages whose checksums were incomplete at the last call to {@link #age}. A page leaves this
   * set when it is stored.
   */
  private final BitSet aging = new BitSet();

  /**
   * The pages whose checksums are still not computed after a whole timer period. These pages were
   * already in {@link #aging} when {@link #age} was last called.
   */
  private final BitSet overdue = new BitSet();

  /**
   * The number of blocks without a checksum (gaps) in each stored page. The map contains only pages
   * that are known to have gaps.
   */
  private final Map<Integer, Integer> gaps = new HashMap<>();

  /**
   * The pages whose missing checksums are not counted individually, because {@link #gaps} is full.
   * All blocks of these pages count as having no checksum.
   */
  private final BitSet uncountedGaps = new BitSet();

  /**
   * The dirty blocks of the on-disk bitmap that marks checksum pages as out of date. A block
   * is in this set if it has changed since {@link #takeMarks} last returned it.
   */
  private final BitSet changed = new BitSet();

  private final Map<Integer, PendingChecksumUpdates> notes = new HashMap<>();
  private final LinkedHashMap<Integer, Page> cache = new LinkedHashMap<>(16, 0.75f, true);
  private long noteBytes;

  /**
   * Creates a table in which no page is marked as out of date.
   *
   * @param budgetBytes the memory for checksum changes that are not stored yet
   * @param cacheBytes the memory for cached pages
   */
  public ChecksumTable(ChecksumArea area, long budgetBytes, long cacheBytes) {
    this.area = area;
    this.budgetBytes = budgetBytes;
    this.cachePages = cacheBytes / BLOCK_BYTES;
  }

  /** Returns the current checksum area, which changes when the array grows. */
  public ChecksumArea area() {
    return area;
  }

  /**
   * Switches to the checksum area of a larger array.
   *
   * @param fillsNewBlocks whether this node, rather than another node, computes the checksums of
   *     the added blocks
   */
  public synchronized void grow(ChecksumArea larger, boolean fillsNewBlocks) {
    SectorRange added =
        SectorRange.coveringBytes(area.arrayBytes(), larger.arrayBytes() - area.arrayBytes());
    int last = area.pages() - 1;
    area = larger;
    PendingChecksumUpdates own = notes.get(last);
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
   * Invalidates the checksums of all blocks that the range touches. Other blocks of the same pages
   * keep their checksums.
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
    PendingChecksumUpdates own = open(page);
    int before = own.bytes();
    own.invalidate(from, to);
    noted(page, own, before);
    if (noteBytes > budgetBytes || own.staleBlocks() == area.valuesOf(page)) {
      forget(page, page + 1);
    }
  }

  /**
   * Returns whether this node may have written the block since it last stored the block's checksum
   * page.
   */
  public synchronized boolean isWritten(long block) {
    int page = area.pageOf(block);
    int index = (int) (block % area.valuesPerPage());
    PendingChecksumUpdates own = notes.get(page);
    return unknown.get(page) || (own != null && (own.isStale(index) || own.has(index)));
  }

  /**
   * Records the checksums of written blocks. A block that was only partly written becomes stale, so
   * its checksum must be computed later.
   */
  public synchronized void note(BlockChecksums written) {
    long end = Math.min(written.end(), area.blocks());
    for (long block = written.first(); block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      if (isCrowded() && marked.get(page) && !notes.containsKey(page)) {
        // The remaining memory budget is reserved for pages that are complete enough to be stored.
        block = start + area.valuesPerPage();
        continue;
      }
      PendingChecksumUpdates own = open(page);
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
   * Records newly computed checksums for the blocks that had none. This method may exceed the
   * table's memory limit, because the caller soon writes the changed pages to disk.
   *
   * @param read the computed checksums, with {@link BlockChecksums#NONE} where no checksum could be
   *     computed
   * @param before the checksums that the table had when the data was read
   * @return the pages that received new checksums
   */
  public synchronized Set<Integer> learn(BlockChecksums read, BlockChecksums before) {
    var pages = new HashSet<Integer>();
    for (long block = read.first(); block < Math.min(read.end(), area.blocks()); block++) {
      int page = area.pageOf(block);
      int index = (int) (block % area.valuesPerPage());
      if (before.get(block) == NONE && (read.get(block) != NONE || lacksNote(page, index))) {
        PendingChecksumUpdates own = open(page);
        int bytes = own.bytes();
        own.put(index, read.get(block));
        noted(page, own, bytes);
        pages.add(page);
      }
    }
    return pages;
  }

  private boolean lacksNote(int page, int index) {
    PendingChecksumUpdates own = notes.get(page);
    return own == null
        ? unknown.get(page)
        : own.isStale(index) || (unknown.get(page) && !own.has(index));
  }

  /**
   * Schedules a valid page to be stored again, because a member's copy of the page is damaged.
   *
   * @param whenFilling true if pages are stored only after their missing checksums have been
   *     computed; if true, this page is also queued for checksum computation
   */
  public synchronized void rewrite(int page, boolean whenFilling) {
    if (!marked.get(page)) {
      PendingChecksumUpdates own = open(page);
      noted(page, own, own.bytes());
      unfilled.set(page, whenFilling);
    }
  }

  private PendingChecksumUpdates open(int page) {
    PendingChecksumUpdates own = notes.get(page);
    if (own == null) {
      own = new PendingChecksumUpdates(area.valuesOf(page), !marked.get(page));
      notes.put(page, own);
      noteBytes += own.bytes();
      mark(page);
    }
    return own;
  }

  private void noted(int page, PendingChecksumUpdates own, int bytesBefore) {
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

  /**
   * Marks the stored checksum pages of the given range as invalid (unknown), so that their
   * checksums are computed again.
   */
  public synchronized void forget(SectorRange range) {
    forget(area.firstPage(range), area.endPage(range));
  }

  /**
   * Marks the given stored pages as invalid (unknown), so that their checksums are computed again.
   */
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

  /**
   * Discards all checksums that are not stored yet, so that they are computed again from the data.
   */
  public synchronized void forgetNotes() {
    for (int page : List.copyOf(notes.keySet())) {
      PendingChecksumUpdates own = notes.get(page);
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
    PendingChecksumUpdates own = notes.isEmpty() ? null : notes.remove(page);
    if (own != null) {
      noteBytes -= own.bytes();
      pending.clear(page);
    }
  }

  /** Returns the checksums of a range, or empty if a required page is not cached. */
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
    PendingChecksumUpdates own = notes.get(page);
    return own == null ? !marked.get(page) : own.amendsStoredPage();
  }

  /**
   * Returns whether the page before the range is cached, which suggests that a client is reading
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
   * Returns the available checksums of a range. The checksums come from the unstored changes, the
   * given pages and the cache.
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
      PendingChecksumUpdates own = notes.get(page);
      for (; block < Math.min(end, start + area.valuesPerPage()); block++) {
        values.set(block, valueOf((int) (block - start), own, counting));
      }
    }
    return values;
  }

  private static int valueOf(int index, @Nullable PendingChecksumUpdates own, Page base) {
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
   * Caches a page that was just read from the members, unless the cache already contains that page.
   * Returns the cached page.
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

  /** A changed checksum page that has been assembled for writing to the members. */
  public static final class Draft {
    private final int index;
    private final Page page;
    private final PendingChecksumUpdates from;
    private final long changes;
    private final long number;

    private Draft(int index, Page page, PendingChecksumUpdates from) {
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
   * Assembles a page for writing. Returns empty if the page has no changes that can be stored.
   *
   * @param newest the newest of the page's current copies on the members
   */
  public synchronized Optional<Draft> draft(int index, Page newest) {
    if (!pending.get(index)) {
      return Optional.empty();
    }
    PendingChecksumUpdates own = notes.get(index);
    var values = ImmutableIntArray.builder(area.valuesOf(index));
    for (int block = 0; block < area.valuesOf(index); block++) {
      values.add(valueOf(block, own, newest));
    }
    return Optional.of(new Draft(index, new Page(newest.number() + 1, values.build()), own));
  }

  /**
   * Records that a checksum page has been written durably to all members. If the page has no
   * further changes to store, it is no longer marked as out of date.
   */
  public synchronized void stored(Draft draft) {
    PendingChecksumUpdates own = notes.get(draft.index);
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

  /** Records how many blocks of a stored page have no checksum. */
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

  /**
   * Marks the blocks that lack a checksum in the stored page as stale, so that their checksums will
   * be computed.
   */
  public synchronized void invalidateGaps(int page, Page stored) {
    gapsIn(page, stored).stream().forEach(index -> invalidate(page, index, index + 1));
    forgetGaps(page);
  }

  private BitSet gapsIn(int page, Page stored) {
    var found = new BitSet();
    PendingChecksumUpdates own = notes.get(page);
    int blocks = unknown.get(page) ? 0 : area.valuesOf(page);
    for (int index = 0; index < blocks; index++) {
      if (stored.value(index) == NONE && (own == null || !(own.has(index) || own.isStale(index)))) {
        found.set(index);
      }
    }
    return found;
  }

  /**
   * Returns the first page at or after the given page that has changes to store, or -1 if there is
   * none.
   */
  public synchronized int nextPending(int from) {
    return pending.nextSetBit(from);
  }

  /**
   * Returns the first page at or after the given page that has checksums left to compute, or -1 if
   * there is none.
   */
  public synchronized int nextUnfilled(int from) {
    return unfilled.nextSetBit(from);
  }

  /**
   * Returns the next data range that must be read to compute a page's missing checksums. The range
   * starts at or after the given sector.
   */
  public synchronized Optional<SectorRange> unfilledIn(int page, long fromSector) {
    SectorRange all = area.rangeOf(page);
    long start = Math.max(fromSector, all.start());
    if (!unfilled.get(page) || start >= all.end()) {
      return Optional.empty();
    }
    PendingChecksumUpdates own = notes.get(page);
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

  /**
   * Returns all pages whose stored checksums are not valid (the pages in the <em>unknown</em>
   * state).
   */
  public synchronized BitSet unknown() {
    return (BitSet) unknown.clone();
  }

  /**
   * Advances the timer that tracks how long pages have been waiting for their checksums. Each call
   * ends one timer period. A page {@linkplain #isOverdue becomes overdue} if it still lacks some
   * checksums after a whole period.
   */
  public synchronized void age() {
    overdue.or(aging);
    aging.or(unfilled);
  }

  /**
   * Returns whether the page's missing checksums should be computed even though clients keep
   * writing nearby.
   */
  public synchronized boolean isOverdue(int page) {
    return overdue.get(page);
  }

  /**
   * Returns the number of blocks without a checksum. The count includes every block that belongs to
   * a checksum page in {@code uncoveredPages}.
   */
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
        PendingChecksumUpdates own = notes.get(page);
        blocks +=
            Math.min(
                area.valuesOf(page),
                gaps.getOrDefault(page, 0) + (own == null ? 0 : own.staleBlocks()));
      }
    }
    return blocks;
  }

  /** Returns whether the unstored changes use more than half of their memory budget. */
  public synchronized boolean isCrowded() {
    return noteBytes > budgetBytes / 2;
  }

  public synchronized boolean hasMarks() {
    return !marked.isEmpty();
  }

  /**
   * Returns the blocks of the outdated-page bitmap that have changed since the last call. Each bit
   * in this bitmap marks one checksum page as out of date. The result is keyed by block index.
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
