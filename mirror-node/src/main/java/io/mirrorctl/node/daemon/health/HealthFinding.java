package io.mirrorctl.node.daemon.health;

import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.core.readd.ReAddStatus;
import io.mirrorctl.core.readd.UnusedDisk;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.ShortDiskNames;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * A condition that a health check currently observes. {@link HealthProblemTracker} follows findings
 * over time and reports them as problems. A finding is modified only by the check that created it.
 */
final class HealthFinding {
  /** The key that identifies a problem across successive health checks. */
  record Key(ProblemCode code, String array, String subject) {}

  private final Key key;
  private String headline;
  private final List<String> details = new ArrayList<>();
  private Severity severity;
  private Optional<String> automatic = Optional.empty();
  private Optional<String> advice = Optional.empty();
  private Optional<String> host = Optional.empty();
  private Optional<String> command = Optional.empty();
  private Optional<String> fallback = Optional.empty();
  private boolean planned;
  private long ageMillis;
  private int missingCopies;
  private List<String> lostDisks = List.of();
  private boolean defective;
  private Optional<String> returningDisk = Optional.empty();
  private List<String> awaitedHosts = List.of();
  private Optional<String> causedBy = Optional.empty();

  /**
   * Creates a finding with the general remedy of its code.
   *
   * @param headline one short line that is true on every node, so it names a node instead of saying
   *     "this node". Error messages belong in the {@linkplain #detail details}.
   */
  HealthFinding(ProblemCode code, String array, String subject, String headline) {
    this.key = new Key(code, array, subject);
    this.headline = withPeriod(headline);
    this.severity = code.severity();
  }

  private static String withPeriod(String text) {
    return text.endsWith(".") ? text : text + ".";
  }

  /** Adds evidence, such as an error message. Blank text is ignored. */
  @CanIgnoreReturnValue
  HealthFinding detail(String text) {
    if (!text.isBlank()) {
      details.add(withPeriod(CharMatcher.whitespace().trimAndCollapseFrom(text, ' ')));
    }
    return this;
  }

  /** Adds the error that has caused the condition as a detail. Blank text is ignored. */
  @CanIgnoreReturnValue
  HealthFinding cause(String error) {
    return error.isBlank() ? this : detail("Cause: " + error);
  }

  /** Says what is already happening without an operator. This replaces the general remedy. */
  @CanIgnoreReturnValue
  HealthFinding automatic(String text) {
    automatic = Optional.of(withPeriod(text));
    return this;
  }

  /** Sets the host on which the command must run, by its name in the cluster. */
  @CanIgnoreReturnValue
  HealthFinding host(String name) {
    host = Optional.of(name);
    return this;
  }

  /** Sets specific advice, which replaces the general remedy of the problem code. */
  @CanIgnoreReturnValue
  HealthFinding advice(String text) {
    advice = Optional.of(text);
    return this;
  }

  /**
   * Sets the suggested command, which is printed after the advice. Each argument is quoted for the
   * shell.
   */
  @CanIgnoreReturnValue
  HealthFinding command(String template, String... arguments) {
    fallback = Optional.empty();
    command =
        Optional.of(template.formatted(Arrays.stream(arguments).map(ShellQuoter::quote).toArray()));
    return this;
  }

  /**
   * Sets a command that is needed only under a condition. The advice mentions it, except during
   * planned work. It becomes the problem's command when the automatic remedy is overdue.
   *
   * @param condition the words before the command, such as "If it will not return, run:"
   */
  @CanIgnoreReturnValue
  HealthFinding fallback(String condition, String template, String... arguments) {
    command(template, arguments);
    fallback = Optional.of(condition);
    return this;
  }

  /** Sets the host of the command, unless it has one. */
  void defaultHost(String name) {
    host = host.or(() -> Optional.of(name));
  }

