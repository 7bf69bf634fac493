package io.mirrorctl.dlm;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.lock.LockMode;
import java.io.IOException;

/**
 * Thrown when a lock conversion would deadlock. An earlier request is waiting for the caller's
 * lock, and the conversion would have to queue behind that request. For example, this deadlock
 * occurs when two readers both upgrade. The lock remains held in its previous mode.
 */
@Api
public final class ConversionDeadlockException extends IOException {
  private static final long serialVersionUID = 1;

  ConversionDeadlockException(String name, LockMode mode) {
    super(
        "converting lock %s to %s would deadlock, because an earlier request is waiting for this handle; close the handle and call Locks.acquire with the new mode"
            .formatted(name, mode));
  }
}
