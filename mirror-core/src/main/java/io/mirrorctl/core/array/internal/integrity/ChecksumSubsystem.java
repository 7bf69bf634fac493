package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.format.ChecksumArea;

/**
 * The components that maintain and use the checksums of an array. These components exist only while
 * checksums are enabled.
 */
public record ChecksumSubsystem(
    ChecksumTable table,
    ChecksumStorage storage,
    ChecksumWriter writer,
    ChecksumLookup lookup,
    ChecksumCoverageTracker coverage,
    ClusteredReadVerifier clusteredVerifier,
    ChecksumVerifier verifier,
    SoleWriterChecksums soleWriter) {

  /** Returns the current area, which changes when the array grows. */
  public ChecksumArea area() {
    return table.area();
  }
}
