package io.mirrorctl.cli.command.disk;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;

/**
 * A range of array sectors in which the members differ or cannot all be read. The members are
 * grouped by identical content, and the grouping is the same for every sector in the range.
 *
 * @param sectors the array sectors
 * @param groups the group of each member. A group is identified by the index of its first member.
 *     The value is {@link #NOT_READABLE} or {@link #BAD_BLOCK} if the member's content could not be
 *     determined
 */
record DifferingRange(SectorRange sectors, ImmutableIntArray groups) {
  /** Indicates that the member returned a read error. */
  static final int NOT_READABLE = -1;

  /** Indicates that the member's bad-block log lists the sectors as invalid. */
  static final int BAD_BLOCK = -2;

  /**
   * Returns the member indexes, grouped by identical content. Members whose content is unknown are
   * omitted.
   */
  List<List<Integer>> identicalGroups() {
    List<List<Integer>> lists = new ArrayList<>();
    for (int first = 0; first < groups.length(); first++) {
      List<Integer> same = membersOf(first);
      if (!same.isEmpty()) {
        lists.add(same);
      }
    }
    return lists;
  }

  /** Returns the indexes of the members in the given group. */
  List<Integer> membersOf(int group) {
    return IntStream.range(0, groups.length())
        .filter(member -> groups.get(member) == group)
        .boxed()
        .toList();
  }

  /** Returns whether two members are known to hold different data. */
  boolean isDifferent() {
    return identicalGroups().size() > 1;
  }

  /** Returns whether the data of any member is unknown. */
  boolean isIncomplete() {
    return groups.stream().anyMatch(group -> group < 0);
  }

  /**
   * Returns whether the other range directly follows this one and has the same groups of identical
   * members.
   */
  boolean isContinuedBy(DifferingRange other) {
    return sectors.end() == other.sectors.start() && groups.equals(other.groups);
  }

  /** Returns this range merged with the next one. */
  DifferingRange mergedWith(DifferingRange next) {
    return new DifferingRange(new SectorRange(sectors.start(), next.sectors.end()), groups);
  }
}
