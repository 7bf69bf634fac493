package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.PeerChecksumRequestHandler;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.io.IOException;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.locks.Lock;
import java.util.function.Function;
import java.util.stream.LongStream;

/**
 * Looks up the checksums of blocks. The {@linkplain #expected expected} method returns a checksum
 * cheaply, but a block that does not match it is not necessarily corrupt. The {@linkplain
 * #authoritative authoritative} method rereads the checksum from all members, so its result may be
 * used to repair data.
 *
 * <p>Threading: may be called from any thread that has not entered the {@code MemberIoQuiesceGate}.
 * On a shared array, the caller must hold the resync permit (the exclusive right to copy data
 * between members). {@link BackgroundChecksumUpdater#beginTurn} clears the checksum cache after
 * this node has acquired the permit.
 */
public final class ChecksumLookup {
  /** The number of pages that are read together if they will probably be needed. */
  static final int READ_AHEAD_PAGES = 16;

  /** Adjacent checksum pages. */
  record Pages(int first, int count) {
    /** Returns the pages of a range, which read-ahead extends to aligned groups. */
    static Pages of(ChecksumArea area, SectorRange range, boolean readsAhead) {
      int group = readsAhead ? READ_AHEAD_PAGES : 1;
      int first = area.firstPage(range) / group * group;
      int end = Math.min(area.pages(), Math.ceilDiv(area.endPage(range), group) * group);
      return new Pages(first, Math.max(0, end - first));
    }
  }

  private final MemberSetManager members;
  private final MemberWriteDispatcher writes;
  private final ClusterPort cluster;

  private final WriteIntentBitmap bitmap;
  private final ChecksumTable table;
  private final ChecksumStorage storage;
  private final Lock pageReadLock;

  private final PeerWrittenBlockFinder peers;

  /**
   * Creates a lookup for the given table.
   *
   * @param pageReadLock the lock that prevents pages from being written
   */
  ChecksumLookup(
      MemberSetManager members,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      ClusterPort cluster,
      ChecksumTable table,
      ChecksumStorage storage,
      Lock pageReadLock) {

    this.members = members;
    this.writes = writes;
    this.cluster = cluster;

    this.bitmap = bitmap;
    this.table = table;
    this.storage = storage;
    this.pageReadLock = pageReadLock;

    this.peers = new PeerWrittenBlockFinder(cluster, bitmap, storage);
  }

  /**
   * Returns the cached checksums of a range, or empty if one of its pages is not in the cache. Does
   * not block.
   */
  Optional<BlockChecksums> cached(SectorRange range) {
    return table.cached(range).map(values -> retainValid(range, values));
  }

  private boolean shouldReadAhead(SectorRange range) {
    return table.canCacheAll() || table.isPreviousPageCached(range);
  }

  /** Returns the checksums of a range, from the cache if possible. */
  public BlockChecksums expected(SectorRange range) throws IOException {
    return expected(range, false);
  }

  /**
   * Returns the checksums of a range, like {@link #expected(SectorRange)}. This method does not
   * wait for checksum pages that are being written. Each of those pages enters the cache when its
   * write has completed.
   *
   * @param forClient whether to skip slow members
   */
  BlockChecksums expected(SectorRange range, boolean forClient) throws IOException {
    Optional<BlockChecksums> cached = cached(range);
    if (cached.isPresent()) {
      return cached.get();
    }
    Map<Integer, Page> pages = read(range, shouldReadAhead(range), forClient);
    pages.replaceAll(table::cacheIfAbsent);
    return retainValid(range, table.valuesOf(range, pages));
  }

  /**
   * Reads and returns the valid checksums of a range. The caller holds the range lock and, if the
   * array is shared, a resync window.
   *
   * @param excludePeerWrites whether to exclude blocks that other nodes have written. Excluding
   *     those blocks requires a cluster lock, and must be done before a copy is declared incorrect
   */
  BlockChecksums authoritative(SectorRange range, boolean excludePeerWrites) throws IOException {
    List<SectorRange> written =
        excludePeerWrites ? peers.findWrittenRanges(clampToArray(range)) : List.of();

    pageReadLock.lock();
    try {
      Map<Integer, Page> pages = read(range, false, false);
      pages.forEach(table::cache);
      BlockChecksums values = retainValid(range, table.valuesOf(range, pages));
      written.forEach(values::clear);
      return values;
    } finally {
      pageReadLock.unlock();
    }
  }

