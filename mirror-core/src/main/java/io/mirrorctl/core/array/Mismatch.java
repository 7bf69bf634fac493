package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.SectorRange;
import java.util.Optional;

/**
 * A range in which in-sync members differ, or do not match their checksums.
 *
 * @param range sectors of the array; the rest holds for each of them
 * @param groups the members' disks; those in one group hold the same data
 * @param wrong the disks that do not match the checksums; none if there are no checksums
 */
public record Mismatch(
    SectorRange range, ImmutableList<ImmutableList<String>> groups, ImmutableList<String> wrong) {

  /** Where there are no checksums. */
  public Mismatch(SectorRange range, ImmutableList<ImmutableList<String>> groups) {
    this(range, groups, ImmutableList.of());
  }

  /** Whether the members differ. */
  public boolean differs() {
    return groups.size() > 1;
  }

  /** Whether there are checksums, and no disk matches them. */
  public boolean isUnresolved() {
    return wrong.size() == groups.stream().mapToInt(ImmutableList::size).sum();
  }

  /** This and the next one as one; empty unless that follows directly and says the same. */
  public Optional<Mismatch> joinedWith(Mismatch next) {
    return range.end() == next.range.start()
            && groups.equals(next.groups)
            && wrong.equals(next.wrong)
        ? Optional.of(new Mismatch(new SectorRange(range.start(), next.range.end()), groups, wrong))
        : Optional.empty();
  }
}
