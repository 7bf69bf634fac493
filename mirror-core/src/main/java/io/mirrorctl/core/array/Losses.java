package io.mirrorctl.core.array;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.format.BadBlockLog;
import java.util.Map;

/** Members that failed, with what becomes of them: what one change records. */
record Losses(ImmutableMap<Member, Verdict> verdicts) {

  /** The set as it is when they are recorded. */
  MemberSet appliedTo(MemberSet set) {
    if (verdicts.isEmpty()) {
      return set;
    }
    return set.withLegs(
        set.legs().stream()
            .map(leg -> {
              Verdict verdict = verdicts.get(leg.member());
              return verdict == null || verdict.stays() ? leg : leg.with(verdict.next());
            })
            .collect(toImmutableList()));
  }

  /** Members that lost writes which they had answered, and go on. */
  ImmutableSet<Member> incomplete() {
    return verdicts.entrySet().stream()
        .filter(entry -> entry.getValue().isIncomplete())
        .map(Map.Entry::getKey)
        .collect(toImmutableSet());
  }

  /**
   * What is bad on all members of the next set is bad on none: a client that writes there finds
   * out, and its client gets the error.
   */
  void logBadBlocks(MemberSet next) {
    for (Leg leg : next.legs()) {
      Member member = leg.member();
      if (member.logsBadBlocks()) {
        member.badBlocks().begin(member.superblock());
      }
    }
    verdicts.forEach((member, verdict) -> {
      if (verdict.stays() && member.canLog(verdict.bad())) {
        boolean isFilled = next.find(member).filter(Leg::isRecovering).isPresent();
        BadBlockLog lost = isFilled ? BadBlockLog.EMPTY : next.lost(verdict.bad(), member);
        member.log(verdict.bad().without(lost));
      }
    });
  }

  /** Only when no read that chose one of them before is in flight any more. */
  void acknowledge() {
    verdicts.forEach((member, verdict) -> verdict.acknowledgeLoss(member));
  }
}
