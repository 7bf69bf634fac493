package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.internal.integrity.DamageLog;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.format.DamageRecord;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * Decides whether the members of an array provably hold all its data, as far as this node knows.
 */
public record DamageCheck(WriteIntentBitmap bitmap, DamageLog log) {
  /** A sign that some data may be missing or wrong. */
  enum Damage {
    BAD_BLOCKS,
    /** Sectors are listed as damaged or differing. */
    DAMAGED,
    /** Every member has had a read error, so there may have been no copy to correct it from. */
    READ_ERRORS,
    UNCERTAIN
  }

  /** Reads the damage that other nodes have recorded. */
  void refresh() throws IOException {
    log.refresh();
  }

  /** Returns whether all roles are filled and no chunk has to be copied. */
  boolean isInSync(MemberSet set) {
    return set.isComplete() && bitmap.neededChunks() == 0;
  }

  /** Returns whether some data may be missing or wrong. */
  boolean isDamaged(MemberSet set) {
    return find(copies(set)).isPresent();
  }

  static List<Member> copies(MemberSet set) {
    return set.inSync().stream().map(MirrorLeg::member).toList();
  }

  /** Returns the most serious sign that some data may be missing or wrong on the given members. */
  Optional<Damage> find(List<Member> copies) {
    DamageRecord findings = log.findings();
    if (copies.stream().anyMatch(copy -> !copy.badBlocks().isEmpty())) {
      return Optional.of(Damage.BAD_BLOCKS);
    }
    if (!findings.damaged().isEmpty() || !findings.differing().isEmpty()) {
      return Optional.of(Damage.DAMAGED);
    }
    if (copies.stream().allMatch(copy -> copy.readErrors().get() > 0)) {
      return Optional.of(Damage.READ_ERRORS);
    }
    return findings.uncertain().isEmpty() ? Optional.empty() : Optional.of(Damage.UNCERTAIN);
  }
}
