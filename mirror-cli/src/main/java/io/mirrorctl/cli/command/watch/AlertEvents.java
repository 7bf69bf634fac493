package io.mirrorctl.cli.command.watch;

import static java.util.stream.Collectors.joining;

import com.google.common.base.Ascii;
import io.mirrorctl.cli.command.watch.IncidentTracker.Alert;
import io.mirrorctl.cli.command.watch.IncidentTracker.AllClear;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Severity;
import java.time.Instant;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/** Formats alerts and all-clears as the events that a hook receives. */
final class AlertEvents {
  /** The number of findings in each part of a message, which must fit into the environment. */
  private static final int MAX_LISTED = 10;

  private static final int MAX_HEADLINE = 300;
  private static final int MAX_TEXT = 2_000;

  private AlertEvents() {}

  static NodeEvent of(Instant time, IncidentTracker.Message message) {
    return switch (message) {
      case Alert alert -> of(time, alert);
      case AllClear(String opening) ->
          event(
              time, EventKind.ALL_CLEAR, "", "All problems have ended. The alert was: " + opening);
    };
  }

  /** Returns an alert whose severity is that of the current findings, if there are any. */
  private static NodeEvent of(Instant time, Alert alert) {
    List<Finding> decisive =
        Stream.concat(
                (alert.fresh().isEmpty() ? alert.ended() : alert.fresh()).stream(),
                alert.known().stream())
            .toList();
    List<String> arrays =
        Stream.concat(alert.fresh().stream(), alert.ended().stream())
            .map(Finding::array)
            .filter(array -> !array.isEmpty())
            .distinct()
            .toList();
    List<String> fresh = texts(alert.fresh());
    List<String> known = texts(alert.known()).stream().filter(t -> !fresh.contains(t)).toList();
    String text =
        list("", fresh)
            + list("Already ended: ", texts(alert.ended()))
            + list("Reported earlier: ", known);
    return event(
        time,
        decisive.stream().anyMatch(finding -> finding.severity() == Severity.CRITICAL)
            ? EventKind.ALERT_CRITICAL
            : EventKind.ALERT_WARNING,
        arrays.size() == 1 ? arrays.getFirst() : "",
        text.strip());
  }

  /** Returns the beginning of an alert, by which its all-clear refers to it. */
  static String headline(Alert alert) {
    List<Finding> findings = alert.fresh().isEmpty() ? alert.ended() : alert.fresh();
    return Ascii.truncate(String.join(" ", texts(findings)), MAX_HEADLINE, "...");
  }

  private static List<String> texts(List<Finding> findings) {
    return findings.stream()
        .sorted(Comparator.comparing(Finding::severity).reversed())
        .map(finding -> Ascii.truncate(finding.text(), MAX_TEXT, "...").replace('\0', '?'))
        .distinct()
        .toList();
  }

  private static String list(String title, List<String> texts) {
    int omitted = texts.size() - MAX_LISTED;
    return texts.isEmpty()
        ? ""
        : texts.stream().limit(MAX_LISTED).collect(joining(" ", title, " "))
            + (omitted > 0 ? "(%d more) ".formatted(omitted) : "");
  }

  private static NodeEvent event(Instant time, EventKind kind, String array, String message) {
    return new NodeEvent(
        time.toString(),
        array,
        kind.toString(),
        Optional.empty(),
        Optional.empty(),
        Optional.empty(),
        message);
  }
}
