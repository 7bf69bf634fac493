package io.mirrorctl.dlm.lock;

/**
 * Notified on the lockspace's loop when members join or go. Every member gets the same events in
 * the same order, from the generation in which it joined. Between {@link #prep} and {@link #done}
 * no grant and no blocking callback is delivered. Requests may be made at any time; those made
 * before {@link #done} wait for it.
 *
 * <p>Source of the order: the DLM's {@code dlm_lockspace_ops}.
 */
public interface LockspaceListener {
  /**
   * Whether the slots of members that died are work for somebody: they are given out again only
   * after {@link Lockspace#takenOver} then. If not, a node that finds no free slot as it joins gets
   * the one that has waited longest. Asked once, at the join.
   *
   * <p>A listener that is notified of such slots is assumed to take them over: this returns true if
   * {@link #slot} is overridden.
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
   * Members died; lock activity stands still.
   *
   * @param generation that {@link #done} will report
   */
  default void prep(long generation) {}

  /**
   * A member died, its locks are purged, its slot waits for a takeover; once for each that died.
   * Not called for a member that left. A listener that overrides this calls {@link
   * Lockspace#takenOver}, or declares through {@link #takesOver} that nobody does.
   */
  default void slot(int slot, int node, long generation) {}

  /** Lock activity goes on. */
  default void done(long generation) {}

  /** A node joined. */
  default void joined(int slot, int node, long generation) {}

  /**
   * A member left.
   *
   * @param needsTakeover whether its slot waits for a takeover; it is free otherwise
   */
  default void left(int slot, int node, boolean needsTakeover, long generation) {}

  /** A slot that waited for a takeover is free. */
  default void freed(int slot, long generation) {}

  /**
   * This node's part in the lockspace is over, not by {@link Lockspace#leave}: the session is lost,
   * the incarnation overturned, or the store holds what it should not. The last callback.
   */
  default void halted(String reason) {}
}
