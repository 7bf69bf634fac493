package io.mirrorctl.cli.command.watch;

import static java.util.stream.Collectors.joining;

import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import io.mirrorctl.cli.command.watch.IncidentTracker.Alert;
import io.mirrorctl.cli.command.watch.IncidentTracker.AllClear;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/** Formats alerts and all-clears as the events that a hook receives. */
final class AlertEvents {
  /** The number of findings in each part of a message, which must fit into the environment. */
  private static final int MAX_LISTED = 10;

  private static final int MAX_HEADLINE = 300;
  private static final int MAX_TEXT = 2_000;
  private static final int MAX_PARAGRAPH = 4_000;

  private static final Comparator<Finding> DEAD_NODE_FIRST =
      Comparator.comparing(finding -> !finding.key().startsWith(ProblemCode.NODE_DOWN + "|"));

  /** Puts problems before single events of the same severity, which have no paragraph. */
  private static final Comparator<Finding> ORDER =
      Comparator.comparing(Finding::severity)
          .reversed()
          .thenComparing(DEAD_NODE_FIRST)
          .thenComparing(finding -> finding.lines().isEmpty());

  private AlertEvents() {}

  static NodeEvent of(Instant time, IncidentTracker.Message message) {
    return switch (message) {
      case Alert alert -> of(time, alert);
      case AllClear clear -> event(time, EventKind.ALL_CLEAR, "", text(clear));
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

  private static String text(AllClear clear) {
    String openings = String.join(" ", clear.openings());
    return clear.remaining().isEmpty()
        ? "All problems have ended. The alert was: " + openings
        : "The problems of this alert have ended: %s %s"
            .formatted(openings, list("Still open: ", texts(clear.remaining())).strip());
  }

  /** Returns the variables that describe a message to a person, for example in a mail. */
  static Map<String, String> variables(IncidentTracker.Message message) {
    List<String> paragraphs = new ArrayList<>();
    String headline;
    switch (message) {
      case Alert alert -> {
        List<Finding> news = news(alert);
        headline = (alert.fresh().isEmpty() ? "Already ended: " : "") + summary(headlines(news));
        paragraphs.addAll(
            limit(
                news.stream()
                    .map(one -> paragraph(one, alert.fresh().isEmpty()))
                    .distinct()
                    .toList()));
        if (!alert.fresh().isEmpty()) {
          paragraphs.add(section("Already ended:", headlines(leading(alert.ended()))));
        }
        paragraphs.add(section("Reported earlier:", headlines(leading(alert.known()))));
      }
      case AllClear(List<String> openings, List<Finding> remaining) -> {
        headline = "Resolved: " + summary(openings);
        paragraphs.add(
            section(
                remaining.isEmpty()
                    ? "All problems have ended. The alert was:"
                    : "The problems of this alert have ended:",
                openings));
        paragraphs.add(section("Still open:", headlines(leading(remaining))));
      }
    }
    paragraphs.removeIf(String::isEmpty);
    return Map.of(
        "MIRRORCTL_HEADLINE",
        printable(headline),
        "MIRRORCTL_REPORT",
        String.join("\n\n", paragraphs));
  }

  /** Returns the headline by which the all-clear refers to an alert. */
  static String opening(Alert alert) {
    return headline(news(alert).getFirst());
  }

  private static List<Finding> news(Alert alert) {
    return alert.fresh().isEmpty()
        // A dead node explains the other problems that have ended, even critical ones.
        ? leading(alert.ended()).stream().sorted(DEAD_NODE_FIRST).toList()
        : leading(alert.fresh());
  }

  /** Returns the findings that are not the effects of another one, the most important first. */
  private static List<Finding> leading(List<Finding> findings) {
    List<String> keys = findings.stream().map(Finding::key).toList();
    return findings.stream().filter(one -> !keys.contains(one.cause())).sorted(ORDER).toList();
  }

  private static List<String> headlines(List<Finding> findings) {
    return findings.stream().map(AlertEvents::headline).distinct().toList();
  }

  /** Returns the headline of a problem, or else the first sentence of the text. */
  private static String headline(Finding finding) {
    String headline =
        finding.lines().isEmpty()
            ? finding.text().replaceFirst("\\[[a-z-]+] ", "").replaceFirst("(?s)\\. .*", ".")
            : finding.lines().getFirst();
    return Ascii.truncate(headline, MAX_HEADLINE, "...");
  }

  private static String summary(List<String> headlines) {
    return CharMatcher.is('.').trimTrailingFrom(headlines.getFirst())
        + (headlines.size() > 1 ? " (and %d more)".formatted(headlines.size() - 1) : "");
  }

  private static String paragraph(Finding finding, boolean hasEnded) {
    List<String> lines = finding.lines().isEmpty() ? List.of(finding.text()) : finding.lines();
    String text = lines.stream().map(AlertEvents::printable).collect(joining("\n  "));
    // Whole lines are dropped, because a part of a command could do something else.
    while (text.length() > MAX_PARAGRAPH) {
      text = text.substring(0, text.lastIndexOf('\n'));
    }
    return (hasEnded ? "ENDED" : finding.severity().name()) + ": " + text;
  }

  private static String section(String title, List<String> lines) {
    return lines.isEmpty()
        ? ""
        : limit(lines).stream()
            .map(AlertEvents::printable)
            .collect(joining("\n- ", title + "\n- ", ""));
  }

  private static List<String> limit(List<String> items) {
    return items.size() <= MAX_LISTED
        ? items
        : Stream.concat(
                items.stream().limit(MAX_LISTED),
                Stream.of("(%d more)".formatted(items.size() - MAX_LISTED)))
            .toList();
  }

  private static String printable(String line) {
    return CharMatcher.javaIsoControl().replaceFrom(Ascii.truncate(line, MAX_TEXT, "..."), '?');
  }

  private static List<String> texts(List<Finding> findings) {
    return findings.stream()
        .sorted(ORDER)
        .map(finding -> Ascii.truncate(finding.text(), MAX_TEXT, "...").replace('\0', '?'))
        .distinct()
        .toList();
  }

  private static String list(String title, List<String> texts) {
    return texts.isEmpty() ? "" : title + String.join(" ", limit(texts)) + " ";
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
