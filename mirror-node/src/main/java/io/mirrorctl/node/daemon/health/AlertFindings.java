package io.mirrorctl.node.daemon.health;

import static java.util.stream.Collectors.toMap;

import com.google.common.collect.Comparators;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.health.ClusterHealthExchange.NodeReport;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/**
 * Derives the findings for alerts from the health reports of all nodes. The result is the union of
 * the reports, so that every node arrives at the same findings even if the nodes disagree.
 */
final class AlertFindings {
  /** How long after the loss of a host the nodes may notice that its ZooKeeper server is down. */
  private static final Duration SAME_CAUSE_WINDOW = Duration.ofMinutes(3);

  /** How long a booting node may take to start an array. */
  private static final Duration START_TIME = Duration.ofMinutes(5);

  /** The problems that exist between the steps of a documented procedure, and endanger no data. */
  private static final ImmutableSet<ProblemCode> BETWEEN_STEPS =
      ImmutableSet.of(
          ProblemCode.FAILOVER_NO_STANDBY,
          ProblemCode.FAILOVER_HOST_MISSING,
          ProblemCode.KEY_EXPOSED,
          ProblemCode.CLIENT_OUTDATED,
          ProblemCode.CLUSTER_UNPROTECTED,
          ProblemCode.FILES_UNCLAIMED);

  private AlertFindings() {}

  /**
   * Returns the findings.
   *
   * @param reports this node's report, followed by those of the other nodes
   */
  static List<Finding> of(List<NodeReport> reports, Instant now) {
    boolean serversWentWithNodes = serversWentWithNodes(reports);
    Map<String, Problem> problems = new LinkedHashMap<>();
    Map<String, Problem> alarming = new LinkedHashMap<>();
    for (NodeReport report : reports) {
      for (Problem problem : report.problems()) {
        boolean common = problem.array().isEmpty() || report.shared().contains(problem.array());
        String owner = common ? "" : String.join(",", problem.nodes());
        String key = Finding.key(problem.code(), problem.array(), problem.subject(), owner);
        // An unreachable ZooKeeper has no effect until the lease expires, which is a problem too.
        if (problem.severity() == Severity.INFO
            || isSlowStart(problem, report, reports, now)
            || ProblemCode.ZOOKEEPER_UNREACHABLE.matches(problem)
            || (serversWentWithNodes && ProblemCode.ZOOKEEPER_SERVER_DOWN.matches(problem))) {
          problems.putIfAbsent(key, problem);
          continue;
        }
        if (alarming.putIfAbsent(key, problem) == null) {
          problems.put(key, problem);
        }
        if (problem.severity() == Severity.CRITICAL) {
          alarming.putIfAbsent(key + "|critical", problem);
        }
        if (ProblemCode.ARRAY_DEGRADED.matches(problem)) {
          for (int lost = report.missingCopies().getOrDefault(problem.array(), 1);
              lost > 1;
              lost--) {
            alarming.putIfAbsent(key + "|" + lost, problem);
          }
        }
      }
    }
    List<Problem> all = List.copyOf(problems.values());
    List<ProblemGroup> groups =
        ProblemGroup.of(all).stream().filter(group -> !group.effects().isEmpty()).toList();
    return alarming.entrySet().stream()
        .map(one -> finding(one.getKey(), one.getValue(), groups, all))
        .toList();
  }

  private static Finding finding(
      String key, Problem problem, List<ProblemGroup> groups, List<Problem> all) {
    List<String> lines = new ArrayList<>(List.of(problem.headline(), problem.advice()));
    problem.commandLine().ifPresent(command -> lines.add("  " + command));
    lines.add("[%s] since %s".formatted(problem.code(), problem.since()));
    lines.addAll(problem.details());
    String cause = "";
    for (ProblemGroup group : groups) {
      if (group.problem().equals(problem)) {
        lines.addAll(group.effectLines());
      } else if (group.effects().contains(problem)) {
        cause = Finding.key(group.problem().code(), "", group.problem().subject(), "");
      }
    }
    return new Finding(
        key,
        problem.severity(),
        problem.array(),
        problem.text(),
        lines,
        cause,
        isDeferred(problem, all));
  }

  /** Returns whether an operator's work may explain a problem, and no failure does. */
  private static boolean isDeferred(Problem problem, List<Problem> all) {
    Predicate<ProblemCode> arrayHas =
        code ->
            all.stream().anyMatch(one -> code.matches(one) && one.array().equals(problem.array()));
    boolean isExpected =
        ProblemCode.FAILOVER_NOT_RUNNING.matches(problem)
            ? arrayHas.test(ProblemCode.FAILOVER_PAUSED)
            : ProblemCode.of(problem).filter(BETWEEN_STEPS::contains).isPresent();
    return isExpected
        && problem.causedBy().isEmpty()
        && !arrayHas.test(ProblemCode.FAILOVER_FAILED);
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
