package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.node.daemon.ConsistencyCheckResult;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.DamageReport.Entry;
import io.mirrorctl.node.daemon.DamageReport.Kind;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/**
 * A formatter for the data damage that has been recorded for an array. The output includes advice.
 */
final class DataDamageReportFormatter {
  private DataDamageReportFormatter() {}

  /** Returns the output of {@code check --list}. */
  static CommandOutputReport list(Console console, String array, DamageReport recorded) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!console.isHumanReadable()) {
      return report
          .data("array", array)
          .addAll(totals(recorded))
          .data("checkPositionBytes", recorded.checkPositionBytes())
          .items(
              "members",
              recorded.wrongBlocks().entrySet().stream()
                  .map(disk ->
                      CommandOutputReport.builder()
                          .data("path", disk.getKey())
                          .data("wrongBlocks", disk.getValue())
                          .build())
                  .toList())
          .items(
              "mismatches",
              recorded.entries().stream().map(DataDamageReportFormatter::data).toList())
          .build();
    }
    if (recorded.entries().isEmpty()) {
      report.line("no damage is recorded for " + array);
    }
    lines(array, recorded, recorded.entries()).forEach(report::line);
    recorded
        .wrongBlocks()
        .forEach((disk, blocks) -> {
          if (blocks > 0) {
            report.line("corrupt blocks returned by %s so far: %d".formatted(disk, blocks));
          }
        });
    if (recorded.checkPositionBytes() > 0) {
      report.line(
          "the last check was interrupted; the next one continues at "
              + ByteSize.format(recorded.checkPositionBytes()));
    }
    return report.build();
  }

  /** Returns the recorded damage entries that the given check result does not already include. */
  static List<Entry> notFoundBy(ConsistencyCheckResult result) {
    BadBlockLog found =
        BadBlockLog.of(
                result.found().mismatches().stream()
                    .map(range -> new SectorRange(range.firstSector(), range.lastSector() + 1))
                    .toList())
            .alignedTo(ChecksumArea.BLOCK_BYTES / SectorRange.SECTOR_BYTES);
    return result.recorded().entries().stream()
        .filter(entry -> {
          var sectors = new SectorRange(entry.firstSector(), entry.lastSector() + 1);
          return entry.kind() == Kind.UNCERTAIN
              || found.ranges().stream().noneMatch(range -> range.contains(sectors));
        })
        .toList();
  }

  static CommandOutputReport totals(DamageReport recorded) {
    return CommandOutputReport.builder()
        .data("damagedBytes", recorded.bytes(Kind.DAMAGED))
        .data("differingBytes", recorded.bytes(Kind.DIFFERING))
        .data("uncertainBytes", recorded.bytes(Kind.UNCERTAIN))
        .data("savedCopies", recorded.savedCopies().orElse(null))
        .build();
  }

  static CommandOutputReport data(Entry entry) {
    return CommandOutputReport.builder()
        .data("firstSector", entry.firstSector())
        .data("lastSector", entry.lastSector())
        .data("groups", List.of())
        .data("wrong", List.of())
        .data("recorded", entry.kind().name().toLowerCase(Locale.ROOT))
        .build();
  }

  /**
   * Returns lines that describe the given damage entries and then give advice for each kind of
   * damage.
   */
  static List<String> lines(String array, DamageReport recorded, List<Entry> entries) {
    if (entries.isEmpty()) {
      return List.of();
    }
    List<String> lines = new ArrayList<>(List.of("recorded findings of %s:".formatted(array)));
    for (Entry entry : entries) {
      lines.add(
          "  sectors %d..%d %s"
              .formatted(entry.firstSector(), entry.lastSector(), describe(entry.kind())));
    }
    entries.stream()
        .map(Entry::kind)
        .distinct()
        .sorted()
        .forEach(kind -> lines.add(advice(array, kind)));
    if (recorded.bytes(Kind.UNCERTAIN) > 0) {
      recorded
          .savedCopies()
          .ifPresent(
              directory -> lines.add("the copies that were not chosen are saved in " + directory));
    }
    return List.copyOf(lines);
  }

  private static String describe(Kind kind) {
    return switch (kind) {
      case DAMAGED -> "are damaged: no disk matched the checksum";
      case DIFFERING -> "differ between the disks";
      case UNCERTAIN -> "are uncertain: a recovery or a salvage kept a copy without proof";
    };
  }

  static String advice(String array, Kind kind) {
    return switch (kind) {
      case DAMAGED ->
          "reads of damaged sectors fail; bring back any missing copy, or restore the affected files from a backup. As a last resort, salvage the damaged data, with --force if a copy is still missing: mirrorctl repair %s --accept"
              .formatted(array);
      case DIFFERING ->
          "to repair the differences where checksums identify the correct copy: mirrorctl check %s --mend"
              .formatted(array);
      case UNCERTAIN ->
          "uncertain sectors are normal where a crash interrupted a write, but salvaged ones may hold wrong data; verify the affected files, and then clear the list: mirrorctl check %s --acknowledge"
              .formatted(array);
    };
  }

  /**
   * Returns whether the report contains a fault, which makes the command exit with status 1. An
   * entry does not count as a fault if it only states that the correct copy of a sector is unknown.
   */
  static boolean hasFaults(DamageReport recorded) {
    return recorded.entries().stream().anyMatch(entry -> entry.kind() != Kind.UNCERTAIN);
  }
}
