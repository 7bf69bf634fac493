package io.mirrorctl.dlm.lock;

/** The result of {@link Lockspace#join}. */
public sealed interface JoinOutcome {

  /** This node is now a member. */
  record Joined(Lockspace lockspace) implements JoinOutcome {}

  /**
   * No slot is free.
   *
   * @param members the number of slots that members occupy
   * @param needTakeover the number of slots that are waiting for a takeover
   */
  record Full(int members, int needTakeover) implements JoinOutcome {}

  /**
   * This node and the existing members have different values for a setting. If one side lacks the
   * setting, its value is an empty string.
   */
  record Mismatch(String parameter, String ours, String theirs) implements JoinOutcome {}

  /**
   * The session was lost, this node's incarnation was revoked, or the store contains invalid data.
   */
  record Halted(String reason) implements JoinOutcome {}
}
