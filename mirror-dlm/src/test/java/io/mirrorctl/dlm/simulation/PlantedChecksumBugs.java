package io.mirrorctl.dlm.simulation;

import static io.mirrorctl.dlm.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/**
 * Bugs of the checksums of an array that several nodes use. Fixed schedules find more, in {@code
 * PlantedChecksumBugsTest} of mirror-core.
 */
final class PlantedChecksumBugs {
  private PlantedChecksumBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
              "C9",
              "a takeover drops the checksum marks of the dead node",
              "core/array/internal/integrity/ArrayChecksums",
              "on.keeper().load(slot); on.keeper().replace(List.of(slot));",
              "on.keeper().replace(List.of(slot));"),
          bug(
              "C22",
              "a disk that has lost writes is believed, as its old pages agree with it",
              "core/array/internal/integrity/ChecksumStorage",
              ".max(Comparator.comparingLong(Page::number))",
              ".min(Comparator.comparingLong(Page::number))"));
}
