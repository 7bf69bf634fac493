package io.mirrorctl.core.array;

import io.mirrorctl.core.format.BadBlockLog;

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
      case MemberState.Recovering r -> new MemberState.Recovering(0, r.byBitmap(), r.replacement());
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
