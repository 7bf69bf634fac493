package io.mirrorctl.node.daemon.health;

import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Cause;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import java.util.ArrayList;
import java.util.List;

/** Finds the problems of an array that uses automatic failover. */
final class FailoverHealthCheck {
  private FailoverHealthCheck() {}

  /**
   * Returns the problems that a failover record shows.
   *
   * @param hasLostNode whether a node is down without having announced it; otherwise, a standby
   *     that is offline is probably rebooting
   */
  static List<HealthFinding> findProblems(String array, FailoverView view, boolean hasLostNode) {
    FailoverRecord record = view.record();
    List<HealthFinding> found = new ArrayList<>();
    boolean hasHolder = record.holder().isPresent() && !view.holderSilent();
    if (!hasHolder) {
      found.add(noHolder(array, record));
    } else if (record.standbys().isEmpty()) {
      found.add(noStandby(array, record, hasLostNode));
    }
    for (Candidate host : record.candidates()) {
      host.failure().ifPresent(failure -> found.add(failed(array, record, host, failure.reason())));
    }
    if (record.paused()) {
      found.add(
          new HealthFinding(
                  ProblemCode.FAILOVER_PAUSED,
                  array,
                  array,
                  "Failover of %s is paused, so no standby takes over".formatted(array))
              .advice("When the maintenance is finished, resume it:")
              .command("mirrorctl failover %s --resume", array)
              .planned(true));
    }
    return found;
  }

  private static HealthFinding noHolder(String array, FailoverRecord record) {
    String reason =
        record
            .holder()
            .map(silent -> silent.host() + " stopped renewing its lease")
            .or(() -> record.vacancy().map(vacancy -> vacancy.reason().detail()))
            .orElse("no host has taken it yet");
    boolean released =
        record.holder().isEmpty()
            && record
                .vacancy()
                .map(vacancy -> vacancy.reason().cause())
                .map(cause -> cause == Cause.REQUEST || cause == Cause.STOP)
                .orElse(true);
    boolean hasSuccessor = !record.standbys().isEmpty();
    var finding =
        new HealthFinding(
                ProblemCode.FAILOVER_NO_HOLDER,
                array,
                array,
                "No host runs the services of %s: %s".formatted(array, reason))
            .planned(released && (hasSuccessor || record.paused() || record.term() == 0));
    if (record.paused()) {
      return finding
          .advice("Failover is paused. To let a standby take over, run:")
          .command("mirrorctl failover %s --resume", array);
    }
    return hasSuccessor ? finding.advice("A standby takes over automatically.") : finding;
  }

  private static HealthFinding noStandby(String array, FailoverRecord record, boolean hasLostNode) {
    String holder = record.holder().orElseThrow().host();
    List<Candidate> others =
        record.candidates().stream().filter(host -> !host.host().equals(holder)).toList();
    var finding =
        new HealthFinding(
                ProblemCode.FAILOVER_NO_STANDBY,
                array,
                array,
                "No host could take over %s from %s".formatted(array, holder))
            .planned(!hasLostNode && others.stream().anyMatch(host -> !host.abstains()));
    if (!others.isEmpty() && others.stream().allMatch(Candidate::abstains)) {
      return finding
          .advice("The services have failed on every other host. Fix the cause, and then run:")
          .command("mirrorctl failover %s --resume", array);
    }
    return others.isEmpty()
        ? finding
        : finding.advice(
            "Start %s. If it is running, check there with systemctl status mirrorctl-failover@%s mirrorctl-attachments why it does not stand by."
                .formatted(
                    String.join(" or ", others.stream().map(Candidate::host).toList()), array));
  }

  private static HealthFinding failed(
      String array, FailoverRecord record, Candidate host, String reason) {
    boolean isHolder = record.holder().filter(now -> now.host().equals(host.host())).isPresent();
    return new HealthFinding(
            ProblemCode.FAILOVER_FAILED,
            array,
            host.host(),
            "The services of %s have failed on %s: %s".formatted(array, host.host(), reason))
        .severity(isHolder ? Severity.CRITICAL : Severity.WARNING)
        .advice("Read the journal of %s and fix the cause. Then run:".formatted(host.host()))
        .command("mirrorctl failover %s --resume", array);
  }
}