  /** Sets the advice and the suggested command to the remedy for an unused disk. */
  @CanIgnoreReturnValue
  HealthFinding remedy(UnusedDisk disk) {
    defective = disk.cause() == DiskFailureCause.DISK_ERROR;
    command = disk.command();
    if (disk.state() != ReAddStatus.State.MANUAL) {
      fallback = command.map(_ -> capitalize(disk.remedy().advice()) + ":");
      return automatic(capitalize(disk.explanation()));
    }
    return advice(
        capitalize(disk.explanation())
            + (disk.remedy() == DiskRemedy.NONE ? "" : ". " + capitalize(disk.remedy().advice()))
            + (command.isPresent() ? ":" : "."));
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

  /** Records hosts, by their names in the cluster, whose absence would explain the finding. */
  @CanIgnoreReturnValue
  HealthFinding awaits(List<String> hosts) {
    awaitedHosts = hosts;
    return this;
  }

  /**
   * Marks the finding as the effect of a dead node if it waits for that node, or for a disk of the
   * node's host. A critical finding always stands alone.
   */
  void attribute(List<String> deadNodes, ShortDiskNames names) {
    Optional<String> disk =
        switch (key.code()) {
          case ARRAY_DEGRADED -> returningDisk.filter(lostDisks::contains);
          case DISK_UNRESPONSIVE, SPARE_UNAVAILABLE -> Optional.of(key.subject());
          default -> Optional.empty();
        };
    String diskName = disk.map(names::shorten).orElse("");
    causedBy =
        deadNodes.stream()
            .filter(node -> awaitedHosts.contains(node) || diskName.startsWith(node + ":"))
            .min(Comparator.naturalOrder())
            .filter(_ -> severity != Severity.CRITICAL);
  }

  /** Records the unused disks that the headline names. */
  @CanIgnoreReturnValue
  HealthFinding lostDisks(List<String> disks) {
    lostDisks = disks;
    return this;
  }

  List<String> lostDisks() {
    return lostDisks;
  }

  /** Replaces the words "disk NAME" in the headline. */
  void describeDisk(String disk, String description) {
    headline = headline.replace("disk " + disk, description);
  }

  /** Returns whether the remedy is that for a disk with I/O errors. */
  boolean isDefective() {
    return defective;
  }

  boolean hasCommand() {
    return command.isPresent();
  }

  /** Replaces the advice and the command with what happens without an operator. */
  @CanIgnoreReturnValue
  HealthFinding onlyAutomatic(String text) {
    advice = Optional.empty();
    command = Optional.empty();
    fallback = Optional.empty();
    return automatic(text);
  }

  int missingCopies() {
    return missingCopies;
  }

  Optional<String> returningDisk() {
    return returningDisk;
  }

  /** Returns a finding with the same code and message, which concerns no particular array. */
  HealthFinding about(String subject) {
    var copy = new HealthFinding(key.code(), "", subject, headline);
    copy.details.addAll(details);
    return copy;
  }

  /** Returns a copy whose message and command use the short names of disks. */
  HealthFinding withShortNames(ShortDiskNames names) {
    var copy = new HealthFinding(key.code(), key.array(), key.subject(), names.shorten(headline));
    details.forEach(text -> copy.detail(names.shorten(text)));
    copy.automatic = automatic.map(names::shorten);
    copy.host = host;
    copy.causedBy = causedBy;
    copy.fallback = fallback;
    // Other programs and the configuration files that advice refers to need the URLs.
    copy.command = command.map(text -> text.startsWith("mirrorctl ") ? names.shorten(text) : text);
    copy.advice = advice;
    return copy.severity(severity).planned(planned).age(ageMillis);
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
    return toProblem(node, since, inGracePeriod, false);
  }

  /**
   * Returns the problem that a node reports for this finding.
   *
   * @param overdue whether the problem has lasted longer than a reboot may take
   */
  Problem toProblem(String node, Instant since, boolean inGracePeriod, boolean overdue) {
    Optional<String> needed =
        command.filter(_ -> fallback.isEmpty() || (overdue && automatic.isPresent()));
    Optional<String> lastResort =
        needed.isPresent()
            ? fallback
            : fallback
                .filter(_ -> !inGracePeriod)
                .map(text ->
                    text + " " + command.orElseThrow() + host.map("  # on "::concat).orElse(""));
    String specific =
        Stream.of(automatic, advice, lastResort)
            .flatMap(Optional::stream)
            .collect(Collectors.joining(" "));
    return new Problem(
        key.code().toString(),
        inGracePeriod ? Severity.INFO : severity,
        key.array(),
        key.subject(),
        List.of(node),
        since,
        Stream.concat(Stream.of(headline), details.stream()).collect(Collectors.joining(" ")),
        specific.isEmpty() ? key.code().remedy().replace("`", "") : specific,
        needed,
        headline,
        automatic,
        host.filter(_ -> needed.isPresent()),
        details,
        causedBy);
  }
}
