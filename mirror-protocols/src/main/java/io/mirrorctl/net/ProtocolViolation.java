package io.mirrorctl.net;

import java.io.IOException;

/** The peer does not speak our protocol, or not as it must; the connection cannot go on. */
public final class ProtocolViolation extends IOException {
  private static final long serialVersionUID = 1L;

  public ProtocolViolation(String message) {
    super(message);
  }
}
