package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Api;
import java.util.Optional;

/**
 * A range in which the in-sync members differ or do not match their checksums.
 *
 * @param range the sectors of the array; {@code groups} and {@code wrong} apply to every sector in
 *     the range
 * @param groups the members' disks, grouped by identical contents
 * @param wrong the disks that do not match the checksums; empty if there are no checksums
 */
@Api
public record Mismatch(
    SectorRange range, ImmutableList<ImmutableList<String>> groups, ImmutableList<String> wrong) {

  /** Creates a mismatch in a range without checksums. */
  public Mismatch(SectorRange range, ImmutableList<ImmutableList<String>> groups) {
    this(range, groups, ImmutableList.of());
  }

  /** Returns whether the members differ. */
  public boolean differs() {
    return groups.size() > 1;
  }

  /** Returns whether the range has checksums and no disk matches them. */
  public boolean isUnresolved() {
    return wrong.size() == groups.stream().mapToInt(ImmutableList::size).sum();
  }

  /**
   * Merges this mismatch with the next one if the two are adjacent and have the same findings.
   * Otherwise, returns empty.
   */
  public Optional<Mismatch> joinedWith(Mismatch next) {
    return range.end() == next.range.start()
            && groups.equals(next.groups)
            && wrong.equals(next.wrong)
        ? Optional.of(new Mismatch(new SectorRange(range.start(), next.range.end()), groups, wrong))
        : Optional.empty();
  }
}
