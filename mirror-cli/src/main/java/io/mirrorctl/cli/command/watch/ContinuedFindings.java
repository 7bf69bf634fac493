package io.mirrorctl.cli.command.watch;

import com.google.common.base.CharMatcher;
import com.google.common.base.Splitter;
import io.mirrorctl.cli.command.watch.IncidentTracker.Alert;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.ProblemCode;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * Keeps an alert from calling a failure ended that continues under another key, because it has
 * become less severe, has been confirmed, or is now part of its pool's problem.
 */
final class ContinuedFindings {
  private static final List<ProblemCode> POOL_SYMPTOMS =
      List.of(
          ProblemCode.ARRAY_DEGRADED,
          ProblemCode.DISK_UNRESPONSIVE,
          ProblemCode.DISK_ERRORS,
          ProblemCode.DISK_FAILED,
          ProblemCode.SPARE_UNAVAILABLE);

  private ContinuedFindings() {}

  /**
   * Returns an alert that lists each such failure only as current.
   *
   * @param pools the pool of each member of a volume, by the member's path or URL
   */
  static Alert fold(Alert alert, Map<String, String> pools) {
    var folded =
        new Alert(
            new ArrayList<>(alert.fresh()), new ArrayList<>(), new ArrayList<>(alert.known()));
    for (Finding ended : alert.ended()) {
      Optional<Finding> successor =
          Stream.concat(alert.fresh().stream(), alert.known().stream())
              .filter(current ->
                  isWorseStage(ended, current)
                      || isFirstSign(ended, current)
                      || isSymptom(ended, current, pools))
              .findFirst();
      if (successor.isEmpty()) {
        folded.ended().add(ended);
      } else if (folded.known().remove(successor.get())) {
        Finding current = successor.get();
        folded
            .fresh()
            .add(
                isWorseStage(ended, current)
                    ? new Finding(
                        current.key(),
                        ended.severity(),
                        current.array(),
                        "Temporarily worse: " + current.text())
                    : current);
      }
    }
    return folded;
  }

  private static boolean isWorseStage(Finding ended, Finding current) {
    return ended.key().startsWith(current.key() + "|");
  }

  /** Returns whether a node or a disk that did not respond has since been declared dead. */
  private static boolean isFirstSign(Finding ended, Finding current) {
    String key = current.key();
    if (key.startsWith(ProblemCode.NODE_DOWN + "|")) {
      return ended.key().startsWith(ProblemCode.TAKEOVER_PENDING + key.substring(key.indexOf('|')));
    }
    return key.startsWith(ProblemCode.ARRAY_DEGRADED + "|")
        && ended.key().startsWith(ProblemCode.DISK_UNRESPONSIVE + "|")
        && ended.array().equals(current.array());
  }

  private static boolean isSymptom(Finding ended, Finding current, Map<String, String> pools) {
    if (POOL_SYMPTOMS.stream().noneMatch(code -> ended.key().startsWith(code + "|"))) {
      return false;
    }
    // Problems name a member by its pool, and events by its path or URL.
    List<String> words =
        Splitter.on(' ').trimResults(CharMatcher.anyOf(".,;:")).splitToList(ended.text());
    return words.stream()
        .map(word -> pools.getOrDefault(word, word))
        .anyMatch(pool ->
            current.key().equals(Finding.key(ProblemCode.POOL_DEGRADED.toString(), "", pool, "")));
  }
}
