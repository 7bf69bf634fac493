package io.mirrorctl.core.array;

import io.mirrorctl.core.array.Verifier.WrongData;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.format.ChecksumArea;
import java.util.concurrent.locks.ReentrantReadWriteLock;

/**
 * The parts that keep and use the checksums of an array, from when they are on until they are off.
 */
record KeptChecksums(
    ChecksumArea area,
    ChecksumTable table,
    ChecksumStorage storage,
    ChecksumKeeper keeper,
    ChecksumLookup lookup,
    Verifier verifier) {

  /** For notes, and as much for cached pages, which then cover 67 GB; less in a small heap. */
  private static final long BUDGET_BYTES =
      Math.min(64 << 20, Runtime.getRuntime().maxMemory() / 16);

  /** With no page marked. */
  static KeptChecksums of(
      ChecksumArea area, ArrayParts parts, ReadRepair repair, WrongData wrongData) {
    var table = new ChecksumTable(area, BUDGET_BYTES);
    var storage = new ChecksumStorage(parts, area);
    var pages = new ReentrantReadWriteLock();
    var lookup = new ChecksumLookup(parts, area, table, storage, pages.readLock());
    return new KeptChecksums(
        area,
        table,
        storage,
        new ChecksumKeeper(parts, area, table, storage, pages.writeLock()),
        lookup,
        new Verifier(parts, repair, lookup, wrongData));
  }
}
