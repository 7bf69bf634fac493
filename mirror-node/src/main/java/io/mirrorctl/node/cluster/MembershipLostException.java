package io.mirrorctl.node.cluster;

import java.io.IOException;

/**
 * Signals that the node lost its session, or was ejected, before it started serving. Another
 * attempt may succeed.
 */
public final class MembershipLostException extends IOException {
  private static final long serialVersionUID = 1L;

  public MembershipLostException(String message, Throwable cause) {
    super(message, cause);
  }
}
