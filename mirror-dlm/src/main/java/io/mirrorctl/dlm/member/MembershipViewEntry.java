package io.mirrorctl.dlm.member;

import java.time.Duration;
import java.util.Locale;
import java.util.Optional;

/**
 * One node's entry in the cluster's agreed member list (the view).
 *
 * @param session the ID of the store session, by which a member recognizes its own entry
 * @param timeoutMillis the session timeout that the servers granted when the member joined
 * @param completedStage the last stage of the regroup that the member has completed
 * @param fenceConfirmed whether an operator, a fence agent or the node's next incarnation has
 *     confirmed that the member can no longer write
 */
record MembershipViewEntry(
    Incarnation id,
    State state,
    long session,
    long timeoutMillis,
    Optional<Stage> completedStage,
    Vote vote,
    boolean fenceConfirmed) {

  /**
   * The state of a node, which determines whether it takes part in membership changes (regroups).
   */
  enum State {
    /**
     * The member is joining. It takes part in the current regroup, and enters the state {@link #UP}
     * when that regroup has finished.
     */
    JOINING,
    /** The node is a full member and takes part in membership changes. */
    UP,
    /**
     * The node is shutting down but is still listed as a member. It performs no more I/O and must
     * not take part in membership changes.
     */
    STOPPING,
    /**
     * The member became unreachable after it had confirmed that its I/O was paused, so it cannot
     * resume I/O. The other nodes agree on a new view (regroup) without waiting for this member.
     * The member remains in the view until it is declared dead.
     */
    QUIET,
    /**
     * The member has announced that it has left permanently. The next regroup removes the member
     * from the view.
     */
    LEFT,
    /**
     * The member has left the cluster permanently, as in {@link #LEFT}, but without cleaning up
     * first.
     */
    HALTED;

    String displayName() {
      return name().toLowerCase(Locale.ROOT);
    }
  }

  /** The decision of a member's arbiter in the current regroup. */
  enum Vote {
    NONE,
    WON,
    LOST
  }

  static MembershipViewEntry joining(Incarnation id, long session, long timeoutMillis) {
    return new MembershipViewEntry(
        id, State.JOINING, session, timeoutMillis, Optional.empty(), Vote.NONE, false);
  }

  /**
   * Returns the length of a lease for the given session timeout. A lease runs from the time at
   * which the last acknowledged renewal was sent.
   */
  static Duration leaseLength(long timeoutMillis) {
    return Duration.ofMillis(timeoutMillis * 2 / 3);
  }

  Duration leaseLength() {
    return leaseLength(timeoutMillis);
  }

  /** Returns whether the cluster waits for this node at each stage of a membership change. */
  boolean isParticipating() {
    return state == State.JOINING || state == State.UP;
  }

  /** Returns whether this member has announced that it has left or halted. */
  boolean hasDeparted() {
    return state == State.LEFT || state == State.HALTED;
  }

  boolean hasCompleted(Stage stage) {
    return completedStage.isPresent() && completedStage.get().isAtLeast(stage);
  }

  MembershipViewEntry withState(State other) {
    return new MembershipViewEntry(
        id, other, session, timeoutMillis, completedStage, vote, fenceConfirmed);
  }

  MembershipViewEntry withStageCompleted(Stage stage, Vote newVote) {
    return new MembershipViewEntry(
        id,
        state,
        session,
        timeoutMillis,
        Optional.of(stage),
        newVote == Vote.NONE ? vote : newVote,
        fenceConfirmed);
  }

  /** Returns a copy whose stage and vote are reset for the start of a regroup. */
  MembershipViewEntry resetForRegroup() {
    return new MembershipViewEntry(
        id, state, session, timeoutMillis, Optional.empty(), Vote.NONE, fenceConfirmed);
  }

  MembershipViewEntry withFenceConfirmed() {
    return new MembershipViewEntry(id, state, session, timeoutMillis, completedStage, vote, true);
  }
}
