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
   * This node and the existing members have different values for a setting. An empty string stands
   * for a setting that one side does not have.
   */
  record Mismatch(String parameter, String ours, String theirs) implements JoinOutcome {}

  /**
   * The session was lost, this node's incarnation was revoked, or the store contains invalid data.
   */
  record Halted(String reason) implements JoinOutcome {}
}
