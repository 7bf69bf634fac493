package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;

/**
 * Finds the blocks of a shared array that another node may have written since their checksums were
 * stored. The stored checksum of a rewritten block might still describe the old data, so that
 * checksum cannot identify the correct copy.
 *
 * <p>A node's on-disk bitmap slot shows only roughly where the node has written: it lists dirty
 * chunks and outdated checksum pages. To learn the exact blocks, this class queries that node. A
 * node does not reply if it is dead, is leaving or runs an earlier release. If a node does not
 * reply, it is assumed to have written every block in its dirty chunks and outdated pages.
 *
 * <p>Threading: may be called from any thread that is not inside the {@code MemberIoQuiesceGate}.
 */
final class PeerWrittenBlockFinder {
  private final ClusterPort cluster;
  private final WriteIntentBitmap bitmap;
  private final ChecksumStorage storage;

  PeerWrittenBlockFinder(ClusterPort cluster, WriteIntentBitmap bitmap, ChecksumStorage storage) {
    this.cluster = cluster;
    this.bitmap = bitmap;
    this.storage = storage;
  }

  /**
   * Returns the parts of the given range that other nodes may have written. The result may include
   * extra blocks but never omits a written block, provided that the caller holds a resync window
   * for the range. This method reads each slot's list of outdated checksum pages, and blocks
   * takeovers while it does so. A concurrent takeover would move entries between slots, and the
   * scan could miss those entries.
   */
  List<SectorRange> findWrittenRanges(SectorRange range) throws IOException {
    List<SectorRange> written = new ArrayList<>();
    if (cluster.isShared() && !range.isEmpty()) {
      cluster.exclusively(() -> collect(range, written));
    }
    return written;
  }

  /**
   * Returns the checksum pages that a bit or a mark of another slot covers. The caller must ensure
   * that no takeover occurs during the call.
   */
  BitSet findCoveredPages() throws IOException {
    ChecksumArea area = storage.area();
    var all = new SectorRange(0, bitmap.geometry().syncSizeSectors());
    var pages = new BitSet();
    for (int slot = 0; slot < area.slots(); slot++) {
      if (slot != cluster.slot()) {
        // The bits come first, for the reason given in writtenBy.
        dirtyIn(slot, all).forEach(chunk -> pages.set(area.firstPage(chunk), area.endPage(chunk)));
        pages.or(storage.readMarks(slot));
      }
    }
    return pages;
  }

  /**
   * Returns whether a bit or a mark of another slot covers part of a range. This method takes no
   * lock, so it can miss those that a takeover is moving.
   */
  boolean isCovered(SectorRange range) throws IOException {
    for (int slot = 0; slot < storage.area().slots(); slot++) {
      if (slot != cluster.slot()
          && !(dirtyIn(slot, range).isEmpty() && markedIn(slot, range).isEmpty())) {
        return true;
      }
    }
    return false;
  }

  private void collect(SectorRange range, List<SectorRange> written) throws IOException {
    for (int slot = 0; slot < storage.area().slots(); slot++) {
      if (slot != cluster.slot()) {
        written.addAll(writtenBy(slot, range));
      }
    }
  }

  private List<SectorRange> writtenBy(int slot, SectorRange range) throws IOException {
    // Read the bitmap bits before the outdated-page marks. Otherwise, a sweep between the two reads
    // would hide a write.
    List<SectorRange> possiblyWritten = new ArrayList<>();
    possiblyWritten.addAll(dirtyIn(slot, range));
    possiblyWritten.addAll(markedIn(slot, range));
    if (possiblyWritten.isEmpty()) {
      return possiblyWritten;
    }
    long first = range.startBytes() / BLOCK_BYTES;
    long end = Math.ceilDiv(range.startBytes() + range.lengthBytes(), BLOCK_BYTES);
    return cluster
        .writtenBlocks(slot, first, (int) (end - first))
        .map(reply -> rangesOf(first, reply))
        .orElse(possiblyWritten);
  }

  private static List<SectorRange> rangesOf(long first, BitSet blocks) {
    return blocks.stream()
        .mapToObj(index -> SectorRange.coveringBytes((first + index) * BLOCK_BYTES, BLOCK_BYTES))
        .toList();
  }

  private List<SectorRange> dirtyIn(int slot, SectorRange range) throws IOException {
    BitmapGeometry geometry = bitmap.geometry();
    return storage.dirtyChunks(slot, geometry.firstChunk(range), geometry.lastChunk(range)).stream()
        .mapToObj(geometry::chunkRange)
        .toList();
  }

  private List<SectorRange> markedIn(int slot, SectorRange range) throws IOException {
    ChecksumArea area = storage.area();
    List<SectorRange> marked = new ArrayList<>();
    var marks = new BitSet();
    for (int page = area.firstPage(range); page < area.endPage(range); page++) {
      if (page == area.firstPage(range) || page % MARKS_PER_BLOCK == 0) {
        marks = storage.readMarks(slot, page / MARKS_PER_BLOCK);
      }
      if (marks.get(page % MARKS_PER_BLOCK)) {
        marked.add(area.rangeOf(page));
      }
    }
    return marked;
  }
}
