package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.cluster.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/**
 * Planted bugs in the checksums of an array that several nodes use. {@code PlantedChecksumBugsTest}
 * in mirror-core detects further bugs with fixed schedules.
 */
final class PlantedChecksumBugs {
  private PlantedChecksumBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
              "C9",
              "a takeover drops the checksum marks of the dead node",
              "core/array/internal/integrity/ArrayChecksumManager",
              "active.writer().loadMarks(slot); active.writer().clearAdoptedMarks(List.of(slot));",
              "active.writer().clearAdoptedMarks(List.of(slot));"),
          bug(
              "C22",
              "the oldest checksum page is used, so a disk that lost writes is trusted",
              "core/array/internal/integrity/ChecksumStorage",
              ".max(Comparator.comparingLong(Page::number))",
              ".min(Comparator.comparingLong(Page::number))"),
          bug(
              "C24",
              "other nodes keep producing CRC-32C values after a conversion",
              "core/array/internal/integrity/ArrayChecksumManager",
              "label.ifPresent(one -> subsystem.ifPresent(on -> on.soleWriter().advanceKind(one.kind())));",
              ""),
          bug(
              "C25",
              "combined values are stored in a page that earlier releases read",
              "core/checksum/ChecksumTable",
              "boolean combined = kind.combines() ||",
              "boolean combined ="));
}
