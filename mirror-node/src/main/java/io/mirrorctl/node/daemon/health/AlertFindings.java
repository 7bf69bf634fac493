package io.mirrorctl.node.daemon.health;

import static java.util.stream.Collectors.toMap;

import com.google.common.collect.Comparators;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.health.ClusterHealthExchange.NodeReport;
import java.time.Duration;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Derives the findings for alerts from the health reports of all nodes. The result is the union of
 * the reports, so that every node arrives at the same findings even if the nodes disagree.
 */
final class AlertFindings {
  /** How long after the loss of a host the nodes may notice that its ZooKeeper server is down. */
  private static final Duration SAME_CAUSE_WINDOW = Duration.ofMinutes(3);

  /** How long a booting node may take to start an array. */
  private static final Duration START_TIME = Duration.ofMinutes(5);

  private AlertFindings() {}

  static List<Finding> of(List<NodeReport> reports, Instant now) {
    boolean serversWentWithNodes = serversWentWithNodes(reports);
    Map<String, Finding> findings = new LinkedHashMap<>();
    for (NodeReport report : reports) {
      for (Problem problem : report.problems()) {
        // An unreachable ZooKeeper has no effect until the lease expires, which is a problem too.
        if (problem.severity() == Severity.INFO
            || isSlowStart(problem, report, reports, now)
            || ProblemCode.ZOOKEEPER_UNREACHABLE.matches(problem)
            || (serversWentWithNodes && ProblemCode.ZOOKEEPER_SERVER_DOWN.matches(problem))) {
          continue;
        }
        boolean common = problem.array().isEmpty() || report.shared().contains(problem.array());
        String owner = common ? "" : String.join(",", problem.nodes());
        String key = Finding.key(problem.code(), problem.array(), problem.subject(), owner);
        add(key, problem, findings);
        if (problem.severity() == Severity.CRITICAL) {
          add(key + "|critical", problem, findings);
        }
        if (ProblemCode.ARRAY_DEGRADED.matches(problem)) {
          for (int lost = report.missingCopies().getOrDefault(problem.array(), 1);
              lost > 1;
              lost--) {
            add(key + "|" + lost, problem, findings);
          }
        }
      }
    }
    return List.copyOf(findings.values());
  }

  /**
   * Returns whether a node is only late in starting an array: nothing has failed, or others serve
   * it.
   */
  private static boolean isSlowStart(
      Problem problem, NodeReport source, List<NodeReport> reports, Instant now) {
    return ProblemCode.ARRAY_WAITING.matches(problem)
        && Duration.between(problem.since(), now).abs().compareTo(START_TIME) < 0
        && (source.starting().contains(problem.array())
            || reports.stream().anyMatch(report -> report.shared().contains(problem.array())));
  }

  private static void add(String key, Problem problem, Map<String, Finding> findings) {
    findings.putIfAbsent(
        key, new Finding(key, problem.severity(), problem.array(), problem.text()));
  }

  /**
   * Returns whether no more ZooKeeper servers are down than nodes died at about the same time. Such
   * a server becomes a warning only after the limit for planned work, which is then no news.
   */
  private static boolean serversWentWithNodes(List<NodeReport> reports) {
    Map<String, Instant> nodes = earliest(ProblemCode.NODE_DOWN, reports);
    Map<String, Instant> servers = earliest(ProblemCode.ZOOKEEPER_SERVER_DOWN, reports);
    return servers.size() <= nodes.size()
        && servers.values().stream()
            .allMatch(server ->
                nodes.values().stream()
                    .anyMatch(node ->
                        Duration.between(node, server).abs().compareTo(SAME_CAUSE_WINDOW) < 0));
  }

  private static Map<String, Instant> earliest(ProblemCode code, List<NodeReport> reports) {
    return reports.stream()
        .flatMap(report -> report.problems().stream())
        .filter(code::matches)
        .collect(toMap(Problem::subject, Problem::since, Comparators::min));
  }

  /** Returns whether a node reports planned work that will end without an operator. */
  static boolean hasPlannedWork(List<NodeReport> reports, Instant now) {
    return reports.stream()
        .anyMatch(report ->
            report.problems().stream()
                .anyMatch(problem ->
                    (problem.severity() == Severity.INFO
                            && !ProblemCode.DISK_FAILED.matches(problem))
                        || isSlowStart(problem, report, reports, now)));
  }
}
