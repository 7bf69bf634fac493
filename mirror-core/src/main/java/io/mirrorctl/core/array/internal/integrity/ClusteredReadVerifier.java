package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.util.concurrent.Striped;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.checksum.ReadChecksumCache;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.Lock;

/**
 * Verifies reads from a shared array against its checksums. The verification has up to three steps:
 *
 * <ol>
 *   <li>The data is accepted if it matches this node's unstored checksum or the {@linkplain
 *       ReadChecksumCache cached one}, or if the block has no checksum.
 *   <li>Otherwise, the members' copies of the block are compared. Identical copies are accepted if
 *       they match a newer checksum, or if another node has written there.
 *   <li>Otherwise, the block is <em>disputed</em>. Cluster locks stop all writes to the block until
 *       the {@link ChecksumVerifier} has determined the correct copy. Only that step fails a read.
 * </ol>
 *
 * <p>Offsets are in bytes from the start of the array. Data starts at each buffer's current
 * position, and the position is left unchanged.
 *
 * <p>Threading: any thread.
 */
final class ClusteredReadVerifier {
  private static final int MAX_COMPARISONS = 2;

  private final ChecksumTable table;
  private final ChecksumStorage storage;
  private final ChecksumLookup lookup;
  private final ReadChecksumCache readCache;
  private final LocklessMirrorComparison comparison;
  private final Striped<Lock> groupLocks = Striped.lock(64);

  ClusteredReadVerifier(
      ChecksumTable table,
      ChecksumStorage storage,
      ChecksumLookup lookup,
      ReadChecksumCache readCache,
      LocklessMirrorComparison comparison) {
    this.table = table;
    this.storage = storage;
    this.lookup = lookup;
    this.readCache = readCache;
    this.comparison = comparison;
  }

  /** Returns whether {@link #expected} would read checksum pages. This method does not block. */
  boolean needsPages(SectorRange range) {
    return !readCache.hasFreshPages(table.area().firstPage(range), table.area().endPage(range));
  }

  /** Returns the result of {@link #expected}, unless it needs I/O. */
  Optional<BlockChecksums> cached(SectorRange range) {
    return table
        .withChanges(() -> readCache.freshChecksumsOf(range))
        .map(values -> lookup.retainValid(range, values));
  }

  /** Returns the checksums that a range has unless another node has written it recently. */
  BlockChecksums expected(SectorRange range) throws IOException {
    Optional<BlockChecksums> cached = cached(range);
    if (cached.isPresent()) {
      return cached.get();
    }
    // Concurrent requests would all read the same pages.
    Lock lock = groupLocks.get(table.area().firstPage(range) / ChecksumLookup.READ_AHEAD_PAGES);
    lock.lock();
    try {
      cached = cached(range);
      return cached.isPresent() ? cached.get() : load(range, shouldReadAhead(range));
    } finally {
      lock.unlock();
    }
  }

  private boolean shouldReadAhead(SectorRange range) {
    int first = table.area().firstPage(range);
    return table.area().pages() <= readCache.capacity()
        || readCache.hasFreshPages(first - 1, first);
  }

  private BlockChecksums load(SectorRange range, boolean readsAhead) throws IOException {
    ChecksumLookup.Pages wanted = ChecksumLookup.Pages.of(table.area(), range, readsAhead);
    BlockChecksums unstored = withChanges(BlockChecksums.none(range));
    long evictions = readCache.evictions();
    List<Page> pages =
        storage.readPages(wanted.first(), wanted.count(), true).stream()
            .map(ChecksumStorage.StoredPage::newest)
            .toList();
    BlockChecksums values = withChanges(readCache.put(wanted.first(), pages, evictions, range));
    // A checksum that was stored during the read is neither in the table nor in these pages.
    for (long block = values.firstBlock(); block < values.endBlock(); block++) {
      if (values.get(block) == BlockChecksums.NONE) {
        values.set(block, unstored.get(block));
      }
    }
    return lookup.retainValid(range, values);
  }

  private BlockChecksums withChanges(BlockChecksums stored) {
    return table.withChanges(() -> Optional.of(stored)).orElseThrow();
  }

