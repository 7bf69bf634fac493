package io.mirrorctl.cli.command.base;

import com.google.common.base.Strings;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.DurationFormatter;
import io.mirrorctl.cli.output.OutputSeverity;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.health.ProblemGroup;
import java.time.Instant;
import java.time.ZoneId;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The renderer of the problem list that the {@code status} and {@code why} commands print. */
public final class HealthReportFormatter {
  private static final String INDENT = " ".repeat(10);

  /** The largest number of volumes whose similar problems are shown separately. */
  private static final int MAX_SIMILAR = 3;

  private static final DateTimeFormatter TIME =
      DateTimeFormatter.ofPattern("yyyy-MM-dd HH:mm:ss").withZone(ZoneId.systemDefault());

  private HealthReportFormatter() {}

  /**
   * Returns a report of the node's problems. The human-readable form is empty if nothing is wrong.
   */
  public static CommandOutputReport of(Health health, Console console) {
    return of(health, PoolOverview.NONE, console);
  }

  /**
   * Returns a report of the node's problems, whose human-readable form shows a problem that many
   * volumes have only once.
   */
  public static CommandOutputReport of(Health health, PoolOverview pools, Console console) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!console.isHumanReadable()) {
      return report
          .data("health", health.status())
          .items("problems", health.problems().stream().map(HealthReportFormatter::data).toList())
          .data("stale", health.stale())
          .build();
    }
    Map<Problem, List<String>> effects = new LinkedHashMap<>();
    ProblemGroup.of(health.problems())
        .forEach(one -> effects.put(one.problem(), one.effectLines()));
    for (List<Problem> group : group(List.copyOf(effects.keySet()), pools)) {
      Problem problem = group.getFirst();
      long age = Math.max(0, Env.system().wallClock().millis() - problem.since().toEpochMilli());
      String reporters =
          problem.nodes().equals(List.of(health.node()))
              ? ""
              : ", reported by " + String.join(", ", problem.nodes());
      report
          .line("")
          .line(
              "%-10s%s".formatted(problem.severity().name(), problem.headline()),
              outputSeverity(problem.severity()))
          .line(INDENT + problem.advice());
      problem.commandLine().ifPresent(command -> report.line(INDENT + "  " + command));
      report.line(
          "%s[%s] since %s (%s)%s"
              .formatted(
                  INDENT,
                  problem.code(),
                  TIME.format(problem.since()),
                  DurationFormatter.text(age),
                  reporters));
      problem.details().forEach(detail -> report.line(INDENT + detail));
      effects.getOrDefault(problem, List.of()).forEach(line -> report.line(INDENT + line));
      if (group.size() > 1) {
        report.line(
            "%sThis problem affects %s. Add --json to see each volume's details."
                .formatted(INDENT, PoolOverview.abbreviate(arraysOf(group))));
      }
    }
    health.stale().forEach(reason -> report.line("").line("NOTE      " + reason));
    return report.build();
  }

  private static Collection<List<Problem>> group(List<Problem> problems, PoolOverview pools) {
    Map<Object, List<Problem>> groups = new LinkedHashMap<>();
    for (Problem problem : problems) {
      List<Problem> similar =
          problems.stream()
              .filter(other ->
                  other.code().equals(problem.code())
                      && other.severity() == problem.severity()
                      && pools.volume(other.array()).isPresent())
              .toList();
      boolean isCommon = similar.contains(problem) && arraysOf(similar).size() > MAX_SIMILAR;
      groups
          .computeIfAbsent(
              isCommon ? List.of(problem.code(), problem.severity()) : groups.size(),
              _ -> new ArrayList<>())
          .add(problem);
    }
    return groups.values();
  }

  private static List<String> arraysOf(List<Problem> problems) {
    return problems.stream().map(Problem::array).distinct().toList();
  }

  /** Returns the colour of a severity. */
  public static OutputSeverity outputSeverity(Severity severity) {
    return switch (severity) {
      case DEBUG, INFO -> OutputSeverity.PLAIN;
      case WARNING -> OutputSeverity.WARNING;
      case CRITICAL -> OutputSeverity.BAD;
    };
  }

  /** Formats a point in time as status output shows it. */
  public static String time(Instant time) {
    return TIME.format(time);
  }

  private static CommandOutputReport data(Problem problem) {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .data("code", problem.code())
            .data("severity", problem.severity().toString())
            .data("array", Strings.emptyToNull(problem.array()))
            .data("subject", problem.subject())
            .data("nodes", problem.nodes())
            .data("since", problem.since().toString())
            .data("message", problem.message())
            .data("advice", problem.advice())
            .data("command", problem.command())
            .data("headline", problem.headline())
            .data("details", problem.details());
    problem.automatic().ifPresent(text -> report.data("automatic", text));
    problem.host().ifPresent(host -> report.data("host", host));
    problem.causedBy().ifPresent(node -> report.data("causedBy", node));
    return report.build();
  }
}
