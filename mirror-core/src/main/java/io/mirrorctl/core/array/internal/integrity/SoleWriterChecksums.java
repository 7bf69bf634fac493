package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.checksum.PartialBlockCollector;
import io.mirrorctl.core.checksum.ReadChecksumCache;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * The checksums that a node of a shared array knows because no other node writes. The time for
 * which the cluster guarantees this is a <em>period</em>. During a period, the node records
 * checksums from the data that it writes, and can tell which checksums describe every in-sync
 * member. The rules are numbered as in docs/protocols/sole-writer.md.
 *
 * <p>Threading: any thread. Only {@link #findPeerPages} blocks.
 */
public final class SoleWriterChecksums {
  private static final ByteBuffer ZEROES = ByteBuffer.allocate(BLOCK_BYTES).asReadOnlyBuffer();

  /** The pages of a checksum area that the bits or marks of other slots cover. */
  private record PeerPages(ChecksumArea area, BitSet pages) {}

  /** Written data that covers only part of a block. */
  private record Piece(long offset, ByteBuffer data) {}

  /** A function that returns part of a write's data. */
  private interface DataSource {
    ByteBuffer slice(long offset, int length);
  }

  /** The state of one period. Instances are compared by identity. */
  private static final class Period {
    /** Guarded by the monitor of the enclosing {@link SoleWriterChecksums}. */
    private final PartialBlockCollector pieces = new PartialBlockCollector();

    /** The excluded pages, or null until the other slots have been read. */
    private volatile @Nullable PeerPages excluded;
  }

  private final ChecksumTable table;
  private final ReadChecksumCache readCache;
  private final ChecksumLookup lookup;
  private final WriteIntentBitmap bitmap;

  /** The lock that keeps an earlier reading of the other slots from replacing a later one. */
  private final ReentrantLock peerPagesLock = new ReentrantLock();

  /** The current period, if any. Changed only under this object's monitor. */
  private volatile @Nullable Period current;

  SoleWriterChecksums(
      ChecksumTable table,
      ReadChecksumCache readCache,
      ChecksumLookup lookup,
      WriteIntentBitmap bitmap) {
    this.table = table;
    this.readCache = readCache;
    this.lookup = lookup;
    this.bitmap = bitmap;
  }

  public boolean isInPeriod() {
    return current != null;
  }

  /** Begins a period. No other node may write until {@link #endPeriod} has returned. */
  public synchronized void beginPeriod() {
    table.invalidateUnstored(); // N3: another node may have written since these were computed.
    current = new Period();
  }

  /**
   * Advances the table's kind, and discards the notes that a conversion on another node would miss.
   */
  synchronized void advanceKind(ChecksumKind kind) {
    boolean hasOldNotes = isInPeriod() && kind.combines() && !table.kind().combines();
    table.advanceKind(kind);
    if (hasOldNotes) {
      beginPeriod();
    }
  }

  /** Ends the period, if there is one. */
  public synchronized void endPeriod() {
    if (current != null) {
      current = null;
      table.invalidateUnstored(); // N3
    }
  }

  /** Discards the checksums that are not stored yet, unless a period keeps them valid. */
  synchronized void discardUnprotectedNotes() {
    if (current == null) {
      table.invalidateUnstored();
    }
  }

  /**
   * Returns whether this node has notes that it can store, and that the period's end would void.
   */
  public boolean hasNotes() {
    return isInPeriod() && table.nextPendingPage(0) >= 0;
  }

  /**
   * Prepares for a write whose range the caller has locked.
   *
   * @param data the data that the members will receive, which must not change until the result has
   *     run
   * @return the action to run when all members have the data
   */
  Runnable beforeWrite(long offset, ByteBuffer data) {
    ChecksumKind kind = table.kind();
    Runnable record =
        beforeChange(
            SectorRange.coveringBytes(offset, data.remaining()),
            BlockChecksums.of(kind, offset, data),
            (at, length) -> data.slice(data.position() + (int) (at - offset), length));
    return kind == table.kind() ? record : () -> {};
  }

  /** Prepares for a write of zeroes; see {@link #beforeWrite}. */
  Runnable beforeZeroing(SectorRange range) {
    return beforeChange(
        range, BlockChecksums.ofZeroes(range), (_, length) -> ZEROES.slice(0, length));
  }

  private Runnable beforeChange(SectorRange range, BlockChecksums values, DataSource data) {
    List<Piece> pieces = piecesOf(range, data);
    Period period;
    synchronized (this) {
      period = current;
      forgetPieces(range);
      table.invalidateUntilWritten(range);
    }
    return () -> recordWritten(period, values, pieces);
  }

  /** Returns the parts at both ends of a write that do not fill their blocks. */
  private static List<Piece> piecesOf(SectorRange range, DataSource data) {
    long start = range.startBytes();
    long end = start + range.lengthBytes();
    long headEnd = Math.min(end, Math.ceilDiv(start, BLOCK_BYTES) * BLOCK_BYTES);
    long tailStart = Math.max(headEnd, end / BLOCK_BYTES * BLOCK_BYTES);
    List<Piece> pieces = new ArrayList<>(0);
    if (start < headEnd) {
      pieces.add(new Piece(start, data.slice(start, (int) (headEnd - start))));
    }
    if (tailStart < end) {
      pieces.add(new Piece(tailStart, data.slice(tailStart, (int) (end - tailStart))));
    }
    return pieces;
  }

  private synchronized void recordWritten(
      @Nullable Period period, BlockChecksums values, List<Piece> pieces) {
    if (period == null || period != current) {
      return; // N1: the blocks stay stale.
    }
    table.recordWritten(values);
    for (Piece piece : pieces) {
      period.pieces.add(table.kind(), piece.offset, piece.data).ifPresent(table::recordWritten);
    }
  }

  /** Forgets the collected pieces of partly written blocks, whose data may change (N2). */
  synchronized void forgetPieces(SectorRange range) {
    if (current != null) {
      current.pieces.forget(range);
    }
  }

  /**
   * Reads which pages the other slots cover, unless none was left at the previous reading. Stored
   * checksums are not used until this method has run.
   */
  public void findPeerPages() throws IOException {
    peerPagesLock.lock();
    try {
      Period period = current;
      if (period == null) {
        return;
      }
      ChecksumArea area = table.area();
      BitSet released = excludedPages(period, area);
      if (released.isEmpty()) {
        return;
      }
      BitSet pages = lookup.peers().findCoveredPages();
      released.andNot(pages);
      if (!released.isEmpty()) {
        readCache.evict(released); // R4: another node may have stored these pages.
      }
      period.excluded = new PeerPages(area, pages);
    } finally {
      peerPagesLock.unlock();
    }
  }

  private static BitSet excludedPages(Period period, ChecksumArea area) {
    var pages = new BitSet();
    PeerPages excluded = period.excluded;
    if (excluded != null && excluded.area.equals(area)) {
      pages.or(excluded.pages);
    } else {
      pages.set(0, area.pages());
    }
    return pages;
  }

  /**
   * Returns the checksums that describe the data of every in-sync member at this moment, by rules
   * R1 to R4. The result is empty unless every block of the range has such a checksum.
   */
  Optional<BlockChecksums> provenChecksums(SectorRange blocks) {
    Period period = current;
    // A resync voids checksums when it ends, so it must have ended before they are looked up.
    if (period == null || bitmap.hasUntrackedWrites(blocks)) {
      return Optional.empty();
    }
    return table
        .withChanges(() -> Optional.of(storedChecksums(period, blocks)))
        .map(values -> lookup.retainValid(blocks, values))
        .filter(valid -> valid.isComplete() && period == current);
  }

  /** Returns whether no other node has written, or can write, the blocks of a stored page. */
  boolean isOnlyWriterOf(int page) {
    Period period = current;
    PeerPages excluded = period == null ? null : period.excluded;
    return excluded != null && excluded.area.equals(table.area()) && !excluded.pages.get(page);
  }

  private BlockChecksums storedChecksums(Period period, SectorRange blocks) {
    PeerPages excluded = period.excluded;
    ChecksumArea area = table.area();
    if (excluded == null || !excluded.area.equals(area)) {
      return BlockChecksums.none(blocks);
    }
    BlockChecksums stored =
        readCache.freshChecksumsOf(blocks).orElseGet(() -> BlockChecksums.none(blocks));
    for (int page = area.firstPage(blocks); page < area.endPage(blocks); page++) {
      if (excluded.pages.get(page)) {
        stored.clear(area.rangeOf(page));
      }
    }
    return stored;
  }
}
