package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;

/**
 * The reason why a node lost its cluster membership without asking to leave. The node can join
 * again as a new incarnation with a new session.
 */
@Api
public enum HaltCode implements ProcessExitReason {
  SESSION_LOST(3, "the session with ZooKeeper has ended"),
  EJECTED(1, "another member ejected this node"),
  REMOVED(1, "the cluster continued without this node"),
  OVERTURNED(1, "a lock operation found that this node's membership had been revoked"),
  ARBITRATION_LOST(4, "this node lost the arbitration"),
  STALLED(1, "this node did not complete a stage of a regroup in time"),
  CALLBACK_FAILED(1, "a callback of this node failed to handle a cluster change"),
  UNREADABLE(4, "the cluster's records cannot be read"),
  BUG(1, "an internal error occurred in the membership protocol");

  private final int exitCode;
  private final String text;

  HaltCode(int exitCode, String text) {
    this.exitCode = exitCode;
    this.text = text;
  }

  @Override
  public int exitCode() {
    return exitCode;
  }

  @Override
  public String text() {
    return text;
  }
}
