package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.health.ClusterHealthExchange.NodeReport;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class ProblemMergerTest {
  private static NodeReport report(int node, HealthFinding... findings) {
    return new NodeReport(
        List.of("vol"),
        List.of(),
        List.of(),
        Stream.of(findings)
            .map(one -> one.toProblem("h" + node, Instant.ofEpochSecond(node), one.isPlanned()))
            .toList());
  }

  private static HealthFinding degraded(String array) {
    return new HealthFinding(ProblemCode.ARRAY_DEGRADED, array, array, "degraded").command("add");
  }

  private static HealthFinding pool(String headline) {
    return new HealthFinding(ProblemCode.POOL_DEGRADED, "", "h3:sdb", headline);
  }

  @Test
  void everyNodeArrivesAtTheSameList() {
    NodeReport one = report(1, pool("first").planned(true), degraded("vol").planned(true));
    NodeReport two = report(2, degraded("vol").detail("refused."), pool("second"));

    List<Problem> merged = ProblemMerger.merge(one, List.of(two), true);

    assertThat(merged).isEqualTo(ProblemMerger.merge(two, List.of(one), true));
    assertThat(merged)
        .extracting(Problem::message)
        .containsExactly("degraded. refused.", "second.");
    assertThat(merged).extracting(Problem::severity).containsOnly(Severity.WARNING);
    assertThat(ProblemMerger.merge(one, List.of(two), false).getLast().headline())
        .isEqualTo("first.");
    assertThat(ProblemMerger.merge(one, List.of(two), false))
        .extracting(Problem::severity)
        .containsOnly(Severity.INFO);
  }

  @Test
  void aLocalRemedyFromAnEarlierReleaseRunsOnItsHost() {
    var paused = new HealthFinding(ProblemCode.SYNC_PAUSED, "vol", "vol", "paused").command("sync");
    assertThat(ProblemMerger.merge(report(1), List.of(report(2, paused)), true))
        .extracting(Problem::host)
        .containsExactly(Optional.of("h2"));
  }

  @Test
  void onlyAnArrayThatThisNodeLacksIsTakenFromAnotherAndItsCommandRunsThere() {
    assertThat(
            ProblemMerger.merge(
                report(1), List.of(report(2, degraded("vol"), degraded("own"))), true))
        .extracting(Problem::host)
        .containsExactly(Optional.of("h2"));
  }
}
