package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import java.util.List;

/**
 * What a check or repair found. What only checksums can show is left out if there is none, for the
 * sake of older readers.
 *
 * @param action check or repair
 * @param complete whether it came to the end of the array
 * @param mismatchBytes bytes of the array in which members differed
 * @param mismatches the ranges, ascending; the first 100000
 * @param checksumErrorBytes bytes that matched their checksums on no member
 * @param provenBytes those of {@code mismatchBytes} in which checksums showed the right member
 * @param mendedBytes those of {@code provenBytes} that were rewritten from that member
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
   * A range in which members differed, or did not match their checksums.
   *
   * @param firstSector of 512 bytes, from the start of the array
   * @param lastSector belongs to the range
   * @param groups disks; those in one group hold the same data
   * @param wrong the disks that did not match the checksums; none where there are no checksums
   */
  public record Range(
      long firstSector,
      long lastSector,
      List<List<String>> groups,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) List<String> wrong) {
    public Range {
      wrong = wrong == null ? List.of() : List.copyOf(wrong);
    }

    /** Whether there are checksums, and no disk matched them. */
    public boolean matchesNowhere() {
      return wrong.size() == groups.stream().mapToInt(List::size).sum();
    }
  }

  /** Whether a check has left members that differ, or data that do not match their checksums. */
  public boolean leavesFaults() {
    return mismatchBytes > mendedBytes || checksumErrorBytes > 0;
  }
}
