package io.mirrorctl.dlm;

import java.io.IOException;

/** Thrown when a node cannot join a lockspace because all slots are in use. */
final class LockspaceFullException extends IOException {
  private static final long serialVersionUID = 1;

  LockspaceFullException(String message) {
    super(message);
  }
}
