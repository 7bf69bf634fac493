package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;

/** The result of a membership operation other than a join. */
@Api
public sealed interface ServiceResult {

  /** Returns the result code, which determines the exit status of a program. */
  default MembershipResultCode status() {
    return switch (this) {
      case Done _ -> MembershipResultCode.DONE;
      case NotMember _ -> MembershipResultCode.NOT_MEMBER;
      case Refused _ -> MembershipResultCode.REFUSED;
      case Transient _ -> MembershipResultCode.TRANSIENT;
    };
  }

  /** Returns a human-readable description of this result. */
  String text();

  /**
   * The result of a successful operation. The epoch identifies the view that reflects, or will
   * reflect, the change.
   */
  record Done(long epoch, String text) implements ServiceResult {}

  /** The requesting node, or the node named in the request, is not a member. */
  record NotMember(String text) implements ServiceResult {}

  /** The operation is not applicable in this situation. */
  record Refused(String text) implements ServiceResult {}

  /** The ZooKeeper servers are not responding, so the outcome of the request is unknown. */
  record Transient(String text) implements ServiceResult {}
}
