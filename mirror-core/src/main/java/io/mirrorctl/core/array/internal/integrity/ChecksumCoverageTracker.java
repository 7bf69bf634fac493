package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.checksum.ReadChecksumCache;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.util.BitSet;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A tracker that measures how much of an array is covered by checksums. It periodically checks
 * which checksum pages other nodes have marked as outdated. It also makes a single scan of the
 * stored pages to find blocks that have no checksum, so that their checksums can be computed. A
 * block lacks a checksum if an earlier release of mirrorctl overwrote only part of the block, or if
 * the block's checksum page is damaged on all members.
 *
 * <p>Threading: one thread polls and scans; any thread may call the other methods.
 */
final class ChecksumCoverageTracker {
  /**
   * The maximum number of checksum pages that are reread in one step of the scan. A page has to be
   * reread when another node has rewritten it.
   */
  private static final int MAX_REREADS = 64;

  private final int ownSlot;
  private final ChecksumTable table;
  private final ChecksumStorage storage;
  private final ReadChecksumCache readCache;

  /**
   * The pages that other nodes had marked as outdated at the last poll. Guarded by this object's
   * monitor.
   */
  private final BitSet peerMarks = new BitSet();

  /**
   * The checksum pages that other nodes have rewritten since this node last counted their
   * checksums.
   */
  private final BitSet changedPages = new BitSet();

  private final AtomicBoolean rescanRequested = new AtomicBoolean();
  private int nextMarkBlock;
  private int nextPage;

  ChecksumCoverageTracker(
      int ownSlot, ChecksumTable table, ChecksumStorage storage, ReadChecksumCache readCache) {
    this.ownSlot = ownSlot;
    this.table = table;
    this.storage = storage;
    this.readCache = readCache;
  }

  /**
   * Polls for checksum pages that other nodes have marked as outdated. Each node stores its marks
   * in a bitmap. Each call to this method reads the next block of those bitmaps.
   */
  void pollMarks() throws IOException {
    nextMarkBlock %= table.area().markBlocks();
    pollMarks(nextMarkBlock++);
  }

  private void pollMarks(int index) throws IOException {
    BitSet marks = storage.readOtherMarks(ownSlot, index);
    int first = index * MARKS_PER_BLOCK;
    synchronized (this) {
      BitSet removed = peerMarks.get(first, first + MARKS_PER_BLOCK);
      removed.andNot(marks);
      removed.stream()
          .map(mark -> first + mark)
          .forEach(page -> {
            peerMarks.clear(page);
            changedPages.set(page);
            readCache.evict(page);
          });
      marks.stream().forEach(mark -> peerMarks.set(first + mark));
    }
  }

  /** Records that another node has marked the given page and all later pages as outdated. */
  synchronized void recordPeerMarksFrom(int firstPage) {
    peerMarks.set(firstPage, table.area().pages());
  }

  private synchronized boolean isMarkedByPeer(int page) {
    return peerMarks.get(page);
  }

  /** Restarts the scan at the first page. */
  void rescan() {
    rescanRequested.set(true);
  }

  /** Searches the next batch of stored pages for missing checksums. */
  void scan(boolean isShared) throws IOException {
    for (int page : changedPages.stream().limit(MAX_REREADS).toArray()) {
      table.countGaps(page, storage.readPages(page, 1).getFirst().newest());
      changedPages.clear(page);
    }
    if (rescanRequested.getAndSet(false)) {
      nextPage = 0;
    }
    int count = Math.min(ChecksumStorage.MAX_BLOCKS, table.area().pages() - nextPage);
    count = Math.min(count, MARKS_PER_BLOCK - nextPage % MARKS_PER_BLOCK);
    if (count == 0) {
      return;
    }
    if (isShared) {
      pollMarks(nextPage / MARKS_PER_BLOCK);
    }
    // Take this snapshot first, because a page whose checksums are computed during the read would
    // appear to have none.
    BitSet unknown = table.unknownPages();
    for (ChecksumStorage.StoredPage found : storage.readPages(nextPage, count)) {
      if (!unknown.get(nextPage) && !isMarkedByPeer(nextPage)) {
        table.invalidateGaps(nextPage, found.newest());
      }
      nextPage++;
    }
  }

  /**
   * Returns the number of bytes that have checksums. A page that another node has marked as
   * outdated counts as having no checksums.
   *
   * @param storedOnly whether to omit unstored checksums, which other nodes cannot use
   */
  synchronized long coveredBytes(boolean storedOnly) {
    ChecksumArea area = table.area();
    long uncovered = table.uncoveredBlocks(peerMarks) + (storedOnly ? table.unstoredBlocks() : 0);
    return uncovered >= area.blocks() ? 0 : area.arrayBytes() - uncovered * BLOCK_BYTES;
  }

  /**
   * Returns whether all nodes have finished computing checksums. A block that differs between the
   * members stays without a checksum.
   */
  synchronized boolean isComplete() {
    return peerMarks.isEmpty() && table.nextPageToCompute(0) < 0;
  }
}
