package io.mirrorctl.core.array.internal.membership;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.Verdict;
import io.mirrorctl.core.format.BadBlockLog;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Predicate;

/**
 * The members whose failure has been detected but is not recorded in the superblocks yet. This
 * class is not thread-safe; {@link MemberSetManager} guards it.
 */
final class UnrecordedMemberFailures {
  private final Map<Member, Verdict> verdicts = new LinkedHashMap<>();

  boolean isEmpty() {
    return verdicts.isEmpty();
  }

  boolean contains(Member member) {
    return verdicts.containsKey(member);
  }

  /** Returns whether the member has been taken out of use and receives no more requests. */
  boolean isOutOfUse(Member member) {
    Verdict verdict = verdicts.get(member);
    return verdict != null && !verdict.onlyLogsBadBlocks();
  }

  /**
   * Returns whether the member set has a usable in-sync member other than the given one. Returns
   * true if the set is null.
   */
  boolean hasOtherInSync(MemberSet set, Member member) {
    return set == null
        || set.inSync().stream()
            .anyMatch(leg -> leg.member() != member && !isOutOfUse(leg.member()));
  }

  /**
   * Adds a member's failure to the pending list, together with what should happen to the member. If
   * the same member fails repeatedly, the bad sectors of those failures are merged.
   */
  void add(Member member, Verdict verdict) {
    verdicts.merge(
        member,
        verdict,
        (known, next) -> next.onlyLogsBadBlocks() ? next.withBadSectors(known.badSectors()) : next);
  }

  /**
   * Records that another node is failing the members with the given device numbers. That node will
   * write their failure to the superblocks.
   */
  void addFromPeer(MemberSet set, Set<Integer> numbers) {
    for (MirrorLeg leg : set.legs()) {
      Member member = leg.member();
      boolean isLast = leg.isInSync() && !hasOtherInSync(set, member);
      if (numbers.contains(member.devNumber()) && !leg.isFaulty() && !isLast) {
        verdicts.merge(
            member,
            new Verdict(
                member.peerFailureState(), BadBlockLog.EMPTY, true, Verdict.PathSuspicion.NONE),
            (known, elsewhere) -> known.onlyLogsBadBlocks() ? elsewhere : known.confirmed());
      }
    }
  }

  /**
   * Returns the member with the given device number if its only fault is that it did not respond.
   */
  Optional<Member> findUnresponsive(int number) {
    return verdicts.entrySet().stream()
        .filter(entry -> entry.getValue().suspicion() == Verdict.PathSuspicion.UNRESPONSIVE)
        .map(Map.Entry::getKey)
        .filter(member -> member.devNumber() == number)
        .findFirst();
  }

  /** Marks the failures of these members as confirmed rather than suspected. */
  void confirm(Set<Integer> numbers) {
    verdicts.replaceAll(
        (member, verdict) -> numbers.contains(member.devNumber()) ? verdict.confirmed() : verdict);
  }

