package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.volumes.NodeVolumes;
import io.mirrorctl.volume.state.RollbackAdvice;
import io.mirrorctl.volume.state.VolumeReport;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class RollbackHealthCheckTest {
  private static final UUID ARRAY = new UUID(1, 1);

  private static Problem problem(boolean running, String... snapshots) {
    var report =
        new NodeVolumes.Report(
            VolumeReport.EMPTY,
            Stream.of(snapshots)
                .map(name ->
                    new SnapshotDetail(
                        name,
                        "db",
                        new UUID(2, 2),
                        Instant.EPOCH,
                        4096,
                        512,
                        SnapshotDetail.READY,
                        true,
                        List.of()))
                .toList(),
            List.of(),
            List.of(),
            List.of(new RollbackAdvice(ARRAY, "db@monday", Optional.of("db@undo"), running)),
            List.of());
    return RollbackHealthCheck.of("db", ARRAY, report).toProblem("n", Instant.EPOCH, false);
  }

  @Test
  void aRunningRollbackRaisesNoAlarm() {
    Problem problem = problem(true, "db@monday", "db@undo");
    assertThat(problem.severity()).isEqualTo(Severity.INFO);
    assertThat(problem.command()).isEmpty();
  }

  @Test
  void anInterruptedRollbackCanBeFinishedOrUndone() {
    Problem problem = problem(false, "db@monday", "db@undo");
    assertThat(problem.severity()).isEqualTo(Severity.CRITICAL);
    assertThat(problem.command()).hasValue("mirrorctl rollback db@monday --force");
    assertThat(problem.advice()).contains("mirrorctl rollback db@undo --force");
  }

  @Test
  void theAdviceNamesNoDeletedSnapshot() {
    assertThat(problem(false, "db@undo").command()).hasValue("mirrorctl rollback db@undo --force");
    assertThat(problem(false, "db@monday").advice()).doesNotContain("db@undo");
    assertThat(problem(false).command()).isEmpty();
  }
}
