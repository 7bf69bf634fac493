package io.mirrorctl.dlm.member;

/**
 * A reason for which a program that embeds a lock manager node can exit. This is the common
 * supertype of result statuses and halt codes, which are all listed in
 * docs/reference/exit-codes.md.
 */
public sealed interface ProcessExitReason permits MembershipResultCode, HaltCode {
  /**
   * Returns the exit status: 0 for success, 1 for failure, 2 for incorrect usage, 3 if the cluster
   * is unreachable, and 4 if the operation was refused to protect data.
   */
  int exitCode();

  /**
   * Returns a general description of this reason, without the details of any specific occurrence.
   */
  String text();
}
