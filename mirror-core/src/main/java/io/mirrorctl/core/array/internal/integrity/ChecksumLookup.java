package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ChecksumControl;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.MemberWrites;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockValues;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.io.IOException;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.locks.Lock;
import java.util.stream.LongStream;

/**
 * Finds the values of blocks. What is {@linkplain #expected expected} is cheap, and can only raise
 * a suspicion. What is {@linkplain #proven proven} is read anew from all members, and may be acted
 * upon.
 *
 * <p>Threading: any thread, outside the gate. On a shared array the caller has the permit to copy,
 * and the cache was cleared when it got it.
 */
public final class ChecksumLookup {

  private final MemberChanges members;
  private final MemberWrites writes;
  private final ClusterPort cluster;

  private final WriteIntentBitmap bitmap;
  private final ChecksumTable table;
  private final ChecksumStorage storage;
  private final Lock readingPages;

  private final PageReadThrottle throttle;
  private final PeerWrites peers;

  /**
   * @param readingPages keeps pages from being written
   */
  ChecksumLookup(
      MemberChanges members,
      MemberWrites writes,
      WriteIntentBitmap bitmap,
      ClusterPort cluster,
      Env env,
      ChecksumTable table,
      ChecksumStorage storage,
      Lock readingPages) {

    this.members = members;
    this.writes = writes;
    this.cluster = cluster;

    this.bitmap = bitmap;
    this.table = table;
    this.storage = storage;
    this.readingPages = readingPages;
    this.throttle = new PageReadThrottle(env.ticker());
    this.peers = new PeerWrites(cluster, bitmap, storage);
  }

  /** The values that need no I/O; empty if a page is not in the cache. Waits for nothing. */
  Optional<BlockValues> cached(SectorRange range) {
    return table.cached(range).map(values -> counting(range, values));
  }

  /** Whether reading the pages of a client's read costs little now. Waits for nothing. */
  boolean isCheap(SectorRange range) {
    return isFollowed(range) || throttle.permits();
  }

  private boolean isFollowed(SectorRange range) {
    return table.cachesAll() || table.followsCached(range);
  }

  /** The values of a range, from the cache if it has them. */
  public BlockValues expected(SectorRange range) throws IOException {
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
    long began = throttle.begin();
    Map<Integer, Page> pages =
        read(range, isFollowed(range) ? PageReadThrottle.READ_AHEAD : 1, forClient);
    pages.replaceAll(table::cacheIfAbsent);
    BlockValues values = counting(range, table.valuesOf(range, pages));
    throttle.end(began);
    return values;
  }

  /**
   * Returns the valid values. The caller holds the range, and a window if the array is shared.
   *
   * @param isFinal whether blocks that other nodes have written are excluded. That costs a cluster
   *     lock, and is required before a copy is called incorrect
   */
  BlockValues proven(SectorRange range, boolean isFinal) throws IOException {
    List<SectorRange> written = isFinal ? peers.in(inside(range)) : List.of();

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

  /** Implements {@link ChecksumControl#writtenBlocks}. */
  BitSet writtenBlocks(long first, int count) {
    SectorRange range = SectorRange.coveringBytes(first * BLOCK_BYTES, (long) count * BLOCK_BYTES);
    BlockValues valid = BlockValues.none(range);
    LongStream.range(first, first + count).forEach(block -> valid.set(block, ~BlockValues.NONE));
    var _ = counting(range, valid);
    var written = new BitSet();
    for (int i = 0; i < count; i++) {
      written.set(i, valid.get(first + i) == BlockValues.NONE || table.isWritten(first + i));
    }
    return written;
  }

  private Map<Integer, Page> read(SectorRange range, int atLeast, boolean quickly)
      throws IOException {
    int first = table.area().firstPage(range);
    int end =
        Math.min(table.area().pages(), Math.max(table.area().endPage(range), first + atLeast));
    Map<Integer, Page> pages = new TreeMap<>();
    for (int page = first; page < end; ) {
      int count = Math.min(ChecksumStorage.MOST_BLOCKS, end - page);
      for (ChecksumStorage.Found found : storage.readPages(page, count, quickly)) {
        pages.put(page, found.newest());
        if (found.isDamaged() && members.current().isComplete()) {
          table.rewrite(page, cluster.isShared());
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
    SectorRange inside = inside(range);
    if (writes.isDoubtful()) {
      values.drop(range);
    } else if (bitmap.hasUntrackedWrites(inside)) {
      BitmapGeometry geometry = bitmap.geometry();
      long last = (inside.end() - 1) / geometry.chunkSectors();
      for (long chunk = inside.start() / geometry.chunkSectors(); chunk <= last; chunk++) {
        var all = SectorRange.ofLength(chunk * geometry.chunkSectors(), geometry.chunkSectors());
        if (bitmap.hasUntrackedWrites(inside(all))) {
          values.drop(all);
        }
      }
    }
    return values;
  }

  private SectorRange inside(SectorRange range) {
    return range.intersection(SectorRange.coveringBytes(0, table.area().arrayBytes()));
  }
}
