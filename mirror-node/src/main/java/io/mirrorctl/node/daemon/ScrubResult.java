package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import java.util.List;

/**
 * The findings of a check or repair. For compatibility with older clients, the fields that depend
 * on checksums are omitted when they are empty.
 *
 * @param action check or repair
 * @param complete whether the operation reached the end of the array
 * @param mismatchBytes the number of bytes in which the members differed
 * @param mismatches the first 100000 ranges, in ascending order
 * @param checksumErrorBytes the number of bytes for which no member matched the checksums
 * @param provenBytes the part of {@code mismatchBytes} for which checksums identified the correct
 *     member
 * @param mendedBytes the part of {@code provenBytes} that was repaired from the correct member
 */
public record ScrubResult(
    String action,
    boolean complete,
    long checkedBytes,
    long mismatchBytes,
    List<Range> mismatches,
    @JsonInclude(JsonInclude.Include.NON_DEFAULT) long checksumErrorBytes,
    @JsonInclude(JsonInclude.Include.NON_DEFAULT) long provenBytes,
    @JsonInclude(JsonInclude.Include.NON_DEFAULT) long mendedBytes) {

  /**
   * A range in which the members differed or did not match their checksums.
   *
   * @param firstSector the first 512-byte sector, counted from the start of the array
   * @param lastSector the last sector, inclusive
   * @param groups the disks, grouped by identical contents
   * @param wrong the disks that did not match the checksums; empty if there are no checksums
   */
  public record Range(
      long firstSector,
      long lastSector,
      List<List<String>> groups,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) List<String> wrong) {
    public Range {
      wrong = wrong == null ? List.of() : List.copyOf(wrong);
    }

    /** Returns whether the range has checksums and no disk's data matched them. */
    public boolean matchesNowhere() {
      return wrong.size() == groups.stream().mapToInt(List::size).sum();
    }
  }

  /** Returns whether mismatches or checksum errors remain after a check. */
  public boolean leavesFaults() {
    return mismatchBytes > mendedBytes || checksumErrorBytes > 0;
  }
}
