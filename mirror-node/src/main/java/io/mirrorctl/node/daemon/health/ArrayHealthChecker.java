package io.mirrorctl.node.daemon.health;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.integrity.DamagedSectorCounts;
import io.mirrorctl.node.answer.ReportedState;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.arrays.ArrayStatusReportBuilder;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.meter.InFlightRequests;
import io.mirrorctl.node.daemon.meter.RequestFailureTracker;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * Finds the problems of one running array: reduced redundancy, and the errors and stalls that its
 * clients experience.
 *
 * <p>Threading: one thread at a time calls {@link #findProblems}, which never blocks.
 */
final class ArrayHealthChecker {
  /** The time after which a waiting request counts as stalled. */
  static final long STALL_THRESHOLD_MILLIS = 5_000;

  static final String RESTART_REMEDY = "The node starts the array again automatically";

  private final RunningArray array;
  private final String name;
  private final MemberDiskHealthCheck members;
  private volatile Optional<String> overruledReason = Optional.empty();

  /**
   * Whether this node has seen the array with all its copies. Until then, the node cannot know how
   * long a rebuild has been running, so a restart must not begin a new grace period for it.
   */
  private boolean seenComplete;

  /** The number of members when this node last saw the array with all its copies. */
  private int completeCopies;

  ArrayHealthChecker(RunningArray array, MemberDiskHealthCheck members) {
    this.array = array;
    this.name = array.name();
    this.members = members;
    noteCopies(array.status());
  }

  private void noteCopies(ArrayStatus status) {
    if (!status.degraded()) {
      seenComplete = true;
      completeCopies = status.raidDisks();
    }
  }

  void onEvent(ArrayEvent event) {
    if (event instanceof ArrayEvent.Overruled(String reason)) {
      overruledReason = Optional.of(reason);
    } else if (event instanceof ArrayEvent.SyncFinished finished
        && ReportedState.OfSync.REPAIR.matches(finished.action())) {
      array.clientDevice().failures().clearReadFailures();
    }
  }

  MemberDiskHealthCheck members() {
    return members;
  }

  /**
   * Reports the array's current problems to {@code out}.
   *
   * @param clusterDelay why the cluster may be delaying I/O to shared arrays
   */
  void findProblems(
      Optional<String> clusterDelay, PoolOverview pools, Consumer<HealthFinding> out) {
    if (overruledReason.isPresent()) {
      out.accept(
          finding(ProblemCode.ARRAY_OVERRULED, "Every request to %s fails".formatted(name))
              .cause(overruledReason.get()));
      return;
    }
    if (array.isStoppedOrLost()) {
      out.accept(
          array.isLost()
              ? finding(
                  ProblemCode.PATH_LOST,
                  name + " is out of service, and the node is waiting for its disks to close")
              : finding(ProblemCode.ARRAY_WAITING, name + " is being stopped for a restart")
                  .automatic(RESTART_REMEDY)
                  .planned(true));
      return;
    }
    ArrayStatus status = array.status();
    noteCopies(status);
    // A host that has rebooted finds its own disk announced as absent, or being re-added.
    boolean mayBePlanned =
        seenComplete
            || status.members().stream()
                .noneMatch(member ->
                    member.state() instanceof MemberState.Recovering rebuild
                        && !rebuild.byBitmap());
    RedundancyHealthCheck.findProblems(
        array,
        status,
        finding ->
            out.accept(mayBePlanned ? allowForGrowth(finding, status) : finding.planned(false)));
    members.findProblems(status, pools, out);
    findDamage(status, out);
    boolean outOfSpace = array.mirror().isOutOfSpace();
    RequestFailureTracker failures = array.clientDevice().failures();
    failures
        .unresolvedCause(!members.hasSoundCopy(status))
        // An attachment repeats such writes, so its file system receives no error.
        .filter(_ -> !(outOfSpace && failures.showsOnlyLackOfSpace()))
        .ifPresent(cause ->
            out.accept(
                finding(
                        ProblemCode.IO_ERRORS,
                        "Clients of %s have received I/O errors".formatted(name))
                    .cause(cause)));
    if (outOfSpace) {
      out.accept(
          finding(
              ProblemCode.OUT_OF_SPACE,
              "%s cannot be written, because the storage under every member is full"
                  .formatted(name)));
    }
    InFlightRequests requests = array.clientDevice().inFlight();
    if (requests.stalledMillis() >= STALL_THRESHOLD_MILLIS) {
      out.accept(
          finding(
                  ProblemCode.IO_STALLED,
                  "Requests to %s are stalled%s"
                      .formatted(
                          name,
                          stallCause(status, clusterDelay).map(" because "::concat).orElse("")))
              .age(requests.oldestMillis()));
    }
    ArrayStatusReportBuilder.sync(status, array.sync())
        .filter(sync -> sync.paused() && !ArrayStatusReportBuilder.computesChecksums(sync))
        .ifPresent(sync ->
            out.accept(
                finding(
                        ProblemCode.SYNC_PAUSED,
                        "The %s of %s is paused".formatted(sync.action(), name))
                    .planned(true)
                    .advice("To resume it, run:")
                    .command("mirrorctl sync %s --resume", name)));
  }

  /** Treats the copies that {@code grow --members} has added as planned work, not as lost ones. */
  private HealthFinding allowForGrowth(HealthFinding finding, ArrayStatus status) {
    if (finding.key().code() != ProblemCode.ARRAY_DEGRADED
        || !seenComplete
        || !finding.lostDisks().isEmpty()
        || status.raidDisks() - finding.missingCopies() < completeCopies) {
      return finding;
    }
    // A rebuild may take longer than the limit for planned work.
    return status.members().stream().anyMatch(one -> one.state() instanceof MemberState.Recovering)
        ? finding.severity(Severity.INFO)
        : finding.planned(true);
  }

  private void findDamage(ArrayStatus status, Consumer<HealthFinding> out) {
    DamagedSectorCounts damage = array.mirror().damage().summary();
    if (damage.damagedSectors() > 0) {
      out.accept(
          finding(
                  ProblemCode.DATA_DAMAGED,
                  "Reads of %d sectors of %s fail, because no disk has a copy that matches the checksum"
                      .formatted(damage.damagedSectors(), name))
              .advice(
                  "%s Otherwise, restore the affected files from a backup; mirrorctl check %s --list shows the sectors. As a last resort, salvage the damaged data%s:"
                      .formatted(
                          status.degraded()
                              ? "First bring back the missing copy, which may be intact."
                              : "If a copy was missing and is back, run mirrorctl check %s --mend."
                                  .formatted(name),
                          name,
                          status.degraded() ? " without that copy" : ""))
              .command(
                  status.degraded()
                      ? "mirrorctl repair %s --accept --force"
                      : "mirrorctl repair %s --accept",
                  name));
    }
    if (damage.differingSectors() > 0) {
      HealthFinding differing =
          finding(
              ProblemCode.COPIES_DIFFER,
              "%d sectors differ between the disks of %s"
                  .formatted(damage.differingSectors(), name));
      out.accept(
          array.mirror().checksums().status().isPresent()
              ? differing
                  .advice("To repair the blocks that have a checksum and list the others, run:")
                  .command("mirrorctl check %s --mend", name)
              : differing.advice(
                  "Decide which disk is correct, and run mirrorctl repair %s --from DISK."
                      .formatted(name)));
    }
  }

  private Optional<String> stallCause(ArrayStatus status, Optional<String> clusterDelay) {
    String causes =
        Stream.concat(
                members.delays(status),
                clusterDelay.filter(_ -> array.shared().isPresent()).stream())
            .collect(joining(" and "));
    return causes.isEmpty()
        ? array.mirror().waits().stream().findFirst().map(ArrayHealthChecker::describe)
        : Optional.of(causes);
  }

  private static String describe(ArrayWait wait) {
    return switch (wait) {
      case ArrayWait.Held _ -> "a change of its members is in progress";
      case ArrayWait.Suspended _ -> "another node is syncing the same range";
      case ArrayWait.Unrecorded failure ->
          "the failure of %s has not been recorded yet"
              .formatted(String.join(", ", failure.disks()));
      case ArrayWait.OtherDisk other -> "a different disk responds at " + other.disk();
      case ArrayWait.BitmapWritesInFlight _ -> "the bitmap is being written";
    };
  }

  private HealthFinding finding(ProblemCode code, String message) {
    return new HealthFinding(code, name, name, message);
  }
}