  /**
   * Returns those of some sectors whose valid checksums a test rejects. No client may write
   * meanwhile. This method bypasses the cache, and therefore needs no resync permit.
   *
   * @param sectors at least one sector
   * @param test returns the numbers of the blocks whose checksums are wrong
   */
  BadBlockLog findWrong(BadBlockLog sectors, Function<BlockChecksums, List<Long>> test)
      throws IOException {
    var range =
        new SectorRange(sectors.ranges().getFirst().start(), sectors.ranges().getLast().end());
    if (findWrong(range, List.of(), test).intersection(sectors).isEmpty()) {
      return BadBlockLog.EMPTY;
    }
    // A node stores its pages before it removes their marks, so the pages must be read again.
    return findWrong(range, peers.findWrittenRanges(range), test).intersection(sectors);
  }

  private BadBlockLog findWrong(
      SectorRange range, List<SectorRange> ignored, Function<BlockChecksums, List<Long>> test)
      throws IOException {
    BlockChecksums values;
    pageReadLock.lock();
    try {
      values = retainValid(range, table.valuesOf(range, read(range, false, false)));
    } finally {
      pageReadLock.unlock();
    }
    ignored.forEach(values::clear);
    return BadBlockLog.of(
        test.apply(values).stream()
            .map(block -> SectorRange.coveringBytes(block * BLOCK_BYTES, BLOCK_BYTES))
            .toList());
  }

  PeerWrittenBlockFinder peers() {
    return peers;
  }

  /** Implements {@link PeerChecksumRequestHandler#writtenBlocks}. */
  BitSet writtenBlocks(long first, int count) {
    SectorRange range = SectorRange.coveringBytes(first * BLOCK_BYTES, (long) count * BLOCK_BYTES);
    BlockChecksums valid = BlockChecksums.none(range);
    LongStream.range(first, first + count).forEach(block -> valid.set(block, ~BlockChecksums.NONE));
    var _ = retainValid(range, valid);
    var written = new BitSet();
    for (int i = 0; i < count; i++) {
      written.set(i, valid.get(first + i) == BlockChecksums.NONE || table.mayBeWritten(first + i));
    }
    return written;
  }

  private Map<Integer, Page> read(SectorRange range, boolean readsAhead, boolean skipSlowMembers)
      throws IOException {
    Pages wanted = Pages.of(table.area(), range, readsAhead);
    int end = wanted.first + wanted.count;
    Map<Integer, Page> pages = new TreeMap<>();
    for (int page = wanted.first; page < end; ) {
      int count = Math.min(ChecksumStorage.MAX_BLOCKS, end - page);
      for (ChecksumStorage.StoredPage found : storage.readPages(page, count, skipSlowMembers)) {
        pages.put(page, found.newest());
        if (found.isDamaged() && members.current().isComplete()) {
          table.scheduleRewrite(page, cluster.isShared());
        }
        page++;
      }
    }
    return pages;
  }

  /**
   * Removes from {@code values} the checksums that might no longer match their data. A block's
   * checksum is removed if the block's chunk needs a resync. After a failed flush, all checksums
   * are removed. Call this method only after the checksums have been read. A resync discards a
   * chunk's checksums first, and only then records the chunk as in sync. Checking whether the chunk
   * needs a resync before reading its checksums could therefore give a wrong result.
   */
  BlockChecksums retainValid(SectorRange range, BlockChecksums values) {
    SectorRange inside = clampToArray(range);
    if (writes.isDurabilityInDoubt()) {
      values.clear(range);
    } else if (bitmap.hasUntrackedWrites(inside)) {
      BitmapGeometry geometry = bitmap.geometry();
      long last = (inside.end() - 1) / geometry.chunkSectors();
      for (long chunk = inside.start() / geometry.chunkSectors(); chunk <= last; chunk++) {
        var all = SectorRange.ofLength(chunk * geometry.chunkSectors(), geometry.chunkSectors());
        if (bitmap.hasUntrackedWrites(clampToArray(all))) {
          values.clear(all);
        }
      }
    }
    return values;
  }

  private SectorRange clampToArray(SectorRange range) {
    return range.intersection(SectorRange.coveringBytes(0, table.area().arrayBytes()));
  }
}
