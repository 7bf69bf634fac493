package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Collections2;
import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import com.google.common.collect.Sets;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Test;

class PartitionRuleTest {
  /** The number of the only member that is not in sync. */
  private static final int REBUILDING = 9;

  private static PathReport node(int slot, int clients, Set<Integer> reached, Integer... unusable) {
    return new PathReport(
        slot,
        clients,
        ImmutableSortedSet.copyOf(reached),
        ImmutableSortedSet.copyOf(Sets.difference(reached, Set.of(REBUILDING))),
        ImmutableSortedSet.copyOf(unusable),
        ImmutableList.of());
  }

  /** Returns the members that remain, which must not depend on the order of the reports. */
  private static Optional<Set<Integer>> kept(PathReport... reports) {
    Optional<PartitionRule.Side> side = PartitionRule.choose(List.of(reports));
    assertThat(Collections2.permutations(List.of(reports)))
        .allMatch(order -> PartitionRule.choose(order).equals(side));
    return side.map(PartitionRule.Side::members);
  }

  @Test
  void clientsCountMoreThanCopiesAndNodes() {
    assertThat(kept(node(0, 1, Set.of(0, 1)), node(1, 0, Set.of(0, 1)), node(2, 2, Set.of(2))))
        .contains(Set.of(2));
  }

  @Test
  void copiesCountMoreThanNodes() {
    assertThat(kept(node(0, 1, Set.of(0)), node(1, 0, Set.of(0)), node(2, 1, Set.of(1, 2))))
        .contains(Set.of(1, 2));
  }

  @Test
  void nodesCountMoreThanTheLowestSlot() {
    assertThat(kept(node(0, 0, Set.of(0)), node(1, 0, Set.of(1)), node(2, 0, Set.of(1))))
        .contains(Set.of(1));
    assertThat(kept(node(0, 0, Set.of(1)), node(1, 0, Set.of(0)))).contains(Set.of(1));
  }

  @Test
  void noSideIsPickedIfTheClientsCanUseANodeThatReachesEverything() {
    assertThat(kept(node(0, 5, Set.of(0), 1), node(1, 0, Set.of(1)), node(2, 0, Set.of(0, 1))))
        .isEmpty();
    assertThat(kept(node(0, 5, Set.of(0, 1)), node(1, 0, Set.of(0, 1, REBUILDING)))).isEmpty();
  }

  @Test
  void aNodeThatTheClientsCannotUseDoesNotHelpThem() {
    assertThat(kept(node(0, 1, Set.of(0), 2), node(1, 0, Set.of(1)), node(2, 0, Set.of(0, 1))))
        .contains(Set.of(0));
  }

  @Test
  void aSideWithoutACopyNeverWins() {
    assertThat(kept(node(0, 5, Set.of(REBUILDING), 1), node(1, 0, Set.of(0)))).contains(Set.of(0));
    assertThat(kept(node(0, 5, Set.of(REBUILDING)), node(1, 0, Set.of()))).isEmpty();
  }

  @Test
  void aSideWithEveryCopyWinsTheClientsThatCanFailOver() {
    assertThat(kept(node(0, 5, Set.of(0, REBUILDING)), node(1, 0, Set.of(0, 1))))
        .contains(Set.of(0, 1));
  }

  @Test
  void aSideAlsoServesTheClientsThatCanFailOverToItsCompleteNode() {
    assertThat(
            kept(node(0, 1, Set.of(0), 1), node(1, 1, Set.of(1), 0, 2), node(2, 0, Set.of(0, 1))))
        .contains(Set.of(1));
  }

  @Test
  void noCopyIsGivenUpForClientsThatCanFailOverToANodeWithMoreCopies() {
    assertThat(kept(node(0, 1, Set.of(0)), node(1, 0, Set.of(0, 1)), node(2, 0, Set.of(2))))
        .contains(Set.of(0, 1));
  }

  @Test
  void clientsAreNotExpectedToFailOverAcrossThePartition() {
    assertThat(kept(node(0, 1, Set.of(0, 1)), node(1, 2, Set.of(2)))).contains(Set.of(2));
  }

  @Test
  void aCopyThatBothNodesReachIsKeptOnlyIfThatServesMoreClients() {
    assertThat(kept(node(0, 1, Set.of(0, 2), 1), node(1, 1, Set.of(1, 2), 0))).contains(Set.of(2));
    assertThat(kept(node(0, 0, Set.of(0, 2)), node(1, 1, Set.of(1, 2), 0))).contains(Set.of(1, 2));
    assertThat(
            kept(
                node(0, 1, Set.of(0, 2), 1),
                node(1, 1, Set.of(1, 2), 0),
                node(2, 0, Set.of(0, 1, 2))))
        .isEmpty();
  }
}
