package io.mirrorctl.core.checksum;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.util.BitSet;
import java.util.LinkedHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/**
 * A cache of the checksums that a clustered array uses to verify reads. The cached checksums are
 * only <em>hints</em>, because another node may have overwritten a block since its checksum was
 * cached. A mismatch with a cached checksum triggers further checks, but never decides which copy
 * is correct.
 *
 * <p>Threading: any thread. No method performs I/O.
 */
public final class ReadChecksumCache {
  private static final long LIFETIME_NANOS = TimeUnit.MINUTES.toNanos(1);

  /**
   * The memory, in bytes, that one cached page occupies together with its two bit sets and its map
   * entry.
   */
  private static final int ENTRY_BYTES = 4608;

  /**
   * A cached page.
   *
   * @param outdated blocks that were written since this version of the page was stored
   * @param suppressed blocks that are not verified until the entry expires
   */
  private record CachedPage(Page page, long loadedAt, BitSet outdated, BitSet suppressed) {}

  private final int valuesPerPage;
  private final MemoryBudget.Account memory;
  private final Ticker ticker;
  private final LinkedHashMap<Integer, CachedPage> pages = new LinkedHashMap<>(16, 0.75f, true);
  private long evictions;

  public ReadChecksumCache(int valuesPerPage, MemoryBudget budget, Ticker ticker) {
    this.valuesPerPage = valuesPerPage;
    this.memory = budget.open(this::evictOldest);
    this.ticker = ticker;
  }

  /** Returns the number of pages that fit into the memory that the cache may use now. */
  public long capacity() {
    return memory.allowance() / ENTRY_BYTES;
  }

  /**
   * Returns whether all pages from {@code first} up to, but not including, {@code end} are cached
   * and have not expired.
   */
  public synchronized boolean hasFreshPages(int first, int end) {
    long now = ticker.read();
    for (int index = first; index < end; index++) {
      CachedPage cached = pages.get(index);
      if (cached == null || now - cached.loadedAt >= LIFETIME_NANOS) {
        return false;
      }
    }
    return true;
  }

  /**
   * Returns the cached checksums of a range. A cached page is still used after it has expired,
   * until a newer copy replaces it.
   */
  public synchronized BlockChecksums checksumsOf(SectorRange range) {
    BlockChecksums values = BlockChecksums.none(range);
    CachedPage cached = null;
    for (long block = values.firstBlock(); block < values.endBlock(); block++) {
      int index = (int) (block % valuesPerPage);
      if (index == 0 || block == values.firstBlock()) {
        cached = pages.get((int) (block / valuesPerPage));
      }
      if (cached != null && !cached.outdated.get(index) && !cached.suppressed.get(index)) {
        values.set(block, cached.page.value(index));
      }
    }
    return values;
  }

  /**
   * Returns the cached checksums of a range, like {@link #checksumsOf}, but none unless all its
   * pages are fresh. A fresh page was read from the members after its last eviction.
   */
  public synchronized BlockChecksums freshChecksumsOf(SectorRange range) {
    BlockChecksums none = BlockChecksums.none(range);
    int end = (int) Math.ceilDiv(none.endBlock(), valuesPerPage);
    return hasFreshPages((int) (none.firstBlock() / valuesPerPage), end)
        ? checksumsOf(range)
        : none;
  }

  /** Returns a number that increases with every eviction. */
  public synchronized long evictions() {
    return evictions;
  }

  /**
   * Caches a page that was just read from the members.
   *
   * @param evictionsBefore the result of {@link #evictions} before the read. If it has changed, the
   *     page may already be outdated, and is cached as expired
   */
  public void put(int index, Page page, long evictionsBefore) {
    insert(index, page, evictionsBefore);
    memory.reclaim();
  }

  private synchronized void insert(int index, Page page, long evictionsBefore) {
    long loadedAt = ticker.read() - (evictions == evictionsBefore ? 0 : LIFETIME_NANOS);
    CachedPage old = pages.get(index);
    BitSet outdated = old != null && old.page.equals(page) ? old.outdated : new BitSet();
    pages.put(index, new CachedPage(page, loadedAt, outdated, new BitSet()));
    reportMemory();
  }

  private synchronized void evictOldest() {
    pages.pollFirstEntry();
    reportMemory();
  }

  private void reportMemory() {
    memory.add((long) pages.size() * ENTRY_BYTES - memory.used());
  }

  /** Ignores the cached checksum of a written block until a newer version of its page is cached. */
  public void markOutdated(long block) {
    set(block, CachedPage::outdated);
  }

  /** Ignores the cached checksum of a block until its page is read again. */
  public void suppress(long block) {
    set(block, CachedPage::suppressed);
  }

  private synchronized void set(long block, Function<CachedPage, BitSet> bits) {
    CachedPage cached = pages.get((int) (block / valuesPerPage));
    if (cached != null) {
      bits.apply(cached).set((int) (block % valuesPerPage));
    }
  }

  /** Removes a page from the cache, because the page has changed on the members. */
  public synchronized void evict(int index) {
    evictions++;
    pages.remove(index);
    reportMemory();
  }

  /** Removes pages from the cache, like {@link #evict(int)}. */
  public synchronized void evict(BitSet indexes) {
    evictions++;
    pages.keySet().removeIf(indexes::get);
    reportMemory();
  }
}
