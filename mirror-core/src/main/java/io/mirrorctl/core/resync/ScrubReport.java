package io.mirrorctl.core.resync;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.env.Api;

/**
 * The findings of a check or repair.
 *
 * @param action check or repair
 * @param complete whether the scan reached the end of the array
 * @param checkedSectors the number of sectors checked
 * @param mismatchSectors the number of sectors in which the members differed
 * @param mismatches the first {@link #MOST_RANGES} mismatched ranges, in ascending order
 * @param checksumErrorSectors the number of sectors in which no member matched its checksum
 * @param provenSectors the number of mismatched sectors for which checksums identified the correct
 *     data
 * @param repairedSectors the number of mismatched sectors that a repair has made equal
 * @param undecidedSectors the number of mismatched sectors that a repair has left unchanged,
 *     because the caller must choose a disk, or because a checksum or a majority contradicts the
 *     chosen disk. Damaged blocks are not included
 * @param acceptedSectors the number of sectors that a salvage has listed as uncertain
 * @param damagedSectors the number of sectors that are listed as damaged at the end
 */
@Api
public record ScrubReport(
    String action,
    boolean complete,
    long checkedSectors,
    long mismatchSectors,
    ImmutableList<Mismatch> mismatches,
    long checksumErrorSectors,
    long provenSectors,
    long repairedSectors,
    long undecidedSectors,
    long acceptedSectors,
    long damagedSectors) {

  /** Creates a report of a scrub that has repaired nothing and leaves no damage listed. */
  public ScrubReport(
      String action,
      boolean complete,
      long checkedSectors,
      long mismatchSectors,
      ImmutableList<Mismatch> mismatches,
      long checksumErrorSectors,
      long provenSectors) {
    this(
        action,
        complete,
        checkedSectors,
        mismatchSectors,
        mismatches,
        checksumErrorSectors,
        provenSectors,
        0,
        0,
        0,
        0);
  }

  /** Creates a report for an array without checksums. */
  public ScrubReport(
      String action,
      boolean complete,
      long checkedSectors,
      long mismatchSectors,
      ImmutableList<Mismatch> mismatches) {
    this(action, complete, checkedSectors, mismatchSectors, mismatches, 0, 0);
  }

  /**
   * The maximum number of ranges that a report lists. Mismatches beyond this limit are still
   * counted.
   */
  public static final int MOST_RANGES = 100_000;
}
