package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.ScsiStatusException;
import java.util.Optional;
import java.util.function.LongPredicate;

/**
 * The state of a logical unit on which all its heads and initiators must agree.
 *
 * @param version a counter that increases by one with each change
 * @param identity the unit's NAA designator, which never changes
 * @param modes the current mode settings
 * @param savedModes the mode settings that apply after a reset
 * @param volatileState the non-persistent state, such as a RESERVE(6) reservation, which is
 *     released when its session or head ends
 * @param roles the roles of the heads; meaningless if there is only one head
 * @param change the change that produced this version from the previous one
 */
public record LunRecord(
    long version,
    long identity,
    ModePageSettings modes,
    ModePageSettings savedModes,
    Optional<SanitizeState> sanitizing,
    Reservations reservations,
    VolatileLunState volatileState,
    LunMasterAssignment roles,
    Change change) {

  private static final Change START = new Change(Cause.START, Optional.empty());

  /**
   * The reason for a change of the record. The reason determines what is reported to other
   * initiators.
   */
  public enum Cause {
    /** A change caused by the start of the unit, or of the head that serves it. */
    START,
    /** The preferred head or the master has changed. */
    ROLES,
    MODES,
    REGISTER,
    RESERVE,
    RELEASE,
    CLEAR,
    PREEMPT,
    /**
     * Like PREEMPT, but also aborts the commands of the initiators that lost their registration.
     */
    PREEMPT_AND_ABORT,
    /**
     * A change of the {@link VolatileLunState}, caused by RESERVE(6), RELEASE(6), PREVENT ALLOW
     * MEDIUM REMOVAL, or the end of a session.
     */
    HOLD,
    MEDIUM,
    SANITIZE,
    RESET
  }

  /**
   * A change of the record.
   *
   * @param originator the session whose command caused the change; empty if no command did
   */
  public record Change(Cause cause, Optional<NexusSession> originator) {

    /**
     * Returns whether the change was made by the given session or by a session with the same ports.
     */
    public boolean isBy(NexusSession session) {
      return originator.isPresent() && originator.get().registrant().equals(session.registrant());
    }
  }

  /** Returns the initial record of a new unit. */
  public static LunRecord initial(long identity) {
    return new LunRecord(
        1,
        identity,
        ModePageSettings.DEFAULT,
        ModePageSettings.DEFAULT,
        Optional.empty(),
        Reservations.NONE,
        VolatileLunState.NONE,
        LunMasterAssignment.NONE,
        START);
  }

  /**
   * Returns this record as it should be after a restart, when no other head is serving the unit.
   * The result has no non-persistent state ({@link VolatileLunState}) and no master, and uses the
   * saved mode settings.
   */
  public LunRecord afterRestart() {
    return with(VolatileLunState.NONE)
        .with(savedModes, savedModes)
        .with(roles.withMaster(Optional.empty()))
        .nextVersion(START);
  }

  /**
   * Returns the part of this record that must survive a restart. If two records differ only in
   * non-persistent state, this method returns equal results for them.
   */
  LunRecord persistentState() {
    LunMasterAssignment withoutMaster = roles.withMaster(Optional.empty());
    return new LunRecord(
        0,
        identity,
        savedModes,
        savedModes,
        sanitizing,
        reservations,
        VolatileLunState.NONE,
        withoutMaster,
        START);
  }

  /**
   * Returns a copy of this record in which the given session neither holds a RESERVE(6) reservation
   * nor prevents medium removal.
   */
  public LunRecord without(NexusSession session) {
    return with(volatileState.without(session));
  }

  /**
   * Returns a copy of this record without the heads that have left the cluster. Those heads lose
   * their {@link VolatileLunState} and can no longer be the master. The predicate receives a head's
   * incarnation and returns whether that head has left.
   */
  public LunRecord withoutHeads(LongPredicate departed) {
    return with(volatileState.withoutHeads(departed))
        .with(roles.withMaster(roles.master().filter(one -> !departed.test(one.head()))));
  }

  public LunRecord with(ModePageSettings updated, ModePageSettings saved) {
    return new LunRecord(
        version, identity, updated, saved, sanitizing, reservations, volatileState, roles, change);
  }

  public LunRecord with(Optional<SanitizeState> updated) {
    return new LunRecord(
        version, identity, modes, savedModes, updated, reservations, volatileState, roles, change);
  }

  public LunRecord with(Reservations updated) {
    return new LunRecord(
        version, identity, modes, savedModes, sanitizing, updated, volatileState, roles, change);
  }

  public LunRecord with(VolatileLunState updated) {
    return new LunRecord(
        version, identity, modes, savedModes, sanitizing, reservations, updated, roles, change);
  }

  public LunRecord with(LunMasterAssignment updated) {
    return new LunRecord(
        version,
        identity,
        modes,
        savedModes,
        sanitizing,
        reservations,
        volatileState,
        updated,
        change);
  }

  /**
   * Applies a change to this record. Returns the next version of the record, or this record if
   * nothing changed. A SCSI reset always produces a new version, even if nothing else changed.
   */
  LunRecord apply(Change reason, LunRecordAccessor.Transition transition)
      throws ScsiStatusException {
    LunRecord updated = transition.apply(this);
    return reason.cause() != Cause.RESET && updated.equals(this)
        ? this
        : updated.nextVersion(reason);
  }

  /** Returns the next version of this record. */
  public LunRecord nextVersion(Change newChange) {
    return new LunRecord(
        version + 1,
        identity,
        modes,
        savedModes,
        sanitizing,
        reservations,
        volatileState,
        roles,
        newChange);
  }
}
