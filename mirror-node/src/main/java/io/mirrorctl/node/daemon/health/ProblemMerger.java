package io.mirrorctl.node.daemon.health;

import com.google.common.collect.Comparators;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.health.ClusterHealthExchange.NodeReport;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/** Merges the reports of all nodes into one list of problems, which is the same on every node. */
final class ProblemMerger {
  private static final Comparator<Problem> DISPLAY_ORDER =
      Comparator.comparing(
              (Problem problem) -> ProblemCode.of(problem).orElse(ProblemCode.CHECK_FAILED))
          .thenComparing(Problem::code)
          .thenComparing(Problem::array)
          .thenComparing(Problem::subject)
          .thenComparing(problem -> problem.nodes().toString());

  /** Puts the most urgent account of a problem first. */
  private static final Comparator<Problem> PRECEDENCE =
      Comparator.comparing(Problem::severity)
          .reversed()
          .thenComparing(problem -> problem.nodes().toString());

  private ProblemMerger() {}

  /**
   * Lists each problem once. If this node can observe a problem itself, its own observation decides
   * whether the problem exists and what it says, so that the effect of a command shows immediately.
   * The effects of a dead node follow its problem.
   *
   * @param current whether the other reports are up to date; if not, this node's texts always win
   */
  static List<Problem> merge(NodeReport own, Collection<NodeReport> others, boolean current) {
    Map<List<Object>, List<Problem>> accounts = new LinkedHashMap<>();
    own.problems()
        .forEach(problem -> accounts.put(key(problem, own), new ArrayList<>(List.of(problem))));
    for (NodeReport report : others) {
      for (Problem problem : report.problems()) {
        List<Object> key = key(problem, report);
        if (accounts.containsKey(key) || !isObservable(problem, own, report)) {
          accounts.computeIfAbsent(key, _ -> new ArrayList<>()).add(problem);
        }
      }
    }
    List<Problem> merged = new ArrayList<>();
    for (List<Problem> all : accounts.values()) {
      Problem first = all.getFirst();
      boolean isOwn = own.problems().contains(first);
      all.sort(PRECEDENCE);
      Problem lead = isOwn && (!current || isObservable(first, own, own)) ? first : all.getFirst();
      boolean worksHere =
          isOwn
              || lead.array().isEmpty()
              || (own.shared().contains(lead.array())
                  && ProblemCode.of(lead).filter(ProblemMerger::hasLocalRemedy).isEmpty()
                  && others.stream()
                      .anyMatch(report ->
                          report.problems().contains(lead)
                              && report.shared().contains(lead.array())));
      merged.add(combine(lead, all, (current ? all.getFirst() : lead).severity(), worksHere));
    }
    merged.sort(DISPLAY_ORDER);
    return ProblemGroup.of(merged).stream()
        .flatMap(group -> Stream.concat(Stream.of(group.problem()), group.effects().stream()))
        .toList();
  }

  /** Returns whether a problem's command works only on the host that reports the problem. */
  static boolean hasLocalRemedy(ProblemCode code) {
    return switch (code) {
      case SYNC_PAUSED, FILE_SYSTEM_FULL, FILE_SYSTEM_SPACE_LOW, LUN_UNAVAILABLE -> true;
      default -> false;
    };
  }

  private static boolean isObservable(Problem problem, NodeReport observer, NodeReport source) {
    return switch (ProblemCode.of(problem).map(ProblemCode::scope).orElse(ProblemCode.Scope.NODE)) {
      case NODE -> false;
      case ARRAY ->
          observer.shared().contains(problem.array()) && source.shared().contains(problem.array());
      case CLUSTER -> true;
    };
  }

  /**
   * Returns what the accounts of one problem have in common. Unshared arrays may have equal names,
   * and a critical problem must name only the nodes for which it is critical.
   */
  private static List<Object> key(Problem problem, NodeReport report) {
    boolean common = problem.array().isEmpty() || report.shared().contains(problem.array());
    return List.of(
        problem.code(),
        problem.severity() == Severity.CRITICAL,
        problem.array(),
        problem.subject(),
        common ? List.of() : problem.nodes());
  }

  /**
   * Returns the leading account with the evidence of all nodes.
   *
   * @param worksHere whether this node could run the command
   */
  private static Problem combine(
      Problem lead, List<Problem> all, Severity severity, boolean worksHere) {
    List<String> nodes =
        all.stream().flatMap(one -> one.nodes().stream()).distinct().sorted().toList();
    List<String> details = all.stream().flatMap(one -> one.details().stream()).distinct().toList();
    return new Problem(
        lead.code(),
        severity,
        lead.array(),
        lead.subject(),
        nodes,
        all.stream().map(Problem::since).reduce(lead.since(), Comparators::min),
        (lead.headline() + " " + String.join(" ", details)).strip(),
        lead.advice(),
        lead.command(),
        lead.headline(),
        lead.automatic(),
        lead.host()
            .or(() ->
                lead.nodes().stream()
                    .findFirst()
                    .filter(_ -> lead.command().isPresent() && !worksHere)),
        details,
        all.stream().flatMap(one -> one.causedBy().stream()).min(Comparator.naturalOrder()));
  }
}
