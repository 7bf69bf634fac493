package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/** The health check of snapshot schedules. One fault affects many, so they share their findings. */
final class ScheduleHealthCheck {
  private ScheduleHealthCheck() {}

  static List<HealthFinding> of(PoolOverview overview) {
    return Stream.concat(
            inState(overview, SnapshotSchedule.MISSED).map(ScheduleHealthCheck::missed).stream(),
            inState(overview, SnapshotSchedule.LOST).map(ScheduleHealthCheck::lost).stream())
        .toList();
  }

  private static Optional<List<SnapshotSchedule>> inState(PoolOverview overview, String state) {
    return Optional.of(
            overview.schedules().stream().filter(one -> one.state().equals(state)).toList())
        .filter(found -> !found.isEmpty());
  }

  private static HealthFinding missed(List<SnapshotSchedule> schedules) {
    Optional<String> cause = schedules.stream().flatMap(one -> one.failure().stream()).findFirst();
    return new HealthFinding(
            ProblemCode.SCHEDULE_MISSED,
            "",
            "snapshots",
            "The scheduled snapshots of %s are overdue".formatted(volumes(schedules)))
        .cause(cause.orElse(""))
        // A host that was switched off catches up as soon as its volumes run.
        .planned(cause.isEmpty())
        .advice(
            "The schedule keeps trying while the volume runs, and deletes nothing until it succeeds. "
                + (cause.isEmpty()
                    ? "Start the volume if it is stopped. Otherwise, mirrorctl status shows the cause on one of the hosts that run it."
                    : "If a pool lacks space, delete snapshots, enlarge the pool, or run mirrorctl setup --overcommit N on its host."))
        .fallback(
            "To end a schedule, run:",
            "mirrorctl snapshot %s --keep off",
            schedules.getFirst().volume());
  }

  private static HealthFinding lost(List<SnapshotSchedule> schedules) {
    return new HealthFinding(
            ProblemCode.SCHEDULE_LOST,
            "",
            "snapshots",
            "The snapshot schedule of %s was lost, so no snapshots are taken or deleted"
                .formatted(volumes(schedules)))
        .advice("Set the policy again with mirrorctl snapshot VOLUME --keep POLICY.")
        .fallback(
            "If you no longer want a schedule, run:",
            "mirrorctl snapshot %s --keep off",
            schedules.getFirst().volume());
  }

  private static String volumes(List<SnapshotSchedule> schedules) {
    return PoolOverview.abbreviate(schedules.stream().map(SnapshotSchedule::volume).toList());
  }
}
