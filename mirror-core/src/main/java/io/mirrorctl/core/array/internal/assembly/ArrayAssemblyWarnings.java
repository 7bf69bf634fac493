package io.mirrorctl.core.array.internal.assembly;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import java.util.List;

/**
 * The notices that were raised when an array was assembled. Each notice is reported for as long as
 * it applies. A notice about a disk applies until the disk is back in use or removed. A notice
 * about missing members applies until every role has a member again.
 */
public final class ArrayAssemblyWarnings {
  /** The prefix of the notice that names the missing members. */
  static final String WITHOUT = "started without ";

  private final ImmutableList<String> found;
  private final ImmutableSet<String> attached;

  /**
   * Creates the notices.
   *
   * @param found the messages; a message about a disk begins with its name and a colon
   * @param members the members at the time when the array started
   */
  public ArrayAssemblyWarnings(List<String> found, MemberSet members) {
    this(found, disks(members));
  }

  public ArrayAssemblyWarnings and(List<String> more) {
    return new ArrayAssemblyWarnings(
        ImmutableList.<String>builder().addAll(found).addAll(more).build(), attached);
  }

  private ArrayAssemblyWarnings(List<String> found, ImmutableSet<String> attached) {
    this.found = found.stream().distinct().collect(ImmutableList.toImmutableList());
    this.attached = attached;
  }

  /** Returns the notices that still apply. */
  public ImmutableList<String> at(MemberSet now) {
    return found.stream()
        .filter(notice -> !isResolved(notice, now))
        .collect(ImmutableList.toImmutableList());
  }

  private boolean isResolved(String notice, MemberSet now) {
    if (notice.startsWith(WITHOUT)) {
      return !now.isDegraded();
    }
    ImmutableSet<String> there = disks(now);
    return attached.stream()
            .anyMatch(disk -> notice.startsWith(disk + ": ") && !there.contains(disk))
        || now.legs().stream()
            .anyMatch(leg -> !leg.isFaulty() && notice.startsWith(leg.member().disk() + ": "));
  }

  private static ImmutableSet<String> disks(MemberSet members) {
    return members.legs().stream().map(leg -> leg.member().disk()).collect(toImmutableSet());
  }
}