  /**
   * Stops waiting for in-flight requests to failed members. This method affects only members that
   * all nodes will stop using.
   */
  void abandonRequests() {
    verdicts.forEach((member, verdict) -> {
      if (verdict.isFinal() && verdict.next() instanceof MemberState.Faulty(var cause)) {
        member.device().abandon(cause);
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

  FailureBatch snapshot() {
    return new FailureBatch(ImmutableMap.copyOf(verdicts));
  }

  /**
   * Fails each member whose bad-block log is too full to record new bad sectors. The last usable
   * in-sync member is never failed for this reason.
   */
  void failMembersWithFullLog(MemberSet set) {
    verdicts.replaceAll((member, verdict) ->
        verdict.onlyLogsBadBlocks()
                && !member.canLogBadBlocks(verdict.badSectors())
                && hasOtherInSync(set, member)
            ? Verdict.of(verdict.next())
            : verdict);
  }

  /**
   * Removes failures from the pending list after they have been written to the superblocks. A
   * member stays in the list if it has failed again in the meantime.
   */
  void remove(FailureBatch recorded) {
    recorded.verdicts().forEach(verdicts::remove);
  }

  /**
   * Removes failures from the pending list if another node has already recorded them in the given
   * member set.
   */
  void removeRecorded(MemberSet next) {
    verdicts.entrySet().removeIf(entry -> isRecorded(next, entry.getKey(), entry.getValue()));
    boolean noneLeft = next.inSync().stream().allMatch(leg -> isOutOfUse(leg.member()));
    if (noneLeft) { // The last in-sync members are never failed; their errors go to the clients.
      next.inSync().forEach(leg -> verdicts.remove(leg.member()));
    }
  }

  private static boolean isRecorded(MemberSet next, Member member, Verdict verdict) {
    MirrorLeg leg = next.find(member).orElse(null);
    if (leg == null || !leg.receivesWrites() || verdict.recordedElsewhere()) {
      return true;
    }
    boolean lossRecorded =
        !verdict.onlyLogsBadBlocks()
            && leg.isRecovering()
            && verdict.next() instanceof MemberState.Recovering;
    if (lossRecorded) {
      verdict.acknowledgeLoss(member);
    }
    return lossRecorded;
  }

  /**
   * The action to take on a member after a failure, such as marking it as faulty or rebuilding it.
   *
   * @param next the member's next state, unless the member {@linkplain #onlyLogsBadBlocks stays} in
   *     its current state
   * @param badSectors the array sectors for which the member has no valid data, if the member
   *     otherwise stays in sync; empty in all other cases
   * @param recordedElsewhere whether another node records the failure
   */
  record Verdict(
      MemberState next,
      BadBlockLog badSectors,
      boolean recordedElsewhere,
      PathSuspicion suspicion) {

    /** Whether other nodes might be able to reach a member that has failed on this node. */
    enum PathSuspicion {
      NONE,
      /** No other node has checked the member yet. */
      UNCHECKED,
      /**
       * The member's only fault is that it did not respond, and no other node has checked it yet.
       */
      UNRESPONSIVE
    }

    static Verdict of(MemberState next) {
      return new Verdict(next, BadBlockLog.EMPTY, false, PathSuspicion.NONE);
    }

    /**
     * Returns a member's state after a failure. If the member's only fault is that it lost
     * unflushed writes, the member stays in the array and is rebuilt.
     */
    static MemberState stateAfter(ParallelMemberIo.Failure failure) {
      if (!failure.isCacheLoss()) {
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

    Verdict withBadSectors(BadBlockLog more) {
      return new Verdict(next, badSectors.union(more), recordedElsewhere, suspicion);
    }

    Verdict confirmed() {
      return new Verdict(next, badSectors, recordedElsewhere, PathSuspicion.NONE);
    }

    /** Returns whether the member has failed on this node but may still work for other nodes. */
    boolean isSuspect() {
      return suspicion != PathSuspicion.NONE;
    }

    /**
     * Returns whether the member keeps its current state and only adds sectors to its bad-block
     * log.
     */
    boolean onlyLogsBadBlocks() {
      return !badSectors.isEmpty();
    }

    /** Returns whether all nodes have stopped using the member, or are about to stop. */
    boolean isFinal() {
      return !onlyLogsBadBlocks() && !isSuspect();
    }

    /** Returns whether the member remains in use although it has lost acknowledged writes. */
    boolean hasLostWrites() {
      return !onlyLogsBadBlocks() && next.receives();
    }

    /**
     * Acknowledges that the member has lost writes, so that its device accepts requests again. The
     * caller must first wait for all reads in flight on the member.
     */
    void acknowledgeLoss(Member member) {
      if (!onlyLogsBadBlocks() && !(next instanceof MemberState.Faulty)) {
        member.device().acknowledgeLoss();
      }
    }
  }

  /**
   * The member failures that are recorded together in one change of the member set. The map holds
   * the action to take on each affected member, such as marking it as faulty.
   */
  record FailureBatch(ImmutableMap<Member, Verdict> verdicts) {

    /** Returns the member set that results from recording these failures. */
    MemberSet appliedTo(MemberSet set) {
      if (verdicts.isEmpty()) {
        return set;
      }
      return set.withLegs(
          set.legs().stream()
              .map(leg -> {
                Verdict verdict = verdicts.get(leg.member());
                return verdict == null || verdict.onlyLogsBadBlocks()
                    ? leg
                    : leg.with(verdict.next());
              })
              .collect(toImmutableList()));
    }

    /** Returns the members that stay in use even though they have lost acknowledged writes. */
    ImmutableSet<Member> membersWithLostWrites() {
      return verdicts.entrySet().stream()
          .filter(entry -> entry.getValue().hasLostWrites())
          .map(Map.Entry::getKey)
          .collect(toImmutableSet());
    }

    /**
     * Adds the bad sectors to the members' bad-block logs. On an in-sync member, a sector is logged
     * only if another member of the new member set has a good copy of it. If there is no such copy,
     * a client that writes to the sector receives the disk's error.
     */
    void logBadBlocks(MemberSet next) {
      for (MirrorLeg leg : next.legs()) {
        Member member = leg.member();
        if (member.logsBadBlocks()) {
          member.badBlocks().beginChange(member.superblock());
        }
      }
      verdicts.forEach((member, verdict) -> {
        if (verdict.onlyLogsBadBlocks() && member.canLogBadBlocks(verdict.badSectors())) {
          boolean isRebuilding = next.find(member).filter(MirrorLeg::isRecovering).isPresent();
          BadBlockLog lost =
              isRebuilding
                  ? BadBlockLog.EMPTY
                  : next.sectorsWithoutValidCopy(verdict.badSectors(), member);
          member.logBadBlocks(verdict.badSectors().without(lost));
        }
      });
    }

    /**
     * Acknowledges the write losses of the members in this batch. The caller must first wait for
     * all reads in flight on those members.
     */
    void acknowledge() {
      verdicts.forEach((member, verdict) -> verdict.acknowledgeLoss(member));
    }
  }
}
