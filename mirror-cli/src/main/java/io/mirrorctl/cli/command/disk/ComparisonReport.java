package io.mirrorctl.cli.command.disk;

import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.BitmapKind;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;

/**
 * The report on a comparison of members.
 *
 * @param bytes the number of bytes compared on each member
 * @param dirty the array sectors that are marked dirty in some bitmap, and may therefore differ
 */
record ComparisonReport(
    List<ComparisonInputDisk> members,
    long bytes,
    DiskComparison.Result result,
    RangeSet<Long> dirty) {

  CommandOutputReport build() {
    long differing = result.differingSectors() * SectorRange.SECTOR_BYTES;
    long unreadable = result.unreadableSectors() * SectorRange.SECTOR_BYTES;
    long unlisted = result.rangeCount() - result.ranges().size();
    var report =
        CommandOutputReport.builder()
            .data("identical", result.identical())
            .data("sizeBytes", bytes)
            .data("skippedBytes", result.skippedBytes())
            .data("differingBytes", differing)
            .data("notReadableBytes", unreadable)
            .data("rangeCount", result.rangeCount())
            .items("ranges", result.ranges().stream().map(this::range).toList())
            .items("members", memberRows());
    if (result.identical()) {
      report.line("identical: %s on %d members".formatted(ByteSize.format(bytes), members.size()));
    } else {
      if (unlisted > 0) {
        report.line("and %d more ranges".formatted(unlisted));
      }
      if (unreadable > 0) {
        report.line(
            "not readable on every member: %s of %s; the assembled array reads these ranges from the members that have them"
                .formatted(ByteSize.format(unreadable), ByteSize.format(bytes)));
      }
      report.line(
          differing == 0
              ? "no differences in the readable data"
              : "different: %s of %s, in %d ranges%s"
                  .formatted(
                      ByteSize.format(differing),
                      ByteSize.format(bytes),
                      result.differingRanges(),
                      explanation()));
    }
    return report.build();
  }

  /**
   * Returns the last part of the summary line. This text states whether the bitmap or an unclean
   * shutdown explains the differences.
   */
  private String explanation() {
    boolean noBitmap = members.stream().allMatch(m -> m.metadata().bitmapKind() == BitmapKind.NONE);
    if (noBitmap) {
      return members.stream().allMatch(m -> m.superblock().isClean())
          ? "; this is unexpected, because the array was stopped cleanly"
          : "; the array was not stopped cleanly and is resynced at assembly";
    }
    boolean complete = result.ranges().size() == result.rangeCount();
    return complete
            && result.ranges().stream()
                .filter(DifferingRange::isDifferent)
                .allMatch(d -> coverage(d).equals("all"))
        ? "; bitmap bits cover all of them, so they are resynced at assembly"
        : "; not all of them are covered by bitmap bits: a scrub (check, repair) will find those";
  }

  private CommandOutputReport range(DifferingRange difference) {
    SectorRange sectors = difference.sectors();
    String coverage = coverage(difference);
    List<List<String>> groups = difference.identicalGroups().stream().map(this::names).toList();
    List<String> failed = names(difference.membersOf(DifferingRange.NOT_READABLE));
    List<String> bad = names(difference.membersOf(DifferingRange.BAD_BLOCK));
    List<String> details = new ArrayList<>();
    if (groups.size() > 1) {
      details.add(
          groups.stream()
              .map(group -> String.join(" = ", group))
              .collect(Collectors.joining(" / ")));
    }
    if (!failed.isEmpty()) {
      details.add("not readable on " + String.join(", ", failed));
    }
    if (!bad.isEmpty()) {
      details.add("not readable on %s (bad-block log)".formatted(String.join(", ", bad)));
    }
    return CommandOutputReport.builder()
        .line(
            "sectors %s (%s at byte %d): %s%s"
                .formatted(
                    sectors,
                    ByteSize.format(sectors.lengthBytes()),
                    sectors.startBytes(),
                    String.join("; ", details),
                    switch (coverage) {
                      case "all" -> "; bitmap bits are set";
                      case "some" -> "; bitmap bits are set for a part of it";
                      default -> "";
                    }))
        .data("firstSector", sectors.start())
        .data("lastSector", sectors.end() - 1)
        .data("offsetBytes", sectors.startBytes())
        .data("lengthBytes", sectors.lengthBytes())
        .data("agreeing", groups)
        .data("notReadable", failed)
        .data("badBlocks", bad)
        .data("dirty", coverage)
        .build();
  }

  private List<String> names(List<Integer> group) {
    return group.stream().map(member -> members.get(member).device().name()).toList();
  }

  private String coverage(DifferingRange difference) {
    var range = Range.closedOpen(difference.sectors().start(), difference.sectors().end());
    return dirty.encloses(range) ? "all" : dirty.intersects(range) ? "some" : "none";
  }

  private List<CommandOutputReport> memberRows() {
    List<CommandOutputReport> rows = new ArrayList<>();
    for (ComparisonInputDisk member : members) {
      rows.add(
          CommandOutputReport.builder()
              .data("path", member.device().name())
              .data("role", member.superblock().role())
              .data("events", member.superblock().events())
              .data("dataOffsetBytes", member.superblock().dataOffset() * SectorRange.SECTOR_BYTES)
              .build());
    }
    return rows;
  }
}
