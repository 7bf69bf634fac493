package io.mirrorctl.node.daemon.health;

import static io.mirrorctl.node.daemon.Severity.CRITICAL;
import static io.mirrorctl.node.daemon.Severity.INFO;
import static io.mirrorctl.node.daemon.Severity.WARNING;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.AlertView;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.health.ClusterHealthExchange.NodeReport;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class AlertFindingsTest {
  private static Problem problem(
      String node, String code, Severity severity, String array, String subject, int minute) {
    Instant since = Instant.ofEpochSecond(60L * minute);
    return new Problem(
        code, severity, array, subject, List.of(node), since, "m", "a", Optional.empty());
  }

  private static NodeReport report(Problem... problems) {
    return new NodeReport(List.of("vol"), List.of(), List.of(), List.of(problems));
  }

  private static NodeReport degraded(String node, String array, Severity severity) {
    return report(problem(node, "array-degraded", severity, array, array, 0));
  }

  /** Returns the keys of the findings after the reports have passed through their encoding. */
  private static List<String> keys(NodeReport... reports) {
    return AlertFindings.of(
            Stream.of(reports).map(one -> NodeReport.decode(one.encode()).orElseThrow()).toList(),
            Instant.ofEpochSecond(600))
        .stream()
        .map(AlertView.Finding::key)
        .toList();
  }

  @Test
  void aProblemCountsOnceIfAnyNodeSeesItUnlessTheArraysMerelyShareAName() {
    assertThat(keys(degraded("n1", "vol", INFO))).isEmpty();
    assertThat(
            keys(
                degraded("n1", "vol", INFO),
                degraded("n2", "vol", WARNING),
                degraded("n3", "vol", WARNING)))
        .containsExactly("array-degraded|vol|vol|");
    assertThat(keys(degraded("n1", "own", WARNING), degraded("n2", "own", WARNING)))
        .containsExactly("array-degraded|own|own|n1", "array-degraded|own|own|n2");
  }

  @Test
  void aProblemThatWorsensGainsAFinding() {
    List<Problem> problems = degraded("n1", "vol", WARNING).problems();
    assertThat(
            keys(new NodeReport(List.of("vol"), List.of(), List.of(), problems, Map.of("vol", 2))))
        .containsExactly("array-degraded|vol|vol|", "array-degraded|vol|vol||2");
    assertThat(keys(report(problem("n1", "later-code", CRITICAL, "", "x", 0))))
        .containsExactly("later-code||x|", "later-code||x||critical");
  }

  @Test
  void theZooKeeperServerOfADeadHostIsNoFurtherFinding() {
    Problem node = problem("n1", "node-down", WARNING, "", "n2", 0);
    Problem server = problem("n1", "zookeeper-server-down", WARNING, "", "a", 1);
    Problem later = problem("n1", "zookeeper-server-down", WARNING, "", "b", 30);
    assertThat(keys(report(node, server))).hasSize(1);
    assertThat(keys(report(server))).hasSize(1);
    assertThat(keys(report(node, later))).hasSize(2);
    assertThat(keys(report(node, server, later))).hasSize(3);
  }

  @Test
  void aBootingNodeGetsTimeToStartAnArrayUnlessItHasFailedAndNobodyServesIt() {
    assertThat(keys(waitingSince(7), report())).isEmpty();
    assertThat(keys(waitingSince(7, "vol"))).isEmpty();
    assertThat(keys(waitingSince(7))).isNotEmpty();
    assertThat(keys(waitingSince(4, "vol"), report())).isNotEmpty();
  }

  private static NodeReport waitingSince(int minute, String... starting) {
    return new NodeReport(
        List.of(),
        List.of(),
        List.of(starting),
        List.of(problem("n2", "array-waiting", CRITICAL, "vol", "vol", minute)));
  }
}
