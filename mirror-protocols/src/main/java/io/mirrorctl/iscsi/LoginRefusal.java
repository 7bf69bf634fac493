package io.mirrorctl.iscsi;

/** Ends a login; the reason is for the log of the node. */
final class LoginRefusal extends Exception {
  private static final long serialVersionUID = 1L;

  private final LoginStatus status;

  LoginRefusal(LoginStatus status, String reason) {
    super(reason, null, false, false);
    this.status = status;
  }

  LoginStatus status() {
    return status;
  }
}
