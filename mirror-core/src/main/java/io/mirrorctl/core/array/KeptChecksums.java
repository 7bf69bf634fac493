package io.mirrorctl.core.array;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.Verifier.WrongData;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.checksum.ReadHints;
import io.mirrorctl.core.format.ChecksumArea;
import java.util.concurrent.locks.ReentrantReadWriteLock;

/**
 * The parts that keep and use the checksums of an array, from when they are on until they are off.
 */
record KeptChecksums(
    ChecksumTable table,
    ChecksumStorage storage,
    ChecksumKeeper keeper,
    ChecksumLookup lookup,
    ChecksumCoverage coverage,
    SharedReads sharedReads,
    Verifier verifier) {

  /** For notes, and as much for cached pages, which then cover 67 GB; less in a small heap. */
  private static final long BUDGET_BYTES =
      Math.min(64 << 20, Runtime.getRuntime().maxMemory() / 16);

  /** With no page marked. */
  static KeptChecksums of(
      ChecksumArea area, ArrayParts parts, ReadRepair repair, WrongData wrongData) {
    // A shared array uses most of the cache for hints, and the rest while it holds the permit.
    long cacheBytes = parts.isShared() ? BUDGET_BYTES / 16 : BUDGET_BYTES;
    Ticker ticker = parts.env().ticker();
    var hints = new ReadHints(area.valuesPerPage(), BUDGET_BYTES - cacheBytes, ticker);
    var table = new ChecksumTable(area, BUDGET_BYTES, cacheBytes);
    var storage = new ChecksumStorage(parts, table::area);
    var pages = new ReentrantReadWriteLock();
    var lookup = new ChecksumLookup(parts, table, storage, pages.readLock());
    return new KeptChecksums(
        table,
        storage,
        new ChecksumKeeper(parts, table, storage, pages.writeLock(), hints::evict),
        lookup,
        new ChecksumCoverage(parts.cluster().slot(), table, storage, hints),
        new SharedReads(
            table,
            storage,
            hints,
            new MemberComparison(parts.members(), parts.gate(), parts.env().io()),
            new PageReadThrottle(ticker)),
        new Verifier(parts, repair, lookup, wrongData));
  }

  /** Returns the current area, which changes when the array grows. */
  ChecksumArea area() {
    return table.area();
  }
}
