package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.format.NeverWrittenMark;
import java.io.IOException;

/**
 * Decides whether the {@link NeverWrittenMark} of an array is valid. It is valid only if every
 * member has it, and only as long as the array has never lacked or rebuilt a member. Another
 * program may have written to a disk while it was outside the array.
 */
public final class NeverWrittenCheck {
  private NeverWrittenCheck() {}

  /**
   * Returns whether the members prove that the array has never been written. This method reads the
   * disks, because other nodes remove their tags without notice. A read error counts as no proof.
   */
  public static boolean passes(MemberSet set) {
    if (!isFlagged(set)) {
      return false;
    }
    try {
      for (MirrorLeg leg : set.inSync()) {
        if (!NeverWrittenMark.isOn(leg.member().device())) {
          return false;
        }
      }
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  /**
   * Returns whether superblocks that record this set of members keep the mark's flag. A resize
   * clears the flag, because the creation of the array did not examine the added space.
   */
  static boolean isFlagged(MemberSet set) {
    return set.isComplete()
        && set.inSync().stream()
            .map(leg -> leg.member().superblock())
            .allMatch(own -> own.keepsNeverWrittenMark() && own.size() == set.sizeSectors());
  }
}
