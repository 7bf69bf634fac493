package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.checksum.BlockChecksums.NONE;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import com.google.common.collect.Sets;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import io.mirrorctl.core.format.ChecksumKind;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The in-memory checksum state of an array on this node. The members store checksums in pages. A
 * page is <em>marked</em> if its stored version is out of date. The table tracks which pages are
 * out of date and how each has changed ({@link PendingChecksumUpdates}), and it also caches pages.
 *
 * <p>An <em>unstored</em> checksum is a new checksum that exists only in memory so far. A block is
 * <em>stale</em> if it was written but its new checksum is not known. A page is <em>pending</em>
 * while it has changes that are not stored yet.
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
 * <p>The missing checksums of stale blocks and unknown pages are computed later by reading the
 * data.
 *
 * <p>Contract: only the {@link #markStored} method removes a page's out-of-date mark. The page
 * cache and the unstored checksums have separate memory budgets. When the unstored checksums exceed
 * their budget, the table drops the changes to some pages and treats those pages as invalid. The
 * blocks of those pages lose their checksums, but never get incorrect ones.
 *
 * <p>Threading: thread-safe. No method performs I/O.
 */
public final class ChecksumTable {
  /**
   * The maximum difference between the indexes of two consecutive stale blocks that are read
   * together to compute their missing checksums. The read includes the blocks in between, although
   * they are not needed.
   */
  private static final int MAX_GAP_BLOCKS = 32;

  /**
   * The number of bytes of memory budget required for each entry that {@link #gapCounts} is allowed
   * to hold. At this ratio, the map uses at most a sixteenth of the budget.
   */
  private static final int BUDGET_BYTES_PER_GAP_ENTRY = 1024;

  private volatile ChecksumArea area;
  private volatile ChecksumKind kind = ChecksumKind.CRC32C;
  private final MemoryBudget.Account updateMemory;

  private final long maxCachedPages;
  private final BitSet markedPages = new BitSet();
  private final BitSet pendingPages = new BitSet();
  private final BitSet unknownPages = new BitSet();

  /**
   * The pages that only {@link #replace} or {@link #scheduleRewrite} has marked. Their stored
   * checksums are still valid, so they need no mark on the members.
   */
  private final BitSet replacedPages = new BitSet();

  /**
   * The pages whose checksums still have to be computed, in whole or in part. A page is in this set
   * if its stored copy is invalid, or if some of its blocks were written without a known checksum.
   */
  private final BitSet uncomputedPages = new BitSet();

  /**
   * The pages whose checksums were incomplete at the last call to {@link #age}. A page leaves this
   * set when it is stored.
   */
  private final BitSet agingPages = new BitSet();

  /**
   * The pages whose checksums were incomplete at two consecutive calls to {@link #age}. Each call
   * to {@code age} adds the pages that the previous call left in {@link #agingPages}.
   */
  private final BitSet overduePages = new BitSet();

  /**
   * The number of blocks without a checksum (gaps) in each stored page. The map contains only pages
   * that are known to have gaps.
   */
  private final Map<Integer, Integer> gapCounts = new HashMap<>();

  /**
   * The pages for which the number of missing checksums is not recorded, because {@link #gapCounts}
   * is full. All blocks of these pages count as having no checksum.
   */
  private final BitSet uncountedGaps = new BitSet();

  /**
   * The bitmap blocks that need to be written. The bitmap records which checksum pages are out of
   * date. A block is in this set if it has changed since {@link #takeMarkBlocks} last returned it.
   */
  private final BitSet changedMarkBlocks = new BitSet();

  private final Map<Integer, PendingChecksumUpdates> updatesByPage = new HashMap<>();
  private final PageCache<Page> cache;

  /**
   * Creates a table in which no page is marked as out of date, and which shares no memory.
   *
   * @param budgetBytes the memory for checksum changes that are not stored yet
   * @param cacheBytes the memory for cached pages
   */
  public ChecksumTable(ChecksumArea area, long budgetBytes, long cacheBytes) {
    this(area, new MemoryBudget(budgetBytes), new MemoryBudget(cacheBytes), cacheBytes);
  }

  /**
   * Creates a table in which no page is marked as out of date.
   *
   * @param updates the budget for checksum changes that are not stored yet
   * @param caches the budget for cached pages
   * @param maxCacheBytes the most that this table takes from {@code caches}
   */
  public ChecksumTable(
      ChecksumArea area, MemoryBudget updates, MemoryBudget caches, long maxCacheBytes) {
    this.area = area;
    this.updateMemory = updates.open(() -> {});
    this.cache = new PageCache<>(caches, BLOCK_BYTES, this::evictOldest);
    this.maxCachedPages = maxCacheBytes / BLOCK_BYTES;
  }

  /** Returns the current checksum area, which changes when the array grows. */
  public ChecksumArea area() {
    return area;
  }

  /** Returns the kind in which new checksums must be computed. */
  public ChecksumKind kind() {
    return kind;
  }

  /** Changes the kind, unless the table already has a later one. */
  public synchronized void advanceKind(ChecksumKind next) {
    kind = kind.atLeast(next);
  }

  /**
   * Switches to the checksum area of a larger array.
   *
   * @param computesNewBlocks whether this node, rather than another node, computes the checksums of
   *     the added blocks
   */
  public synchronized void grow(ChecksumArea larger, boolean computesNewBlocks) {
    SectorRange added =
        SectorRange.coveringBytes(area.arrayBytes(), larger.arrayBytes() - area.arrayBytes());
    int last = area.pages() - 1;
    area = larger;
    PendingChecksumUpdates updates = updatesByPage.get(last);
    if (updates != null) {
      updates.extend(larger.valueCount(last));
      refreshPageState(last, updates, updates.memoryBytes());
    }
    if (computesNewBlocks) {
      invalidate(added);
    }
    clearCache();
  }

  /**
   * Invalidates the checksums of all blocks that the range touches. Other blocks of the same pages
   * keep their checksums.
   */
  public synchronized void invalidate(SectorRange range) {
    invalidate(range, false);
  }

  /**
   * Invalidates checksums like {@link #invalidate(SectorRange)}, for a write that will record new
   * ones. A page stays known even if all its blocks are stale for the moment.
   */
  public synchronized void invalidateUntilWritten(SectorRange range) {
    invalidate(range, true);
  }

  private void invalidate(SectorRange range, boolean keepsPages) {
    long first = range.startBytes() / BLOCK_BYTES;
    long end =
        Math.min(area.blocks(), Math.ceilDiv(range.end(), BLOCK_BYTES / SectorRange.SECTOR_BYTES));
    for (long block = first; block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      invalidate(
          page,
          (int) (block - start),
          (int) Math.min(end - start, area.valuesPerPage()),
          keepsPages);
      block = start + area.valuesPerPage();
    }
  }

  private void invalidate(int page, int from, int to, boolean keepsPage) {
    if (unknownPages.get(page) && !updatesByPage.containsKey(page)) {
      return;
    }
    PendingChecksumUpdates updates = getOrCreateUpdates(page);
    int before = updates.memoryBytes();
    updates.invalidate(from, to);
    refreshPageState(page, updates, before);
    if (isOverBudget() || (!keepsPage && updates.staleBlocks() == area.valueCount(page))) {
      markUnknown(page, page + 1);
    }
  }

  /**
   * Returns whether this node might have written the block without storing its new checksum yet.
   */
  public synchronized boolean mayBeWritten(long block) {
    int page = area.pageOf(block);
    int index = (int) (block % area.valuesPerPage());
    PendingChecksumUpdates updates = updatesByPage.get(page);
    return unknownPages.get(page)
        || (updates != null && (updates.isStale(index) || updates.has(index)));
  }

  /**
   * Records the checksums of written blocks. A block that was only partly written becomes stale, so
   * its checksum must be computed later.
   */
  public synchronized void recordWritten(BlockChecksums written) {
    long end = Math.min(written.endBlock(), area.blocks());
    for (long block = written.firstBlock(); block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      if (isUnderMemoryPressure() && markedPages.get(page) && !updatesByPage.containsKey(page)) {
        // The remaining memory budget is reserved for pages that are complete enough to be stored.
        block = start + area.valuesPerPage();
        continue;
      }
      PendingChecksumUpdates updates = getOrCreateUpdates(page);
      int before = updates.memoryBytes();
      for (; block < Math.min(end, start + area.valuesPerPage()); block++) {
        int index = (int) (block - start);
        if (written.get(block) == NONE) {
          updates.invalidate(index, index + 1);
        } else {
          updates.put(index, written.get(block));
        }
      }
      refreshPageState(page, updates, before);
      if (isOverBudget()) {
        markUnknown(page, page + 1);
      }
    }
  }

  /**
   * Records newly computed checksums for the blocks that had no checksum. This method is allowed to
   * exceed the table's memory limit, because the caller soon writes the changed pages to disk.
   *
   * @param read the computed checksums, with {@link BlockChecksums#NONE} where no checksum could be
   *     computed
   * @param before the checksums that the table had when the data was read
   * @return the pages that received new checksums
   */
  public synchronized Set<Integer> recordComputed(BlockChecksums read, BlockChecksums before) {
    var pages = new HashSet<Integer>();
    long end = Math.min(read.endBlock(), area.blocks());
    for (long block = read.firstBlock(); block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      PendingChecksumUpdates updates = null;
      int bytes = 0;
      for (long pageEnd = Math.min(end, start + area.valuesPerPage()); block < pageEnd; block++) {
        int index = (int) (block - start);
        if (before.get(block) == NONE && (read.get(block) != NONE || needsChecksum(page, index))) {
          if (updates == null) {
            updates = getOrCreateUpdates(page);
            bytes = updates.memoryBytes();
          }
          updates.put(index, read.get(block));
        }
      }
      if (updates != null) {
        refreshPageState(page, updates, bytes);
        pages.add(page);
      }
    }
    return pages;
  }

  /**
   * Replaces or removes the valid checksum of a block whose data has not changed. The stored page
   * remains valid, so a crash loses only the replacement.
   */
  public synchronized void replace(long block, int value) {
    int page = area.pageOf(block);
    boolean isStoredValid = !markedPages.get(page) || replacedPages.get(page);
    PendingChecksumUpdates updates = getOrCreateUpdates(page);
    int before = updates.memoryBytes();
    updates.put((int) (block % area.valuesPerPage()), value);
    refreshPageState(page, updates, before);
    replacedPages.set(page, isStoredValid);
  }

  /** Makes the next {@link #takeMarkBlocks} include the pages with unstored replacements. */
  public synchronized void markReplacedPages() {
    while (!replacedPages.isEmpty()) {
      requireStoredMark(replacedPages.length() - 1);
    }
  }

  /** Makes the next {@link #takeMarkBlocks} include the page, if it is marked in memory. */
  public synchronized void requireStoredMark(int page) {
    if (replacedPages.get(page)) {
      replacedPages.clear(page);
      changedMarkBlocks.set(page / MARKS_PER_BLOCK);
    }
  }

  private boolean needsChecksum(int page, int index) {
    PendingChecksumUpdates updates = updatesByPage.get(page);
    return updates == null
        ? unknownPages.get(page)
        : updates.isStale(index) || (unknownPages.get(page) && !updates.has(index));
  }

  /**
   * Schedules a valid page to be stored again, because a member's copy of the page is damaged. The
   * page gets no mark on the members. After a crash, a mark would discard the checksums that are
   * needed to repair that member's data.
   *
   * @param needsComputation true if pages are stored only after their missing checksums have been
   *     computed; if true, this page is also queued for checksum computation
   */
  public synchronized void scheduleRewrite(int page, boolean needsComputation) {
    if (!markedPages.get(page)) {
      PendingChecksumUpdates updates = getOrCreateUpdates(page);
      refreshPageState(page, updates, updates.memoryBytes());
      uncomputedPages.set(page, needsComputation);
      replacedPages.set(page);
    }
  }

  private PendingChecksumUpdates getOrCreateUpdates(int page) {
    requireStoredMark(page);
    PendingChecksumUpdates updates = updatesByPage.get(page);
    if (updates == null) {
      updates = new PendingChecksumUpdates(area.valueCount(page), !markedPages.get(page));
      updatesByPage.put(page, updates);
      updateMemory.add(updates.memoryBytes());
      mark(page);
    }
    return updates;
  }

  private void refreshPageState(int page, PendingChecksumUpdates updates, int bytesBefore) {
    updateMemory.add(updates.memoryBytes() - bytesBefore);
    pendingPages.set(page, updates.isReadyToStore());
    unknownPages.set(page, !updates.isComplete());
    uncomputedPages.set(page, !updates.isComplete() || updates.nextStale(0) >= 0);
  }

  private void mark(int page) {
    if (!markedPages.get(page)) {
      markedPages.set(page);
      changedMarkBlocks.set(page / MARKS_PER_BLOCK);
    }
  }

  /**
   * Marks the stored checksum pages of the given range as invalid (unknown), so that their
   * checksums are computed again.
   */
  public synchronized void markUnknown(SectorRange range) {
    markUnknown(area.firstPage(range), area.endPage(range));
  }

  /**
   * Marks the given stored pages as invalid (unknown), so that their checksums are computed again.
   */
  public synchronized void markUnknown(BitSet pages) {
    for (int first = pages.nextSetBit(0); first >= 0 && first < area.pages(); ) {
      int end = Math.min(pages.nextClearBit(first), area.pages());
      markUnknown(first, end);
      first = pages.nextSetBit(end);
    }
  }

  /** Handles whole runs of pages, because a new volume starts with millions of unknown pages. */
  private void markUnknown(int first, int end) {
    if (first >= end) {
      return;
    }
    for (int page = first; page < end && !updatesByPage.isEmpty(); page++) {
      removeUpdates(page);
    }
    for (int from = first, to; from < end; from = to) {
      to = Math.min(end, (from / MARKS_PER_BLOCK + 1) * MARKS_PER_BLOCK);
      if (markedPages.get(from, to).cardinality() < to - from) {
        markedPages.set(from, to);
        changedMarkBlocks.set(from / MARKS_PER_BLOCK);
      }
    }
    unknownPages.set(first, end);
    uncomputedPages.set(first, end);
  }

  /**
   * Discards all checksums that are not stored yet, so that they are computed again from the data.
   */
  public synchronized void invalidateUnstored() {
    for (int page : List.copyOf(updatesByPage.keySet())) {
      PendingChecksumUpdates updates = updatesByPage.get(page);
      if (!updates.amendsStoredPage()) {
        markUnknown(page, page + 1);
      } else if (pendingPages.get(page)) {
        int before = updates.memoryBytes();
        updates.invalidateUnstored();
        refreshPageState(page, updates, before);
        uncomputedPages.set(page);
      }
    }
  }

  private void removeUpdates(int page) {
    requireStoredMark(page);
    PendingChecksumUpdates updates = updatesByPage.isEmpty() ? null : updatesByPage.remove(page);
    if (updates != null) {
      updateMemory.add(-updates.memoryBytes());
      pendingPages.clear(page);
    }
  }

  /** Returns the checksums of a range, or empty if a required page is not cached. */
  public synchronized Optional<BlockChecksums> cached(SectorRange range) {
    return isCached(range) ? Optional.of(valuesOf(range, Map.of())) : Optional.empty();
  }

  /**
   * Returns whether the checksums of the range are available from {@link #cached}, without reading
   * any page from the members.
   */
  public synchronized boolean isCached(SectorRange range) {
    for (int page = area.firstPage(range); page < area.endPage(range); page++) {
      if (!cache.contains(page) && needsStoredPage(page)) {
        return false;
      }
    }
    return true;
  }

  private boolean needsStoredPage(int page) {
    PendingChecksumUpdates updates = updatesByPage.get(page);
    return updates == null ? !markedPages.get(page) : updates.amendsStoredPage();
  }

  /**
   * Returns whether the checksum page that precedes the range's first page is cached, which
   * suggests that a client is reading sequentially.
   */
  public synchronized boolean isPreviousPageCached(SectorRange range) {
    return cache.contains(area.firstPage(range) - 1);
  }

  /** Returns whether the cache has room for all pages. */
  public boolean canCacheAll() {
    return area.pages() <= Math.min(maxCachedPages, cache.capacity());
  }

  /**
   * Returns the available checksums of a range. The checksums come from three sources: the changes
   * that are not stored yet, the pages in {@code read}, and the page cache.
   *
   * @param read pages as they are currently stored on the members
   */
  public synchronized BlockChecksums valuesOf(SectorRange range, Map<Integer, Page> read) {
    BlockChecksums values = BlockChecksums.none(range);
    long end = Math.min(values.endBlock(), area.blocks());
    for (long block = values.firstBlock(); block < end; ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      Page base =
          read.containsKey(page)
              ? read.get(page)
              : Objects.requireNonNullElse(cache.get(page), Page.EMPTY);
      Page validBase = needsStoredPage(page) ? base : Page.EMPTY;
      PendingChecksumUpdates updates = updatesByPage.get(page);
      for (; block < Math.min(end, start + area.valuesPerPage()); block++) {
        values.set(block, valueOf((int) (block - start), updates, validBase));
      }
    }
    return values;
  }

  /**
   * Returns the checksums of a range, for a caller that has its own cache of stored pages.
   *
   * @param stored supplies the stored checksums of the range, if it has them. It is called under
   *     the table's lock, so no page is {@linkplain #markStored recorded as stored} in the meantime
   */
  public synchronized Optional<BlockChecksums> withChanges(
      Supplier<Optional<BlockChecksums>> stored) {
    return stored.get().map(this::applyChanges);
  }

  private BlockChecksums applyChanges(BlockChecksums values) {
    for (long block = values.firstBlock(); block < values.endBlock(); ) {
      int page = area.pageOf(block);
      long start = (long) page * area.valuesPerPage();
      boolean isStoredValid = needsStoredPage(page);
      PendingChecksumUpdates updates = updatesByPage.get(page);
      for (; block < Math.min(values.endBlock(), start + area.valuesPerPage()); block++) {
        int base = isStoredValid ? values.get(block) : NONE;
        values.set(block, updates == null ? base : updates.get((int) (block - start), base));
      }
    }
    return values;
  }

  private static int valueOf(int index, @Nullable PendingChecksumUpdates updates, Page base) {
    return updates == null ? base.value(index) : updates.get(index, base.value(index));
  }

  /** Caches a page as it is currently stored on the members. */
  public void cache(int index, Page page) {
    var _ = put(index, page, true);
    cache.reclaim();
  }

  private synchronized Page put(int index, Page page, boolean replaces) {
    Page newest = replaces ? page : Objects.requireNonNullElse(cache.get(index), page);
    cache.put(index, newest);
    if (cache.size() > maxCachedPages) {
      evictOldest();
    }
    return newest;
  }

  private synchronized void evictOldest() {
    cache.evictOldest();
  }

  /** Frees the cached pages that have not been used since the previous call. */
  public synchronized void evictUnused() {
    cache.evictUnused();
  }

  /**
   * Caches a page that was just read from the members, unless the cache already contains that page.
   * Returns the cached page.
   */
  public Page cacheIfAbsent(int index, Page page) {
    Page newest = put(index, page, false);
    cache.reclaim();
    return newest;
  }

  /** Clears the cache, because the pages on the members may have changed. */
  public synchronized void clearCache() {
    cache.removeIf(_ -> true);
  }

  /** A changed checksum page that has been assembled for writing to the members. */
  public static final class Draft {
    private final int index;
    private final Page page;
    private final PendingChecksumUpdates source;
    private final long changes;
    private final long number;

    private Draft(int index, Page page, PendingChecksumUpdates source) {
      this.index = index;
      this.page = page;
      this.source = source;
      this.changes = source.changeCount();
      this.number = source.nextDraft();
    }

    /** Returns the index of the page. */
    public int index() {
      return index;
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
  public synchronized Optional<Draft> createDraft(int index, Page newest) {
    if (!pendingPages.get(index)) {
      return Optional.empty();
    }
    PendingChecksumUpdates updates = updatesByPage.get(index);
    var values = ImmutableIntArray.builder(area.valueCount(index));
    for (int block = 0; block < area.valueCount(index); block++) {
      values.add(valueOf(block, updates, newest));
    }
    boolean combined = kind.combines() || (updates.amendsStoredPage() && newest.combined());
    return Optional.of(
        new Draft(index, new Page(newest.number() + 1, values.build(), combined), updates));
  }

  /**
   * Records that a checksum page has been written durably to all members. If the page has no
   * further changes to store, it is no longer marked as out of date.
   */
  public synchronized void markStored(Draft draft) {
    PendingChecksumUpdates updates = updatesByPage.get(draft.index);
    if (updates != draft.source) {
      return;
    }
    agingPages.clear(draft.index);
    overduePages.clear(draft.index);
    if (updates.nextStale(0) < 0 && draft.source.changeCount() == draft.changes) {
      removeUpdates(draft.index);
      markedPages.clear(draft.index);
      uncomputedPages.clear(draft.index);
      changedMarkBlocks.set(draft.index / MARKS_PER_BLOCK);
    } else {
      int before = updates.memoryBytes();
      updates.rebase(draft.number, draft.page);
      refreshPageState(draft.index, updates, before);
    }
    countGaps(draft.index, draft.page);
  }

  /** Records how many blocks of a stored page have no checksum. */
  public synchronized void countGaps(int page, Page stored) {
    int count = gapsIn(page, stored).cardinality();
    clearGapCount(page);
    if (count > 0 && gapCounts.size() < updateMemory.share() / BUDGET_BYTES_PER_GAP_ENTRY) {
      gapCounts.put(page, count);
    } else if (count > 0) {
      uncountedGaps.set(page);
    }
  }

  private void clearGapCount(int page) {
    gapCounts.remove(page);
    uncountedGaps.clear(page);
  }

  /** Schedules the computation of the checksums that are missing from a stored page. */
  public synchronized void invalidateGaps(int page, Page stored) {
    gapsIn(page, stored).stream().forEach(index -> invalidate(page, index, index + 1, false));
    clearGapCount(page);
  }

  private BitSet gapsIn(int page, Page stored) {
    var found = new BitSet();
    PendingChecksumUpdates updates = updatesByPage.get(page);
    int blocks = unknownPages.get(page) ? 0 : area.valueCount(page);
    for (int index = 0; index < blocks; index++) {
      if (stored.value(index) == NONE
          && (updates == null || !(updates.has(index) || updates.isStale(index)))) {
        found.set(index);
      }
    }
    return found;
  }

  /**
   * Returns the next page with changes to store, or -1 if there is none. The search starts at the
   * given page.
   */
  public synchronized int nextPendingPage(int from) {
    return pendingPages.nextSetBit(from);
  }

  /**
   * Returns the next page with checksums left to compute, or -1 if there is none. The search starts
   * at the given page.
   */
  public synchronized int nextPageToCompute(int from) {
    return uncomputedPages.nextSetBit(from);
  }

  /**
   * Returns the next data range that must be read to compute a page's missing checksums. The range
   * starts at or after the given sector.
   */
  public synchronized Optional<SectorRange> nextRangeToCompute(int page, long fromSector) {
    SectorRange all = area.rangeOf(page);
    long start = Math.max(fromSector, all.start());
    if (!uncomputedPages.get(page) || start >= all.end()) {
      return Optional.empty();
    }
    PendingChecksumUpdates updates = updatesByPage.get(page);
    if (updates == null || unknownPages.get(page) || updates.nextStale(0) < 0) {
      return Optional.of(new SectorRange(start, all.end()));
    }
    int first =
        updates.nextStale(
            (int) Math.ceilDiv((start - all.start()) * SectorRange.SECTOR_BYTES, BLOCK_BYTES));
    if (first < 0) {
      return Optional.empty();
    }
    int last = first;
    for (int next = first;
        next >= 0 && next - last <= MAX_GAP_BLOCKS;
        next = updates.nextStale(next + 1)) {
      last = next;
    }
    return Optional.of(
        SectorRange.coveringBytes(
            all.startBytes() + (long) first * BLOCK_BYTES, (last - first + 1L) * BLOCK_BYTES));
  }

  public synchronized boolean isUnknown(int page) {
    return unknownPages.get(page);
  }

  /**
   * Returns all pages whose stored checksums are not valid (the pages in the <em>unknown</em>
   * state).
   */
  public synchronized BitSet unknownPages() {
    return (BitSet) unknownPages.clone();
  }

  /**
   * Records which pages are still waiting for their checksums. If one of these pages is still
   * waiting at the next call of this method, the page {@linkplain #isOverdue becomes overdue}.
   */
  public synchronized void age() {
    overduePages.or(agingPages);
    agingPages.or(uncomputedPages);
  }

  /**
   * Returns whether the page has waited too long for its missing checksums. The checksums of an
   * overdue page should be computed even while clients are writing nearby.
   */
  public synchronized boolean isOverdue(int page) {
    return overduePages.get(page);
  }

  /**
   * Returns the number of blocks without a checksum. The count includes every block that belongs to
   * a checksum page in {@code uncoveredPages}.
   */
  public synchronized long uncoveredBlocks(BitSet uncoveredPages) {
    BitSet whole = unknownPages();
    whole.or(uncountedGaps);
    whole.or(uncoveredPages.get(0, area.pages()));
    int last = area.pages() - 1;
    long blocks =
        (long) whole.get(0, last).cardinality() * area.valuesPerPage()
            + (whole.get(last) ? area.valueCount(last) : 0);
    for (int page : Sets.union(updatesByPage.keySet(), gapCounts.keySet())) {
      if (!whole.get(page)) {
        PendingChecksumUpdates updates = updatesByPage.get(page);
        blocks +=
            Math.min(
                area.valueCount(page),
                gapCounts.getOrDefault(page, 0) + (updates == null ? 0 : updates.staleBlocks()));
      }
    }
    return blocks;
  }

  /** Returns the number of unstored checksums in the pages that are ready to be stored. */
  public synchronized long unstoredBlocks() {
    return pendingPages.stream().mapToLong(page -> updatesByPage.get(page).unstoredBlocks()).sum();
  }

  /** Returns whether the unstored changes use more than half of their memory budget. */
  public synchronized boolean isUnderMemoryPressure() {
    return updateMemory.used() > updateMemory.allowance() / 2;
  }

  private boolean isOverBudget() {
    return updateMemory.used() > updateMemory.allowance();
  }

  public synchronized boolean hasMarks() {
    return !markedPages.isEmpty();
  }

  /**
   * Returns the blocks of the outdated-page bitmap that have changed since the last call. Each bit
   * in this bitmap marks one checksum page as out of date. The keys of the result are the indexes
   * of the bitmap's blocks.
   *
   * @param all whether to include the unchanged blocks too
   */
  public synchronized SortedMap<Integer, BitSet> takeMarkBlocks(boolean all) {
    if (all) {
      changedMarkBlocks.set(0, area.markBlocks());
    }
    var blocks = new TreeMap<Integer, BitSet>();
    changedMarkBlocks.stream()
        .forEach(index -> {
          int first = index * MARKS_PER_BLOCK;
          BitSet marks = markedPages.get(first, first + MARKS_PER_BLOCK);
          marks.andNot(replacedPages.get(first, first + MARKS_PER_BLOCK));
          blocks.put(index, marks);
        });
    changedMarkBlocks.clear();
    return blocks;
  }
}
