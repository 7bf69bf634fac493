package io.mirrorctl.dlm.lock;

/**
 * The earlier name of {@link LockOwner}.
 *
 * @deprecated Use {@link LockOwner}.
 */
@Deprecated
public sealed interface Owner permits LockOwner {
  /** Returns the slot in the lockspace. */
  int slot();

  /** Returns the incarnation of the node in that slot. */
  long incarnation();
}
