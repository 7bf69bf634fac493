package io.mirrorctl.node.daemon.health;

import com.google.common.base.Ascii;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.core.readd.UnusedDisk;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.ShortDiskNames;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;

/**
 * A condition that a health check currently observes. {@link HealthProblemTracker} follows findings
 * over time and reports them as problems. A finding is modified only by the check that created it.
 */
final class HealthFinding {
  /** The key that identifies a problem across successive health checks. */
  record Key(ProblemCode code, String array, String subject) {}

  private final Key key;
  private final String message;
  private Severity severity;
  private String advice;
  private Optional<String> command = Optional.empty();
  private boolean planned;
  private long ageMillis;
  private int missingCopies;
  private Optional<String> returningDisk = Optional.empty();

  HealthFinding(ProblemCode code, String array, String subject, String message) {
    this.key = new Key(code, array, subject);
    this.message = message.endsWith(".") ? message : message + ".";
    this.severity = code.severity();
    this.advice = code.remedy().replace("`", "");
  }

  /** Sets specific advice, which replaces the general remedy of the problem code. */
  @CanIgnoreReturnValue
  HealthFinding advice(String text) {
    advice = text;
    return this;
  }

  /**
   * Sets the suggested command, which is printed after the advice. Each argument is quoted for the
   * shell.
   */
  @CanIgnoreReturnValue
  HealthFinding command(String template, String... arguments) {
    command =
        Optional.of(template.formatted(Arrays.stream(arguments).map(ShellQuoter::quote).toArray()));
    return this;
  }

  /** Sets the advice and the suggested command to the remedy for an unused disk. */
  @CanIgnoreReturnValue
  HealthFinding remedy(UnusedDisk disk) {
    command = disk.command();
    advice =
        capitalize(disk.explanation())
            + (disk.remedy() == DiskRemedy.NONE ? "" : ". " + capitalize(disk.remedy().advice()))
            + (command.isPresent() ? ":" : ".");
    return this;
  }

  private static String capitalize(String clause) {
    return Ascii.toUpperCase(clause.substring(0, 1)) + clause.substring(1);
  }

  @CanIgnoreReturnValue
  HealthFinding severity(Severity value) {
    severity = value;
    return this;
  }

  /**
   * Marks the finding as a result of planned work, such as a reboot. Such a finding raises no alarm
   * until a grace period has passed.
   */
  @CanIgnoreReturnValue
  HealthFinding planned(boolean value) {
    planned = value;
    return this;
  }

  /** Records how long the condition is known to have existed. */
  @CanIgnoreReturnValue
  HealthFinding age(long millis) {
    ageMillis = Math.max(0, millis);
    return this;
  }

  /**
   * Records what a degraded array lacks.
   *
   * @param returning the disk of the only missing copy, if that copy returns without an operator
   */
  @CanIgnoreReturnValue
  HealthFinding lacks(int copies, Optional<String> returning) {
    missingCopies = copies;
    returningDisk = returning;
    return this;
  }

  int missingCopies() {
    return missingCopies;
  }

  Optional<String> returningDisk() {
    return returningDisk;
  }

  /** Returns a finding with the same code and message, which concerns no particular array. */
  HealthFinding about(String subject) {
    return new HealthFinding(key.code(), "", subject, message);
  }

  /** Returns a copy whose message and command use the short names of disks. */
  HealthFinding withShortNames(ShortDiskNames names) {
    var copy = new HealthFinding(key.code(), key.array(), key.subject(), names.shorten(message));
    // Other programs and the configuration files that advice refers to need the URLs.
    copy.command = command.map(text -> text.startsWith("mirrorctl ") ? names.shorten(text) : text);
    return copy.severity(severity).advice(advice).planned(planned).age(ageMillis);
  }

  Key key() {
    return key;
  }

  boolean isPlanned() {
    return planned;
  }

  long ageMillis() {
    return ageMillis;
  }

  Problem toProblem(String node, Instant since, boolean inGracePeriod) {
    return new Problem(
        key.code().toString(),
        inGracePeriod ? Severity.INFO : severity,
        key.array(),
        key.subject(),
        List.of(node),
        since,
        message,
        advice,
        command);
  }
}