  /**
   * Performs steps 1 and 2 without a cluster lock. If the members hold data that step 2 accepts, it
   * replaces the mismatching data in the buffer. The data must not exceed {@code
   * ReadBalancingStrategy.UNIT_BYTES}.
   *
   * @return the blocks that remain unexplained, if any
   */
  Optional<SectorRange> findDisputedRange(long offset, ByteBuffer data) throws IOException {
    List<Long> suspects =
        expected(SectorRange.coveringBytes(offset, data.remaining())).mismatches(offset, data);
    if (suspects.isEmpty()) {
      return Optional.empty();
    }
    SectorRange blocks =
        SectorRange.coveringBytes(
            suspects.getFirst() * BLOCK_BYTES,
            (suspects.getLast() - suspects.getFirst() + 1) * BLOCK_BYTES);
    return compare(blocks, offset, data) ? Optional.empty() : Optional.of(blocks);
  }

  /**
   * Returns whether a block may have a checksum that this node ignores because of another node's
   * write. This method does not block.
   */
  boolean isIgnored(SectorRange block) {
    long number = block.startBytes() / BLOCK_BYTES;
    return readCache.isIgnored(number) && !table.mayBeWritten(number);
  }

  /**
   * Returns whether any copy of a block needs step 3 before a partial write. That write discards
   * the checksum for good, so only an exact report of another node's write excuses a mismatch. The
   * caller must hold no range lock.
   */
  boolean isAnyCopyDisputed(SectorRange block) throws IOException {
    if (isIgnored(block)) {
      readCache.evict(table.area().firstPage(block));
    }
    BlockChecksums values = expected(block);
    return !values.isEmpty()
        && comparison
            .commonData(block)
            .filter(common -> !values.contradicts(block.startBytes(), common.data()))
            .isEmpty()
        && lookup.peers().findWrittenRanges(block).stream().noneMatch(block::overlaps);
  }

  /**
   * Repeats step 2 for a single copy, after asking the other nodes which blocks they have written.
   * This takes the token, but neither suspends writes nor interrupts a rebuild as step 3 does. The
   * caller must hold no range lock.
   *
   * @return whether the dispute is settled
   */
  boolean askPeers(SectorRange blocks, long offset, ByteBuffer into) throws IOException {
    if (comparison.hasSeveralCopies()) {
      return false;
    }
    // The reply also spares the queries for the neighboring blocks.
    long start = blocks.startBytes() & -ReadBalancingStrategy.UNIT_BYTES;
    SectorRange unit =
        SectorRange.coveringBytes(start, ReadBalancingStrategy.UNIT_BYTES)
            .intersection(SectorRange.coveringBytes(0, table.area().blocks() * BLOCK_BYTES));
    for (SectorRange written : lookup.peers().findWrittenRanges(unit)) {
      for (long block : ChecksumBlockSectorConverter.blocksWithin(written.intersection(unit))) {
        readCache.ignore(block);
      }
    }
    return compare(blocks, offset, into);
  }

  private boolean compare(SectorRange blocks, long offset, ByteBuffer into) throws IOException {
    for (int attempt = 0; attempt < MAX_COMPARISONS; attempt++) {
      Optional<LocklessMirrorComparison.Common> common = comparison.commonData(blocks);
      if (common.isPresent()) {
        boolean isAccepted = isExplained(blocks, common.get());
        if (isAccepted) {
          ChecksumBlockSectorConverter.copyOverlap(
              blocks.startBytes(), common.get().data(), offset, into);
        }
        return isAccepted;
      }
    }
    return false;
  }

  private boolean isExplained(SectorRange blocks, LocklessMirrorComparison.Common common)
      throws IOException {
    for (long block : expected(blocks).mismatches(blocks.startBytes(), common.data())) {
      if (common.copies() < 2 || !hasPeerWrites(table.area().pageOf(block))) {
        // A node stores its pages before it removes their marks, so the pages are read last.
        return !load(blocks, false).contradicts(blocks.startBytes(), common.data());
      }
      readCache.ignore(block);
    }
    return true;
  }

  private boolean hasPeerWrites(int page) throws IOException {
    if (readCache.hasPeerWrites(page)) {
      return true;
    }
    boolean isCovered = lookup.peers().isCovered(table.area().rangeOf(page));
    if (isCovered) {
      readCache.recordPeerWrites(page);
    }
    return isCovered;
  }

  /**
   * Adopts the result of step 3, so that the next read of a block without a valid checksum takes no
   * cluster locks.
   */
  void ignoreInvalid(SectorRange blocks, BlockChecksums valid) {
    for (long block : ChecksumBlockSectorConverter.blocksWithin(blocks)) {
      if (valid.get(block) == BlockChecksums.NONE) {
        readCache.ignore(block);
      }
    }
  }

  /** Frees the cached pages that have not been used since the previous call. */
  void evictUnused() {
    readCache.evictUnused();
  }
}
