package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;

/** The general outcome of a membership operation, with the corresponding exit status. */
@Api
public enum MembershipResultCode implements ProcessExitReason {
  JOINED(0, "the node is a member of the cluster"),
  DONE(0, "done"),
  ALREADY(0, "the node is already a member or is already joining"),
  TIMEOUT(1, "the operation timed out"),
  NOT_MEMBER(1, "the node is not a member of the cluster"),
  OTHERWISE(1, "the regroup made a different decision"),
  REFUSED(2, "this node cannot perform the operation"),
  TRANSIENT(3, "the cluster cannot respond at the moment; try again"),
  FAULT(4, "refused, to protect data");

  private final int exitCode;
  private final String text;

  MembershipResultCode(int exitCode, String text) {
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
