package io.mirrorctl.dlm.member;

/**
 * The earlier name of {@link MembershipResultCode}.
 *
 * @deprecated Use {@link MembershipResultCode}.
 */
@Deprecated
public sealed interface Status extends Ending permits MembershipResultCode {
  Status JOINED = MembershipResultCode.JOINED;
  Status DONE = MembershipResultCode.DONE;
  Status ALREADY = MembershipResultCode.ALREADY;
  Status TIMEOUT = MembershipResultCode.TIMEOUT;
  Status NOT_MEMBER = MembershipResultCode.NOT_MEMBER;
  Status OTHERWISE = MembershipResultCode.OTHERWISE;
  Status REFUSED = MembershipResultCode.REFUSED;
  Status TRANSIENT = MembershipResultCode.TRANSIENT;
  Status FAULT = MembershipResultCode.FAULT;

  /** Returns all constants in their order of declaration. */
  static Status[] values() {
    return MembershipResultCode.values();
  }

  /** Returns the constant with the given name. */
  static Status valueOf(String name) {
    return MembershipResultCode.valueOf(name);
  }

  /** Returns the name of the constant. */
  String name();

  /** Returns the position of the constant in {@link #values}. */
  int ordinal();
}
