package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import io.mirrorctl.core.env.Api;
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
 * @param message the headline, followed by the details
 * @param advice what is happening automatically, followed by what the operator should do
 * @param command the command that the advice recommends, if one is needed; {@code NEW} is a
 *     placeholder for an empty disk
 * @param headline what is wrong, in one line and with the short names of disks. For a problem from
 *     an earlier release, this is the message.
 * @param automatic the start of the advice that says what is already happening without an operator
 * @param host the host on which the command must run, or empty if any host with a node will do
 * @param details the evidence, such as error messages, one sentence each
 * @param causedBy the dead node whose loss explains this problem. That node has a problem of its
 *     own, such as {@code node-down}. A critical problem never has this value.
 */
@Api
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
    Optional<String> command,
    String headline,
    @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<String> automatic,
    @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<String> host,
    @JsonSetter(nulls = Nulls.AS_EMPTY) List<String> details,
    @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<String> causedBy) {
  /** Rejects missing values, except for the headline, which earlier releases omit. */
  public Problem {
    Stream.of(code, severity, array, subject, since, message, advice, command, automatic, host)
        .forEach(Objects::requireNonNull);
    Objects.requireNonNull(causedBy);
    nodes = List.copyOf(nodes);
    headline = Objects.requireNonNullElse(headline, message);
    details = List.copyOf(details);
  }

  /** Creates a problem that is not the effect of another one. */
  public Problem(
      String code,
      Severity severity,
      String array,
      String subject,
      List<String> nodes,
      Instant since,
      String message,
      String advice,
      Optional<String> command,
      String headline,
      Optional<String> automatic,
      Optional<String> host,
      List<String> details) {
    this(
        code,
        severity,
        array,
        subject,
        nodes,
        since,
        message,
        advice,
        command,
        headline,
        automatic,
        host,
        details,
        Optional.empty());
  }

  /** Creates a problem whose message is its headline. */
  public Problem(
      String code,
      Severity severity,
      String array,
      String subject,
      List<String> nodes,
      Instant since,
      String message,
      String advice,
      Optional<String> command) {
    this(
        code,
        severity,
        array,
        subject,
        nodes,
        since,
        message,
        advice,
        command,
        message,
        Optional.empty(),
        Optional.empty(),
        List.of());
  }

  /** Returns the command as a line for a shell, with its host in a comment. */
  public Optional<String> commandLine() {
    return command.map(text -> text + host.map("  # on "::concat).orElse(""));
  }

  /** Returns the advice, followed by the suggested command if there is one. */
  public String remedy() {
    return advice + commandLine().map(" "::concat).orElse("");
  }

  /** Returns the code, the message and the remedy on one line. */
  public String text() {
    return "[%s] %s %s".formatted(code, message, remedy());
  }
}
