package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.mirrorctl.core.env.Api;
import java.util.Comparator;
import java.util.List;

/**
 * The problems of a node and of the other nodes in the same cluster.
 *
 * @param node the node that was queried
 * @param problems the current problems, the most severe first
 * @param stale the reasons why the list of problems may be outdated or incomplete, one sentence per
 *     reason
 */
@Api
@JsonIgnoreProperties(ignoreUnknown = true)
public record Health(String node, List<Problem> problems, List<String> stale) {
  /** Sorts the problems by severity. Problems of equal severity keep their order. */
  public Health {
    problems =
        problems.stream().sorted(Comparator.comparing(Problem::severity).reversed()).toList();
    stale = List.copyOf(stale);
  }

  /**
   * Returns the highest severity among the problems, or {@link Severity#INFO} if nothing needs
   * attention.
   */
  public Severity severity() {
    return problems.isEmpty() ? Severity.INFO : problems.getFirst().severity();
  }

  /** Returns {@code ok}, {@code warning} or {@code critical}. */
  public String status() {
    return severity() == Severity.INFO ? "ok" : severity().toString();
  }

  /** Returns a copy with only the problems that the queried node observes directly. */
  public Health local() {
    return new Health(
        node, problems.stream().filter(problem -> problem.nodes().contains(node)).toList(), stale);
  }
}
