package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.internal.integrity.DamageLog;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;

/**
 * Decides whether the members of an array provably hold all its data, as far as this node knows.
 */
public record DamageCheck(WriteIntentBitmap bitmap, DamageLog log) {
  /** Reads the damage that other nodes have recorded. */
  void refresh() throws IOException {
    log.refresh();
  }

  /** Returns whether all roles are filled and no chunk has to be copied. */
  boolean isInSync(MemberSet set) {
    return set.isComplete() && bitmap.neededChunks() == 0;
  }

  /**
   * Returns whether some data may be missing or wrong. Read errors count if every member has had
   * one, because they may then have had no copy to be corrected from.
   */
  boolean isDamaged(MemberSet set) {
    var copies = set.inSync().stream().map(MirrorLeg::member).toList();
    return copies.stream().anyMatch(copy -> !copy.badBlocks().isEmpty())
        || copies.stream().allMatch(copy -> copy.readErrors().get() > 0)
        || !log.findings().lists().stream().allMatch(BadBlockLog::isEmpty);
  }
}
