package io.mirrorctl.core.checksum;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.function.IntPredicate;
import java.util.function.Supplier;

/**
 * A cache of the checksums that a clustered array uses to verify reads. The cached checksums are
 * only <em>hints</em>, because another node may have overwritten a block since its checksum was
 * cached. A mismatch with a cached checksum triggers further checks, but never decides which copy
 * is correct.
 *
 * <p>A page is <em>fresh</em> for a minute after it was read. What the cache has learned about
 * other nodes' writes to the page expires with it.
 *
 * <p>Threading: any thread. No method performs I/O.
 */
public final class ReadChecksumCache {
  private static final long LIFETIME_NANOS = TimeUnit.MINUTES.toNanos(1);

  /** The memory, in bytes, that one cached page occupies together with its bookkeeping. */
  private static final int ENTRY_BYTES = 4608;

  private static final class CachedPage {
    private final Page page;
    private final long loadedAt;

    /** Whether no page was evicted while this one was read, so that it cannot have changed. */
    private final boolean isCurrent;

    /** The blocks whose checksums in this version of the page are not valid. */
    private final BitSet ignored = new BitSet(0);

    private boolean hasPeerWrites;

    private CachedPage(Page page, long loadedAt, boolean isCurrent) {
      this.page = page;
      this.loadedAt = loadedAt;
      this.isCurrent = isCurrent;
    }
  }

  private final Supplier<ChecksumArea> area;
  private final Ticker ticker;
  private final PageCache<CachedPage> pages;
  private volatile IntPredicate isPrivate = _ -> false;
  private long evictions;

  public ReadChecksumCache(Supplier<ChecksumArea> area, MemoryBudget budget, Ticker ticker) {
    this.area = area;
    this.pages = new PageCache<>(budget, ENTRY_BYTES, this::evictOldest);
    this.ticker = ticker;
  }

  /**
   * Selects the pages that do not expire, because no other node writes their blocks. The condition
   * must take no lock.
   */
  public void keepFreshWhile(IntPredicate condition) {
    isPrivate = condition;
  }

  /** Returns the number of pages that fit into the memory that the cache may use now. */
  public long capacity() {
    return pages.capacity();
  }

  /**
   * Returns whether all pages from {@code first} up to, but not including, {@code end} are fresh.
   */
  public synchronized boolean hasFreshPages(int first, int end) {
    for (int index = first; index < end; index++) {
      CachedPage cached = pages.get(index);
      if (cached == null || !isFresh(index, cached)) {
        return false;
      }
    }
    return true;
  }

  private boolean isFresh(int index, CachedPage cached) {
    return cached.isCurrent
        && ((cached.ignored.isEmpty() && !cached.hasPeerWrites && isPrivate.test(index))
            || ticker.read() - cached.loadedAt < LIFETIME_NANOS);
  }

  /**
   * Returns the cached checksums of a range, or empty unless all its pages are fresh. A fresh page
   * was read from the members after its last eviction.
   */
  public synchronized Optional<BlockChecksums> freshChecksumsOf(SectorRange range) {
    return hasFreshPages(area.get().firstPage(range), area.get().endPage(range))
        ? Optional.of(checksumsOf(range))
        : Optional.empty();
  }

  private BlockChecksums checksumsOf(SectorRange range) {
    int valuesPerPage = area.get().valuesPerPage();
    BlockChecksums values = BlockChecksums.none(range);
    CachedPage cached = null;
    for (long block = values.firstBlock(); block < values.endBlock(); block++) {
      int index = (int) (block % valuesPerPage);
      if (index == 0 || block == values.firstBlock()) {
        cached = pages.get((int) (block / valuesPerPage));
      }
      if (cached != null && !cached.ignored.get(index)) {
        values.set(block, cached.page.value(index));
      }
    }
    return values;
  }

  /** Returns a number that increases with every eviction. */
  public synchronized long evictions() {
    return evictions;
  }

  /**
   * Caches adjacent pages that were just read from the members, and returns the checksums of a
   * range within them.
   *
   * @param evictionsBefore the result of {@link #evictions} before the read. If it has changed, the
   *     pages may already be outdated, and are not fresh
   */
  public BlockChecksums put(int first, List<Page> read, long evictionsBefore, SectorRange range) {
    BlockChecksums values;
    synchronized (this) {
      for (int i = 0; i < read.size(); i++) {
        CachedPage old = pages.get(first + i);
        if (old == null || !isFresh(first + i, old) || !old.page.equals(read.get(i))) {
          pages.put(
              first + i, new CachedPage(read.get(i), ticker.read(), evictions == evictionsBefore));
        }
      }
      values = checksumsOf(range);
    }
    pages.reclaim();
    return values;
  }

  private synchronized void evictOldest() {
    pages.evictOldest();
  }

  /** Frees the pages that have not been used since the previous call. */
  public synchronized void evictUnused() {
    pages.evictUnused();
  }

  /** Ignores the cached checksum of a block until its page changes or expires. */
  public synchronized void ignore(long block) {
    CachedPage cached = pages.get(area.get().pageOf(block));
    if (cached != null) {
      cached.ignored.set((int) (block % area.get().valuesPerPage()));
    }
  }

  /** Returns whether the cached checksum of a block is {@linkplain #ignore ignored}. */
  public synchronized boolean isIgnored(long block) {
    CachedPage cached = pages.get(area.get().pageOf(block));
    return cached != null && cached.ignored.get((int) (block % area.get().valuesPerPage()));
  }

  /** Records that another node has written some of a page's blocks. */
  public synchronized void recordPeerWrites(int index) {
    CachedPage cached = pages.get(index);
    if (cached != null) {
      cached.hasPeerWrites = true;
    }
  }

  /** Returns whether {@link #recordPeerWrites} has been called since the page was cached. */
  public synchronized boolean hasPeerWrites(int index) {
    CachedPage cached = pages.get(index);
    return cached != null && cached.hasPeerWrites;
  }

  /** Removes a page from the cache, because the page has changed on the members. */
  public synchronized void evict(int index) {
    evictions++;
    pages.remove(index);
  }

  /** Removes pages from the cache, like {@link #evict(int)}. */
  public synchronized void evict(BitSet indexes) {
    evictions++;
    pages.removeIf(indexes::get);
  }
}
