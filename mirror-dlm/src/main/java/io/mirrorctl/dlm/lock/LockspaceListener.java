package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;

/**
 * A listener that is notified when members join or leave a lockspace. All members receive the same
 * events in the same order. A member receives only the events that follow its own join. Between
 * {@link #prep} and {@link #done}, no grants or blocking callbacks are delivered, and new requests
 * wait.
 *
 * <p>Events arrive in the same order as the {@code dlm_lockspace_ops} callbacks of the Linux DLM.
 */
@Api
public interface LockspaceListener {
  /**
   * Returns whether the slots of dead members stay reserved until {@link Lockspace#takenOver} is
   * called. If the result is false, a joining node is allowed to reuse a dead member's slot when no
   * other slot is free. The joining node picks the slot that has waited longest for a takeover.
   * This method is called once, during the join. The default implementation returns true if {@link
   * #slot} is overridden.
   */
  default boolean takesOver() {
    try {
      return getClass().getMethod("slot", int.class, int.class, long.class).getDeclaringClass()
          != LockspaceListener.class;
    } catch (NoSuchMethodException e) {
      throw new AssertionError(e);
    }
  }

  /**
   * Reports that members have died and that lock activity is suspended.
   *
   * @param generation the generation that {@link #done} will report
   */
  default void prep(long generation) {}

  /**
   * Reports that the locks of a dead member have been purged and that its slot awaits a takeover. A
   * listener that overrides this method must call {@link Lockspace#takenOver}, or return false from
   * {@link #takesOver}.
   */
  default void slot(int slot, int node, long generation) {}

  /** Reports that lock activity has resumed. */
  default void done(long generation) {}

  /** Reports that a node has joined. */
  default void joined(int slot, int node, long generation) {}

  /**
   * Reports that a member has left.
   *
   * @param needsTakeover true if the member's slot is waiting for a takeover, false if the slot is
   *     free
   */
  default void left(int slot, int node, boolean needsTakeover, long generation) {}

  /** Reports that a slot is now free and no longer needs a takeover. */
  default void freed(int slot, long generation) {}

  /**
   * Reports that this node has lost its session, was ejected, or found an invalid record. This is
   * the last callback.
   */
  default void halted(String reason) {}
}
