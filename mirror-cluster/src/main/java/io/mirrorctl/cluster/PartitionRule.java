package io.mirrorctl.cluster;

import static com.google.common.collect.ImmutableSortedSet.toImmutableSortedSet;
import static java.util.Comparator.naturalOrder;

import com.google.common.collect.ImmutableSortedSet;
import com.google.common.collect.Sets;
import java.util.Collection;
import java.util.Comparator;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;

/**
 * The rule that decides which nodes keep an array when they reach different members
 * (docs/protocols/array.md, A partition). The rule is a pure function of the nodes' reports, so its
 * result does not depend on which node evaluates it.
 */
final class PartitionRule {
  private PartitionRule() {}

  /**
   * A set of members that includes an in-sync copy, and the nodes that reach all of those members.
   *
   * @param clients the number of clients that the side would serve
   * @param copies the number of in-sync members
   * @param isComplete whether the side has every member that any node reaches
   */
  record Side(
      ImmutableSortedSet<Integer> members,
      ImmutableSortedSet<Integer> slots,
      long clients,
      int copies,
      boolean isComplete) {}

  private static final Comparator<Side> PREFERENCE =
      Comparator.comparingLong(Side::clients)
          .thenComparingInt(Side::copies)
          .thenComparing(Side::isComplete)
          .thenComparingInt(side -> side.slots().size())
          .thenComparingInt(side -> -side.slots().first());

  /**
   * Returns the side that keeps the array. The result is empty if no member has to be failed,
   * because the best side is complete, or if no node reaches an in-sync member.
   */
  static Optional<Side> choose(List<PathReport> reports) {
    return candidates(reports).stream()
        .map(members -> sideOf(members, reports))
        .filter(side -> side.copies() > 0)
        .max(PREFERENCE)
        .filter(side -> !side.isComplete());
  }

  /** Returns, for each group of nodes, the members that all nodes of the group reach. */
  private static Set<ImmutableSortedSet<Integer>> candidates(List<PathReport> reports) {
    Set<ImmutableSortedSet<Integer>> candidates = new LinkedHashSet<>();
    for (PathReport report :
        reports.stream().sorted(Comparator.comparingInt(PathReport::slot)).toList()) {
      for (Set<Integer> earlier : List.copyOf(candidates)) {
        candidates.add(ImmutableSortedSet.copyOf(Sets.intersection(earlier, report.reached())));
      }
      candidates.add(report.reached());
    }
    return candidates;
  }

  private static Side sideOf(ImmutableSortedSet<Integer> members, List<PathReport> reports) {
    List<PathReport> nodes =
        reports.stream().filter(report -> report.reached().containsAll(members)).toList();
    long clients =
        reports.stream()
            .filter(report ->
                nodes.contains(report) || nodes.stream().anyMatch(to -> canFailOver(report, to)))
            .mapToLong(PathReport::clients)
            .sum();
    return new Side(
        members,
        nodes.stream().map(PathReport::slot).collect(toImmutableSortedSet(naturalOrder())),
        clients,
        Sets.intersection(members, union(nodes, PathReport::copies)).size(),
        members.containsAll(union(reports, PathReport::reached)));
  }

  /**
   * Returns whether the clients of one node are expected to fail over to another. A node that lacks
   * a copy that the clients' node reaches is probably separated from the clients too.
   */
  private static boolean canFailOver(PathReport from, PathReport to) {
    return to.reached().containsAll(from.copies()) && !from.unusableSlots().contains(to.slot());
  }

  private static Set<Integer> union(
      List<PathReport> reports, Function<PathReport, Set<Integer>> members) {
    return reports.stream()
        .map(members)
        .flatMap(Collection::stream)
        .collect(toImmutableSortedSet(naturalOrder()));
  }
}
