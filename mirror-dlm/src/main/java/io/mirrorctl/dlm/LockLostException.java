package io.mirrorctl.dlm;

import io.mirrorctl.core.env.Api;
import java.io.IOException;

/**
 * Thrown when a {@link LockHandle} is used after its lock was lost. Close the handle and acquire
 * the lock again.
 */
@Api
public final class LockLostException extends IOException {
  private static final long serialVersionUID = 1;

  LockLostException(String name, String reason) {
    super("lock %s was lost: %s".formatted(name, reason));
  }
}
