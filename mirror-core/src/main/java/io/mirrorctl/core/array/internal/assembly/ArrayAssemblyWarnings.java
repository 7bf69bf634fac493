package io.mirrorctl.core.array.internal.assembly;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import java.util.List;
import java.util.stream.Stream;

/**
 * The notices that were raised when an array was assembled. Each notice is reported for as long as
 * it applies. A notice about a disk applies until the disk is back in use or removed. A notice
 * about missing members applies until every role has a member again.
 */
public final class ArrayAssemblyWarnings {
  private final ImmutableList<AssemblyNotice> notices;
  private final ImmutableSet<String> initialDisks;

  /**
   * Creates the notices.
   *
   * @param members the members at the time when the array started
   */
  public ArrayAssemblyWarnings(List<AssemblyNotice> notices, MemberSet members) {
    this(notices, disks(members));
  }

  /** Returns a copy with further notices, which apply for as long as the array runs. */
  public ArrayAssemblyWarnings plus(List<String> more) {
    return new ArrayAssemblyWarnings(
        Stream.concat(notices.stream(), more.stream().map(AssemblyNotice.Remark::new)).toList(),
        initialDisks);
  }

  private ArrayAssemblyWarnings(List<AssemblyNotice> notices, ImmutableSet<String> initialDisks) {
    this.notices = notices.stream().distinct().collect(ImmutableList.toImmutableList());
    this.initialDisks = initialDisks;
  }

  /** Returns the notices that still apply. */
  public ImmutableList<String> applicableTo(MemberSet current) {
    return notices.stream()
        .filter(notice -> !isResolved(notice, current))
        .map(AssemblyNotice::text)
        .collect(ImmutableList.toImmutableList());
  }

  private boolean isResolved(AssemblyNotice notice, MemberSet current) {
    return switch (notice) {
      case AssemblyNotice.StartedWithout _ -> !current.isDegraded();
      case AssemblyNotice.FaultyMember(String disk, String _) ->
          (initialDisks.contains(disk) && !disks(current).contains(disk))
              || current.legs().stream()
                  .anyMatch(leg -> !leg.isFaulty() && leg.member().disk().equals(disk));
      case AssemblyNotice.Excluded _,
          AssemblyNotice.ReplacementMissing _,
          AssemblyNotice.Remark _ ->
          false;
    };
  }

  private static ImmutableSet<String> disks(MemberSet members) {
    return members.legs().stream().map(leg -> leg.member().disk()).collect(toImmutableSet());
  }
}
