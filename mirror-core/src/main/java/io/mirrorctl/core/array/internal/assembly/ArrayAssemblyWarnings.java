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
  static final String MISSING_MEMBERS_PREFIX = "started without ";

  private final ImmutableList<String> notices;
  private final ImmutableSet<String> initialDisks;

  /**
   * Creates the notices.
   *
   * @param notices the messages; a message about a disk begins with its name and a colon
   * @param members the members at the time when the array started
   */
  public ArrayAssemblyWarnings(List<String> notices, MemberSet members) {
    this(notices, disks(members));
  }

  public ArrayAssemblyWarnings plus(List<String> more) {
    return new ArrayAssemblyWarnings(
        ImmutableList.<String>builder().addAll(notices).addAll(more).build(), initialDisks);
  }

  private ArrayAssemblyWarnings(List<String> notices, ImmutableSet<String> initialDisks) {
    this.notices = notices.stream().distinct().collect(ImmutableList.toImmutableList());
    this.initialDisks = initialDisks;
  }

  /** Returns the notices that still apply. */
  public ImmutableList<String> applicableTo(MemberSet current) {
    return notices.stream()
        .filter(notice -> !isResolved(notice, current))
        .collect(ImmutableList.toImmutableList());
  }

  private boolean isResolved(String notice, MemberSet current) {
    if (notice.startsWith(MISSING_MEMBERS_PREFIX)) {
      return !current.isDegraded();
    }
    ImmutableSet<String> currentDisks = disks(current);
    return initialDisks.stream()
            .anyMatch(disk -> notice.startsWith(disk + ": ") && !currentDisks.contains(disk))
        || current.legs().stream()
            .anyMatch(leg -> !leg.isFaulty() && notice.startsWith(leg.member().disk() + ": "));
  }

  private static ImmutableSet<String> disks(MemberSet members) {
    return members.legs().stream().map(leg -> leg.member().disk()).collect(toImmutableSet());
  }
}
