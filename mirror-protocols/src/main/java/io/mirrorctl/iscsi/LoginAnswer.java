package io.mirrorctl.iscsi;

import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * What a login response is to say; versions are 0.
 *
 * @param flags byte 1 of its header
 * @param text its data without padding
 * @param agreed what holds from the next request on, if this response ends the login
 * @param reason why the login is refused, for people at the node; empty if it is not
 */
record LoginAnswer(
    int flags, LoginStatus status, ByteBuffer text, Optional<Agreed> agreed, String reason) {

  /** Ends the login; the connection closes after this answer. */
  static LoginAnswer refused(LoginStatus status, String reason) {
    return new LoginAnswer(0, status, ByteBuffer.allocate(0), Optional.empty(), reason);
  }

  boolean isRefused() {
    return status != LoginStatus.SUCCESS;
  }
}
