package io.mirrorctl.core.resync;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.Mismatch;

/**
 * What a check or repair found.
 *
 * @param action check or repair
 * @param complete whether it came to the end of the array
 * @param checkedSectors sectors looked at
 * @param mismatchSectors sectors in which members differed
 * @param mismatches the ranges, ascending; the first {@link #MOST_RANGES} of them
 * @param checksumErrorSectors sectors in which no member matched its checksum
 * @param provenSectors those of the sectors that differed in which checksums showed the right data
 */
public record ScrubReport(
    String action,
    boolean complete,
    long checkedSectors,
    long mismatchSectors,
    ImmutableList<Mismatch> mismatches,
    long checksumErrorSectors,
    long provenSectors) {

  /** Of an array without checksums. */
  public ScrubReport(
      String action,
      boolean complete,
      long checkedSectors,
      long mismatchSectors,
      ImmutableList<Mismatch> mismatches) {
    this(action, complete, checkedSectors, mismatchSectors, mismatches, 0, 0);
  }

  /** So many ranges are listed; all are counted. */
  public static final int MOST_RANGES = 100_000;
}
