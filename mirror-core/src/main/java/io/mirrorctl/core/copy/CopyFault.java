package io.mirrorctl.core.copy;

import io.mirrorctl.core.block.SectorRange;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;

/**
 * What was found to be wrong with one copy of a snapshot.
 *
 * @param location the pool and the path of the image
 * @param sectors the first ranges of 512-byte sectors that do not match the manifest
 * @param error the first error of reading the image or its manifest
 */
public record CopyFault(String location, List<SectorRange> sectors, Optional<String> error) {
  public CopyFault {
    sectors = List.copyOf(sectors);
  }

  /** Describes the fault as a clause that begins with the location. */
  public String describe() {
    String mismatch = "is damaged in sectors " + format(sectors);
    return location
        + " "
        + error
            .map(text ->
                (sectors.isEmpty() ? "" : mismatch + " and ") + "had an error (%s)".formatted(text))
            .orElse(mismatch);
  }

  /** Lists the first and the last sector of each range. */
  static String format(List<SectorRange> ranges) {
    return ranges.stream()
            .limit(DamagedSectors.MAX_LISTED)
            .map(range -> range.start() + "-" + (range.end() - 1))
            .collect(Collectors.joining(", "))
        + (ranges.size() > DamagedSectors.MAX_LISTED ? " and others" : "");
  }
}
