package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * A condition that affects the availability or the safety of data. Programs should rely on the code
 * and the severity, because the wording may change in any release.
 *
 * @param code a code from docs/reference/problems.md; later releases may add codes
 * @param severity critical if data is unavailable or damaged, warning if one more fault could have
 *     that effect, and info for planned work
 * @param array the affected array, or an empty string
 * @param subject the array, disk, node, target or file that has the problem
 * @param nodes the nodes that report the problem
 * @param since when the problem was first observed
 * @param message what is wrong, in complete sentences
 * @param advice the remedy, in complete sentences
 * @param command the command that the advice recommends; {@code NEW} is a placeholder for an empty
 *     disk
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record Problem(
    String code,
    Severity severity,
    String array,
    String subject,
    List<String> nodes,
    Instant since,
    String message,
    String advice,
    Optional<String> command) {
  /** Rejects missing values. */
  public Problem {
    Stream.of(code, severity, array, subject, since, message, advice, command)
        .forEach(Objects::requireNonNull);
    nodes = List.copyOf(nodes);
  }

  /** Returns the advice, followed by the suggested command if there is one. */
  public String remedy() {
    return advice + command.map(" "::concat).orElse("");
  }

  /** Returns the code, the message and the remedy on one line. */
  public String text() {
    return "[%s] %s %s".formatted(code, message, remedy());
  }
}
