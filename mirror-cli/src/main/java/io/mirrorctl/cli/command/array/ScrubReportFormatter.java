package io.mirrorctl.cli.command.array;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.ConsistencyCheckResult;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.RepairResult;
import io.mirrorctl.node.daemon.ScrubResult;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;

/** Builds the report of what a check or repair found, with advice on what to do about it. */
final class ScrubReportFormatter {
  private ScrubReportFormatter() {}

  static CommandOutputReport of(Console console, String array, ScrubResult result) {
    return console.isHumanReadable() ? text(array, result) : data(array, result, List.of());
  }

  /**
   * Returns the report of a repair. The command's error gives the advice on what is left.
   *
   * @param isSalvage whether the repair has visited only the damaged blocks
   */
  static CommandOutputReport of(
      Console console, String array, RepairResult result, boolean isSalvage) {
    ScrubResult found = result.found();
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!console.isHumanReadable()) {
      return report
          .addAll(data(array, found, List.of()))
          .data("repairedBytes", result.repairedBytes())
          .data("undecidedBytes", result.undecidedBytes())
          .data("acceptedBytes", result.acceptedBytes())
          .addAll(DataDamageReportFormatter.totals(result.recorded()))
          .build();
    }
    if (isSalvage) {
      salvageLines(array, result).forEach(report::line);
      return report.build();
    }
    report.addAll(findings(array, found, differences(found, result.repairedBytes(), "made equal")));
    replacementAdvice(array, found).forEach(report::line);
    return report.build();
  }

  private static List<String> salvageLines(String array, RepairResult result) {
    ScrubResult found = result.found();
    if (found.complete() && found.checkedBytes() == 0) {
      return List.of(
          "no sectors of %1$s are listed as damaged; to search for damage: mirrorctl check %1$s"
              .formatted(array));
    }
    List<String> lines = new ArrayList<>();
    lines.add(
        "repair of %s %s: %s of listed blocks examined, %s accepted"
            .formatted(
                array,
                found.complete() ? "done" : "interrupted",
                ByteSize.format(found.checkedBytes()),
                ByteSize.format(result.acceptedBytes())));
    if (result.acceptedBytes() > 0) {
      lines.add(
          "the accepted blocks are readable, but their data may be wrong; mirrorctl check %1$s --list shows them as uncertain. Verify the affected files, and then clear the list: mirrorctl check %1$s --acknowledge"
              .formatted(array));
      result
          .recorded()
          .savedCopies()
          .ifPresent(
              directory -> lines.add("the copies that were not chosen are saved in " + directory));
    }
    return List.copyOf(lines);
  }

  static CommandOutputReport of(Console console, String array, ConsistencyCheckResult result) {
    List<DamageReport.Entry> recorded = DataDamageReportFormatter.notFoundBy(result);
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!console.isHumanReadable()) {
      return report
          .addAll(data(array, result.found(), recorded))
          .data("resumedAtBytes", result.resumedAtBytes())
          .addAll(DataDamageReportFormatter.totals(result.recorded()))
          .build();
    }
    report.addAll(text(array, result.found()));
    if (result.resumedAtBytes() > 0) {
      report.line(
          "this run continued an interrupted check at %s; to check everything again: mirrorctl check %s --restart"
              .formatted(ByteSize.format(result.resumedAtBytes()), array));
    }
    DataDamageReportFormatter.lines(array, result.recorded(), recorded).forEach(report::line);
    return report.build();
  }

  private static CommandOutputReport data(
      String array, ScrubResult result, List<DamageReport.Entry> recorded) {
    return CommandOutputReport.builder()
        .data("array", array)
        .data("action", result.action())
        .data("complete", result.complete())
        .data("checkedBytes", result.checkedBytes())
        .data("mismatchBytes", result.mismatchBytes())
        .data("mendedBytes", result.mendedBytes())
        .data("checksumErrorBytes", result.checksumErrorBytes())
        .items(
            "mismatches",
            Stream.concat(
                    result.mismatches().stream().map(ScrubReportFormatter::data),
                    recorded.stream().map(DataDamageReportFormatter::data))
                .toList())
        .build();
  }

  private static CommandOutputReport data(ScrubResult.Range range) {
    return CommandOutputReport.builder()
        .data("firstSector", range.firstSector())
        .data("lastSector", range.lastSector())
        .data("groups", range.groups())
        .data("wrong", range.wrong())
        .build();
  }

  private static CommandOutputReport text(String array, ScrubResult result) {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .addAll(findings(array, result, differences(result, result.mendedBytes(), "repaired")));
    advice(array, result).forEach(report::line);
    return report.build();
  }

  private static CommandOutputReport findings(
      String array, ScrubResult result, String differences) {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .line(
                "%s of %s %s: %s compared, %s%s"
                    .formatted(
                        result.action(),
                        array,
                        result.complete() ? "done" : "interrupted",
                        ByteSize.format(result.checkedBytes()),
                        differences,
                        checksumErrors(result)));
    result.mismatches().forEach(range -> report.line(text(range)));
    return report.build();
  }

  private static String differences(ScrubResult result, long fixedBytes, String fixed) {
    if (result.mismatchBytes() == 0) {
      return "no differences";
    }
    String differing = ByteSize.format(result.mismatchBytes());
    if (fixedBytes == result.mismatchBytes()) {
      return differing + " differed and were " + fixed;
    }
    return fixedBytes == 0
        ? differing + " differ"
        : "%s differed, of which %s were %s"
            .formatted(differing, ByteSize.format(fixedBytes), fixed);
  }

  private static String checksumErrors(ScrubResult result) {
    return result.checksumErrorBytes() == 0
        ? ""
        : "; %s match their checksums on no disk"
            .formatted(ByteSize.format(result.checksumErrorBytes()));
  }

  private static String text(ScrubResult.Range range) {
    String sectors = "  sectors %d..%d ".formatted(range.firstSector(), range.lastSector());
    if (range.groups().size() == 1) {
      return sectors + "do not match their checksum, and no disk has a different copy";
    }
    String groups =
        range.groups().stream().map(group -> String.join(" = ", group)).collect(joining(" / "));
    String verdict =
        range.matchesNowhere()
            ? "; none matches the checksum"
            : range.wrong().isEmpty() ? "" : "; wrong: " + String.join(", ", range.wrong());
    return sectors + "differ: " + groups + verdict;
  }

  private static List<String> replacementAdvice(String array, ScrubResult result) {
    return result.mismatches().stream()
        .filter(range -> result.mendedBytes() > 0 && !range.matchesNowhere())
        .flatMap(range -> range.wrong().stream())
        .distinct()
        .map(disk ->
            "if %s returns corrupt data again, replace it: mirrorctl replace %s %s --with DISK"
                .formatted(disk, array, ShellQuoter.quote(disk)))
        .toList();
  }

  /** Returns advice on a check's findings. */
  private static List<String> advice(String array, ScrubResult result) {
    List<String> advice = new ArrayList<>(replacementAdvice(array, result));
    if (result.mendedBytes() == 0 && result.provenBytes() > 0) {
      advice.add("to repair the corrupt blocks: mirrorctl check %s --mend".formatted(array));
    }
    if (result.checksumErrorBytes() > 0) {
      advice.add(DataDamageReportFormatter.advice(array, DamageReport.Kind.DAMAGED));
    }
    if (result.mismatches().stream().anyMatch(range -> range.wrong().isEmpty())) {
      advice.add(
          ("the %sdifferences have no checksums; if you know which disk is correct,"
                  + " select it with --from. Otherwise, this keeps the data on which a majority of"
                  + " the disks agree, and changes nothing else: mirrorctl repair %s")
              .formatted(advice.isEmpty() ? "" : "other ", array));
    }
    return advice;
  }
}
