package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.ShortDiskNames;
import io.mirrorctl.node.daemon.health.ClusterHealthExchange.NodeReport;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tools.jackson.databind.json.JsonMapper;

/** Tests which problems count as effects of the dead host h3. */
class ProblemGroupTest {
  private static final String DISK = "nbd://10.0.0.3/sdb";
  private static final ShortDiskNames NAMES = new ShortDiskNames(Map.of("h3:sdb", DISK));

  private static HealthFinding finding(ProblemCode code, String subject) {
    return new HealthFinding(
            code, subject.equals("vol") ? subject : "", subject, "About " + subject)
        .advice("Run:");
  }

  private static NodeReport report(HealthFinding... findings) {
    Stream.of(findings).forEach(one -> one.attribute(List.of("h3"), NAMES));
    List<Problem> problems =
        Stream.of(findings)
            .map(one -> one.toProblem("h1", Instant.EPOCH, one.isPlanned()))
            .toList();
    return NodeReport.decode(
            new NodeReport(List.of("vol"), List.of(), List.of(), problems).encode())
        .orElseThrow();
  }

  private static List<Finding> alerts(HealthFinding... findings) {
    return AlertFindings.of(List.of(report(findings)), Instant.EPOCH);
  }

  @Test
  void itsProblemListsTheEffectsWhichKeepTheirCodes() {
    NodeReport report =
        report(
            finding(ProblemCode.ARRAY_DEGRADED, "vol")
                .lostDisks(List.of(DISK))
                .lacks(1, Optional.of(DISK))
                .command("add"),
            finding(ProblemCode.NODE_DOWN, "h3"),
            finding(ProblemCode.ZOOKEEPER_SERVER_DOWN, "zk").awaits(List.of("h3")).planned(true));

    List<Problem> merged = ProblemMerger.merge(report, List.of(), true);
    assertThat(merged)
        .extracting(Problem::code)
        .containsExactly("node-down", "array-degraded", "zookeeper-server-down");
    assertThat(ProblemGroup.of(merged)).hasSize(1);
    List<Finding> findings = AlertFindings.of(List.of(report), Instant.EPOCH);
    assertThat(findings).extracting(Finding::cause).containsExactly("node-down||h3|", "");
    assertThat(findings.getLast().lines())
        .endsWith(
            "Effects:",
            "- About vol. [array-degraded]",
            "  Run:",
            "    add",
            "- About zk. [zookeeper-server-down]");
  }

  @Test
  void criticalProblemsAndOtherFaultsStandAlone() {
    NodeReport report =
        report(
            finding(ProblemCode.NODE_DOWN, "h3"),
            finding(ProblemCode.ARRAY_DEGRADED, "vol")
                .lostDisks(List.of(DISK))
                .lacks(1, Optional.empty()),
            finding(ProblemCode.POOL_DEGRADED, "h2:sdb").awaits(List.of("h2")),
            finding(ProblemCode.DISK_UNRESPONSIVE, DISK).severity(Severity.CRITICAL));

    assertThat(ProblemGroup.of(report.problems())).hasSize(4);
  }

  @Test
  void aMissingStandbyAlertsImmediatelyOnlyAfterAFailure() {
    HealthFinding noStandby = finding(ProblemCode.FAILOVER_NO_STANDBY, "vol");
    assertThat(alerts(noStandby)).allMatch(Finding::deferred);
    assertThat(alerts(noStandby, finding(ProblemCode.FAILOVER_FAILED, "vol")))
        .noneMatch(Finding::deferred);
    assertThat(alerts(noStandby.awaits(List.of("h3")))).noneMatch(Finding::deferred);
  }

  @Test
  void aStoppedServiceAlertsImmediatelyUnlessFailoverIsPaused() {
    HealthFinding stopped = finding(ProblemCode.FAILOVER_NOT_RUNNING, "vol");
    assertThat(alerts(stopped)).noneMatch(Finding::deferred);
    assertThat(alerts(stopped, finding(ProblemCode.FAILOVER_PAUSED, "vol").planned(true)))
        .allMatch(Finding::deferred);
  }

  @Test
  void aFindingOfRelease06IsRead() {
    String json = "{\"key\":\"k\",\"severity\":\"warning\",\"array\":\"\",\"text\":\"t\"}";
    assertThat(JsonMapper.shared().readValue(json, Finding.class))
        .isEqualTo(new Finding("k", Severity.WARNING, "", "t"));
  }
}
