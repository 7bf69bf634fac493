package io.mirrorctl.core.array.internal.membership;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.membership.Condemned.Verdict;
import io.mirrorctl.core.format.BadBlockLog;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Predicate;

/**
 * Members that failed and whose loss is not recorded yet. Not thread-safe: {@link MemberChanges}
 * guards it.
 */
final class Condemned {
  private final Map<Member, Verdict> verdicts = new LinkedHashMap<>();

  boolean isEmpty() {
    return verdicts.isEmpty();
  }

  boolean contains(Member member) {
    return verdicts.containsKey(member);
  }

  /** Whether nothing is sent to it any more. */
  boolean isOut(Member member) {
    Verdict verdict = verdicts.get(member);
    return verdict != null && !verdict.stays();
  }

  /** Whether the set, if there is one, has another in-sync member that may be used. */
  boolean othersRemain(MemberSet set, Member member) {
    return set == null
        || set.inSync().stream().anyMatch(leg -> leg.member() != member && !isOut(leg.member()));
  }

  /** What is bad adds up. */
  void add(Member member, Verdict verdict) {
    verdicts.merge(
        member, verdict, (known, next) -> next.stays() ? next.withBad(known.bad()) : next);
  }

  /** Another node fails these members of the set, and records it. */
  void addElsewhere(MemberSet set, Set<Integer> numbers) {
    for (Leg leg : set.legs()) {
      Member member = leg.member();
      boolean isLast = leg.isInSync() && !othersRemain(set, member);
      if (numbers.contains(member.devNumber()) && !leg.isFaulty() && !isLast) {
        verdicts.merge(
            member,
            new Verdict(member.failedElsewhere(), BadBlockLog.EMPTY, true, Verdict.Doubt.NONE),
            (known, elsewhere) -> known.stays() ? elsewhere : known.confirmed());
      }
    }
  }

  /** The member of this number, if nothing speaks against it but that it did not answer. */
  Optional<Member> silent(int number) {
    return verdicts.entrySet().stream()
        .filter(entry -> entry.getValue().doubt() == Verdict.Doubt.SILENT)
        .map(Map.Entry::getKey)
        .filter(member -> member.devNumber() == number)
        .findFirst();
  }

  /** These are not only suspect. */
  void confirm(Set<Integer> numbers) {
    verdicts.replaceAll(
        (member, verdict) -> numbers.contains(member.devNumber()) ? verdict.confirmed() : verdict);
  }

  /** Requests to the disks of members that failed for all nodes are given up. */
  void giveUp() {
    verdicts.forEach((member, verdict) -> {
      if (verdict.isFinal() && verdict.next() instanceof MemberState.Faulty(var cause)) {
        member.device().giveUp(cause);
      }
    });
  }

  ImmutableSet<Integer> numbers(Predicate<Verdict> wanted) {
    return verdicts.entrySet().stream()
        .filter(entry -> wanted.test(entry.getValue()))
        .map(entry -> entry.getKey().devNumber())
        .collect(toImmutableSet());
  }

  ImmutableList<String> disks() {
    return verdicts.keySet().stream().map(Member::disk).sorted().collect(toImmutableList());
  }

  Losses losses() {
    return new Losses(ImmutableMap.copyOf(verdicts));
  }

  /** A member of the set whose log has no room fails as any other. */
  void judge(MemberSet set) {
    verdicts.replaceAll((member, verdict) ->
        verdict.stays() && !member.canLog(verdict.bad()) && othersRemain(set, member)
            ? Verdict.of(verdict.next())
            : verdict);
  }

  /** Those that have not failed once more meanwhile. */
  void remove(Losses recorded) {
    recorded.verdicts().forEach(verdicts::remove);
  }

  /** Another node has made this set, which records some of the verdicts. */
  void removeRecorded(MemberSet next) {
    verdicts.entrySet().removeIf(entry -> isRecorded(next, entry.getKey(), entry.getValue()));
    boolean noneLeft = next.inSync().stream().allMatch(leg -> isOut(leg.member()));
    if (noneLeft) { // the last ones are never failed: their errors go to the clients
      next.inSync().forEach(leg -> verdicts.remove(leg.member()));
    }
  }

  private static boolean isRecorded(MemberSet next, Member member, Verdict verdict) {
    Leg leg = next.find(member).orElse(null);
    if (leg == null || !leg.receives() || verdict.recordedElsewhere()) {
      return true;
    }
    boolean lossRecorded =
        !verdict.stays() && leg.isRecovering() && verdict.next() instanceof MemberState.Recovering;
    if (lossRecorded) {
      verdict.acknowledgeLoss(member);
    }
    return lossRecorded;
  }

  /**
   * What becomes of a member that failed.
   *
   * @param next its state, unless it {@linkplain #stays stays}
   * @param bad what it does not hold of the array, if it stays in sync but for that; else empty
   * @param recordedElsewhere another node records it
   */
  record Verdict(MemberState next, BadBlockLog bad, boolean recordedElsewhere, Doubt doubt) {

    /** Whether others may reach a member that failed on this node. */
    enum Doubt {
      NONE,
      /** Nobody has looked yet. */
      UNKNOWN,
      /** The same, and nothing speaks against the member but that it did not answer. */
      SILENT
    }

    static Verdict of(MemberState next) {
      return new Verdict(next, BadBlockLog.EMPTY, false, Doubt.NONE);
    }

    /** What a member becomes by a failure: a device that only lost unflushed writes is kept. */
    static MemberState stateAfter(Legs.Failure failure) {
      if (!failure.isLossOnly()) {
        return new MemberState.Faulty(failure.cause().getMessage());
      }
      return switch (failure.leg().state()) {
        case MemberState.InSync _ -> new MemberState.Recovering(0, true, false);
        case MemberState.Recovering r ->
            new MemberState.Recovering(0, r.byBitmap(), r.replacement());
        case MemberState.Spare spare -> spare;
        case MemberState.Faulty faulty -> faulty;
      };
    }

    Verdict withBad(BadBlockLog more) {
      return new Verdict(next, bad.with(more), recordedElsewhere, doubt);
    }

    Verdict confirmed() {
      return new Verdict(next, bad, recordedElsewhere, Doubt.NONE);
    }

    /** Whether others may be well with it. */
    boolean isSuspect() {
      return doubt != Doubt.NONE;
    }

    /** Whether it goes on as before, but for what it logs as bad. */
    boolean stays() {
      return !bad.isEmpty();
    }

    /** Whether it is out for all nodes, or about to be. */
    boolean isFinal() {
      return !stays() && !isSuspect();
    }

    /** Whether it goes on without writes that it had answered. */
    boolean isIncomplete() {
      return !stays() && next.receives();
    }

    /** Only when no read that chose this member before is in flight any more. */
    void acknowledgeLoss(Member member) {
      if (!stays() && !(next instanceof MemberState.Faulty)) {
        member.device().acknowledgeLoss();
      }
    }
  }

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
}
