package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ArrayException;

/**
 * Whether this node may write to an array.
 *
 * @param name the name under which this node knows the array
 */
public record ArrayAccess(String name, boolean isReadOnly) {
  /** Refuses a change of an array that was assembled read-only. */
  public void checkWritable() throws ArrayException {
    if (isReadOnly) {
      throw ArrayException.failed(
          name + " was assembled read-only; stop it and assemble it without --readonly");
    }
  }
}
