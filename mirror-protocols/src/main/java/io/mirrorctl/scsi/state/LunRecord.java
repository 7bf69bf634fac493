package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.Refusal;
import java.util.Optional;
import java.util.function.LongPredicate;

/**
 * All that the heads of a unit, and its initiators, have to agree on about it.
 *
 * @param version one more with each change
 * @param identity the unit's NAA designator, for as long as it exists
 * @param modes as they are now
 * @param savedModes as they are after a reset
 * @param holds what ends with sessions and heads
 * @param roles which head does what; says nothing if there is only one
 * @param change what made this version of the one before
 */
public record LunRecord(
    long version,
    long identity,
    ModeSettings modes,
    ModeSettings savedModes,
    Optional<Sanitizing> sanitizing,
    Reservations reservations,
    SessionHolds holds,
    HeadRoles roles,
    Change change) {

  private static final Change START = new Change(Cause.START, Optional.empty());

  /** Why a record was changed: what is reported to others depends on that. */
  public enum Cause {
    /** The unit, or the head that serves it, is new. */
    START,
    /** Another head is preferred, or the master. */
    ROLES,
    MODES,
    REGISTER,
    RESERVE,
    RELEASE,
    CLEAR,
    PREEMPT,
    /** As PREEMPT, and ends the commands of initiators that lost their registration. */
    PREEMPT_AND_ABORT,
    /** RESERVE(6), RELEASE(6), PREVENT ALLOW MEDIUM REMOVAL, or the end of a session. */
    HOLD,
    MEDIUM,
    SANITIZE,
    RESET
  }

  /**
   * A change.
   *
   * @param by whose command it was; empty if nobody's
   */
  public record Change(Cause cause, Optional<NexusSession> by) {

    /** Whether it was this session's, or one's with the same ports. */
    public boolean isBy(NexusSession session) {
      return by.isPresent() && by.get().registrant().equals(session.registrant());
    }
  }

  /** Of a unit that is new. */
  public static LunRecord first(long identity) {
    return new LunRecord(
        1,
        identity,
        ModeSettings.DEFAULT,
        ModeSettings.DEFAULT,
        Optional.empty(),
        Reservations.NONE,
        SessionHolds.NONE,
        HeadRoles.NONE,
        START);
  }

  /** What a head goes on with that finds no other: without what ended with the last one. */
  public LunRecord started() {
    return with(SessionHolds.NONE)
        .with(savedModes, savedModes)
        .with(roles.ledBy(Optional.empty()))
        .next(START);
  }

  /** What a restart must not lose: equal for all versions that differ in nothing else. */
  LunRecord lasting() {
    HeadRoles unled = roles.ledBy(Optional.empty());
    return new LunRecord(
        0,
        identity,
        savedModes,
        savedModes,
        sanitizing,
        reservations,
        SessionHolds.NONE,
        unled,
        START);
  }

  /** Without what ends with a session. */
  public LunRecord without(NexusSession session) {
    return with(holds.without(session));
  }

  /** Without what ends with heads of which this is true, by their incarnations. */
  public LunRecord withoutHeads(LongPredicate gone) {
    return with(holds.withoutHeads(gone))
        .with(roles.ledBy(roles.master().filter(one -> !gone.test(one.head()))));
  }

  public LunRecord with(ModeSettings now, ModeSettings saved) {
    return new LunRecord(
        version, identity, now, saved, sanitizing, reservations, holds, roles, change);
  }

  public LunRecord with(Optional<Sanitizing> now) {
    return new LunRecord(
        version, identity, modes, savedModes, now, reservations, holds, roles, change);
  }

  public LunRecord with(Reservations now) {
    return new LunRecord(
        version, identity, modes, savedModes, sanitizing, now, holds, roles, change);
  }

  public LunRecord with(SessionHolds now) {
    return new LunRecord(
        version, identity, modes, savedModes, sanitizing, reservations, now, roles, change);
  }

  public LunRecord with(HeadRoles now) {
    return new LunRecord(
        version, identity, modes, savedModes, sanitizing, reservations, holds, now, change);
  }

  /**
   * What follows by a change: the next version, or this one if nothing is changed, which a reset
   * always does.
   */
  LunRecord changed(Change why, LunState.Transition to) throws Refusal {
    LunRecord now = to.of(this);
    return why.cause() != Cause.RESET && now.equals(this) ? this : now.next(why);
  }

  /** The next version. */
  public LunRecord next(Change made) {
    return new LunRecord(
        version + 1, identity, modes, savedModes, sanitizing, reservations, holds, roles, made);
  }
}
