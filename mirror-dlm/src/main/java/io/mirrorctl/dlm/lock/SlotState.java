package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;

/**
 * The state of a lockspace slot. The state is kept in the store, so it survives even if all nodes
 * exit.
 */
@Api
public sealed interface SlotState {

  /** An unoccupied slot. The lowest free slot goes to the next node that joins. */
  record Free() implements SlotState {}

  /** A slot that a member occupies. */
  record Member(int node, long incarnation) implements SlotState {}

  /**
   * The slot of a member that either died or left with unfinished work. The slot is normally not
   * reassigned until {@link Lockspace#takenOver} is called. If all slots are waiting for a
   * takeover, no member is left to perform one. The next node to join then gets slot 0 and inherits
   * that slot's unfinished work. In a lockspace that does not use takeovers ({@link
   * LockspaceListener#takesOver}), a joining node reuses a departed member's slot when no other
   * slot is free.
   *
   * @param generation the generation in which the member died or left
   */
  record NeedsTakeover(int node, long incarnation, long generation) implements SlotState {}
}
