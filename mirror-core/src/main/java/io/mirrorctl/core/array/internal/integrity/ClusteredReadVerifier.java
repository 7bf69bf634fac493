package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.util.concurrent.Striped;
import io.mirrorctl.core.array.internal.io.SectorAlignmentAdapter;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.checksum.ReadChecksumCache;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.Lock;

/**
 * Verifies reads from a shared array against its checksums. The verification has up to three steps:
 *
 * <ol>
 *   <li>The data is accepted if it matches the {@linkplain ReadChecksumCache cached checksum}, or
 *       if no checksum is cached.
 *   <li>Otherwise, the members' copies of the block are compared. If the copies are identical,
 *       another node has written the block and the cached checksum is merely outdated.
 *   <li>If the copies still differ in a second comparison, the block is <em>disputed</em>. A read
 *       takes cluster locks only when the copies of a block keep differing. The cluster locks stop
 *       all writes to the block until the {@link ChecksumVerifier} has determined the correct copy.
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
  private final ReadChecksumCache readCache;
  private final LocklessMirrorComparison comparison;
  private final ChecksumPageReadThrottle throttle;
  private final Striped<Lock> pageLocks = Striped.lock(64);

  ClusteredReadVerifier(
      ChecksumTable table,
      ChecksumStorage storage,
      ReadChecksumCache readCache,
      LocklessMirrorComparison comparison,
      ChecksumPageReadThrottle throttle) {
    this.table = table;
    this.storage = storage;
    this.readCache = readCache;
    this.comparison = comparison;
    this.throttle = throttle;
  }

  /**
   * Returns whether checksum pages have to be read before a range can be verified. This method does
   * not block.
   *
   * @param verifyAll whether the range must be verified even if that requires additional disk reads
   */
  boolean needsPages(SectorRange range, boolean verifyAll) {
    ChecksumArea area = table.area();
    return (verifyAll || range.lengthBytes() >= BLOCK_BYTES)
        && comparison.isPossible()
        && !readCache.hasFreshPages(area.firstPage(range), area.endPage(range))
        && (verifyAll || shouldReadAhead(range) || throttle.allowsRead());
  }

  private boolean shouldReadAhead(SectorRange range) {
    int first = table.area().firstPage(range);
    return table.area().pages() <= readCache.capacity()
        || readCache.hasFreshPages(first - 1, first);
  }

  /** Reads the checksum pages of a range if {@link #needsPages} requires them. */
  void readPagesIfNeeded(SectorRange range, boolean verifyAll) throws IOException {
    if (!needsPages(range, verifyAll)) {
      return;
    }
    // The concurrent requests of a sequential reader would all read the same pages.
    Lock lock = pageLocks.get(table.area().endPage(range));
    lock.lock();
    try {
      if (!readCache.hasFreshPages(table.area().firstPage(range), table.area().endPage(range))) {
        readPages(range);
      }
    } finally {
      lock.unlock();
    }
  }

  private void readPages(SectorRange range) throws IOException {
    ChecksumArea area = table.area();
    int page = area.firstPage(range);
    int limit =
        Math.min(
            area.pages(),
            page + (shouldReadAhead(range) ? ChecksumPageReadThrottle.READ_AHEAD_PAGES : 1));
    int end = area.endPage(range);
    while (end < limit && !readCache.hasFreshPages(end, end + 1)) {
      end++;
    }
    long startNanos = throttle.begin();
    long evictions = readCache.evictions();
    for (ChecksumStorage.StoredPage found : storage.readPages(page, end - page, true)) {
      readCache.put(page++, found.newest(), evictions);
    }
    throttle.end(startNanos);
  }

  /**
   * Returns the blocks whose data does not match their cached checksums. This method does not
   * block.
   */
  List<Long> findSuspectBlocks(long offset, ByteBuffer data) {
    BlockChecksums expected =
        readCache.checksumsOf(SectorRange.coveringBytes(offset, data.remaining()));
    if (expected.isEmpty() || !comparison.isPossible()) {
      return List.of();
    }
    List<Long> suspects = expected.mismatches(offset, data);
    suspects.removeIf(table::mayBeWritten);
    return suspects;
  }

  /**
   * Checks data against the cached checksums, and compares the members if a block does not match.
   * These checks are steps 1 and 2 in the class description. If all members hold the same data,
   * that data replaces the mismatching data in the buffer. The data must not exceed {@code
   * ReadBalancingStrategy.UNIT_BYTES}.
   *
   * @param verifyAll whether to verify all blocks regardless of the I/O cost, including blocks that
   *     the data covers only partly
   * @return the disputed blocks, which must be verified under cluster locks (step 3), if any
   */
  Optional<SectorRange> findDisputedRange(long offset, ByteBuffer data, boolean verifyAll)
      throws IOException {
    SectorRange blocks = SectorAlignmentAdapter.coveringBlocks(offset, data.remaining());
    readPagesIfNeeded(SectorRange.coveringBytes(offset, data.remaining()), verifyAll);
    boolean hasPartialBlocks =
        verifyAll
            && blocks.lengthBytes() > data.remaining()
            && comparison.isPossible()
            && !readCache.checksumsOf(blocks).isEmpty();
    if (!hasPartialBlocks) {
      List<Long> suspects = findSuspectBlocks(offset, data);
      if (suspects.isEmpty()) {
        return Optional.empty();
      }
      blocks =
          SectorRange.coveringBytes(
              suspects.getFirst() * BLOCK_BYTES,
              (suspects.getLast() - suspects.getFirst() + 1) * BLOCK_BYTES);
    }
    for (int attempt = 0; attempt < MAX_COMPARISONS; attempt++) {
      Optional<ByteBuffer> common = comparison.commonData(blocks);
      if (common.isPresent()) {
        findSuspectBlocks(blocks.startBytes(), common.get()).forEach(readCache::markOutdated);
        copyOverlap(blocks.startBytes(), common.get(), offset, data);
        return Optional.empty();
      }
    }
    return Optional.of(blocks);
  }

  /**
   * Temporarily stops verifying the given blocks if their copies still differ. Without this
   * suspension, every read of such a block would take cluster locks to attempt another repair. This
   * method is called after a repair attempt, while the cluster locks for the repair are still held.
   */
  void suspendVerificationIfUnresolved(SectorRange blocks) throws IOException {
    if (comparison.commonData(blocks).isPresent()) {
      return;
    }
    for (long at = blocks.startBytes();
        at < blocks.startBytes() + blocks.lengthBytes();
        at += BLOCK_BYTES) {
      if (comparison.commonData(SectorRange.coveringBytes(at, BLOCK_BYTES)).isEmpty()) {
        readCache.suppress(at / BLOCK_BYTES);
      }
    }
  }

  private static void copyOverlap(
      long fromOffset, ByteBuffer from, long intoOffset, ByteBuffer into) {
    long start = Math.max(fromOffset, intoOffset);
    long end = Math.min(fromOffset + from.remaining(), intoOffset + into.remaining());
    into.put(
        into.position() + (int) (start - intoOffset),
        from,
        (int) (start - fromOffset),
        (int) (end - start));
  }
}
