package io.mirrorctl.dlm.cluster;

import static com.google.common.collect.ImmutableSortedSet.toImmutableSortedSet;
import static java.util.Comparator.naturalOrder;

import com.google.common.collect.ImmutableSortedSet;
import java.util.Collection;
import java.util.Comparator;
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
    return reports.stream()
        .sorted(Comparator.comparingInt(PathReport::slot))
        .filter(report -> !report.copies().isEmpty())
        .map(report -> sideOf(report, reports))
        .max(PREFERENCE)
        .filter(side -> !side.isComplete());
  }

  private static Side sideOf(PathReport origin, List<PathReport> reports) {
    ImmutableSortedSet<Integer> slots =
        reports.stream()
            .filter(report -> report.reached().containsAll(origin.reached()))
            .map(PathReport::slot)
            .collect(toImmutableSortedSet(naturalOrder()));
    // Clients are expected to fail over only to a side that loses no copy.
    boolean hasAllCopies = origin.reached().containsAll(union(reports, PathReport::copies));
    long clients =
        reports.stream()
            .filter(report ->
                slots.contains(report.slot())
                    || (hasAllCopies && !report.unusableSlots().containsAll(slots)))
            .mapToLong(PathReport::clients)
            .sum();
    return new Side(
        origin.reached(),
        slots,
        clients,
        origin.copies().size(),
        origin.reached().containsAll(union(reports, PathReport::reached)));
  }

  private static Set<Integer> union(
      List<PathReport> reports, Function<PathReport, Set<Integer>> members) {
    return reports.stream()
        .map(members)
        .flatMap(Collection::stream)
        .collect(toImmutableSortedSet(naturalOrder()));
  }
}
