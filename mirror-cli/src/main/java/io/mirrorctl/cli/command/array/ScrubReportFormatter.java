package io.mirrorctl.cli.command.array;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.ReportedState.OfSync;
import io.mirrorctl.node.daemon.ConsistencyCheckResult;
import io.mirrorctl.node.daemon.DamageReport;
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
            .line(
                "%s of %s %s: %s compared, %s%s"
                    .formatted(
                        result.action(),
                        array,
                        result.complete() ? "done" : "interrupted",
                        ByteSize.format(result.checkedBytes()),
                        differences(result),
                        checksumErrors(result)));
    result.mismatches().forEach(range -> report.line(text(range)));
    advice(array, result).forEach(report::line);
    return report.build();
  }

  private static boolean isRepair(ScrubResult result) {
    return OfSync.REPAIR.matches(result.action());
  }

  private static String differences(ScrubResult result) {
    if (result.mismatchBytes() == 0) {
      return "no differences";
    }
    String differing = ByteSize.format(result.mismatchBytes());
    if (isRepair(result)) {
      return differing + " differed and were made equal";
    }
    if (result.mendedBytes() == result.mismatchBytes()) {
      return differing + " differed and were repaired";
    }
    return result.mendedBytes() == 0
        ? differing + " differ"
        : "%s differed, of which %s were repaired"
            .formatted(differing, ByteSize.format(result.mendedBytes()));
  }

  private static String checksumErrors(ScrubResult result) {
    return result.checksumErrorBytes() == 0
        ? ""
        : "; %s %s their checksums on no disk"
            .formatted(
                ByteSize.format(result.checksumErrorBytes()),
                isRepair(result) ? "matched" : "match");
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

  /** Returns advice on the findings. The list is empty if no finding is based on checksums. */
  private static List<String> advice(String array, ScrubResult result) {
    List<String> advice = new ArrayList<>();
    if (result.mendedBytes() > 0) {
      result.mismatches().stream()
          .filter(range -> !range.matchesNowhere())
          .flatMap(range -> range.wrong().stream())
          .distinct()
          .forEach(disk ->
              advice.add(
                  "if %s returns corrupt data again, replace it: mirrorctl replace %s %s --with DISK"
                      .formatted(disk, array, ShellQuoter.quote(disk))));
    } else if (result.provenBytes() > 0 && !isRepair(result)) {
      advice.add("to repair the corrupt blocks: mirrorctl check %s --mend".formatted(array));
    }
    if (result.checksumErrorBytes() > 0) {
      advice.add(
          isRepair(result)
              ? "blocks without a correct copy now have new checksums, but may be damaged:"
                  + " compare the affected files with a backup"
              : ("restore the blocks without a correct copy from a backup; or accept the damage,"
                      + " which keeps one copy and discards the others and the old checksums: mirrorctl"
                      + " repair %s")
                  .formatted(array));
    }
    if (!advice.isEmpty()
        && !isRepair(result)
        && result.mismatches().stream().anyMatch(range -> range.wrong().isEmpty())) {
      advice.add(
          ("the other differences have no checksums; if you know which disk is correct,"
                  + " select it with --from. Otherwise, this keeps the copy that serves reads and"
                  + " overwrites the others: mirrorctl repair %s")
              .formatted(array));
    }
    return advice;
  }
}
