package io.mirrorctl.net;

import java.io.IOException;

/**
 * Signals that the peer does not speak the expected protocol or has violated it, so the connection
 * cannot continue.
 */
public final class ProtocolViolation extends IOException {
  private static final long serialVersionUID = 1L;

  public ProtocolViolation(String message) {
    super(message);
  }
}
