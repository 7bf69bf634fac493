package io.mirrorctl.core.array;

/**
 * Whether this node may write to an array.
 *
 * @param name the name under which this node knows the array
 */
record ArrayAccess(String name, boolean isReadOnly) {
  /** Refuses a change of an array that was assembled read-only. */
  void checkWritable() throws ArrayException {
    if (isReadOnly) {
      throw ArrayException.failed(
          name + " was assembled read-only; stop it and assemble it without --readonly");
    }
  }
}
