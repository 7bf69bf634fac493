package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ArrayException;

/**
 * The name of an array and whether this node is allowed to write to it.
 *
 * @param name the name under which this node knows the array
 */
public record ArrayAccessMode(String name, boolean isReadOnly) {
  /** Rejects a change to an array that was assembled read-only. */
  public void checkWritable() throws ArrayException {
    if (isReadOnly) {
      throw ArrayException.failed(
          name + " was assembled read-only; stop it and assemble it without --readonly");
    }
  }
}
