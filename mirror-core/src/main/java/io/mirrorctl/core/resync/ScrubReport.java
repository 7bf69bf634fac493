package io.mirrorctl.core.resync;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.Mismatch;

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
 */
public record ScrubReport(
    String action,
    boolean complete,
    long checkedSectors,
    long mismatchSectors,
    ImmutableList<Mismatch> mismatches,
    long checksumErrorSectors,
    long provenSectors) {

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
