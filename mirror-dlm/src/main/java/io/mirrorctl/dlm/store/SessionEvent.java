package io.mirrorctl.dlm.store;

/** A change in the state of a store session. */
public enum SessionEvent {
  /**
   * No server responds. The session may survive, or may expire without this node being notified.
   */
  SUSPENDED,
  /**
   * A server responds again, and the session has survived. Changes made in the meantime were not
   * reported.
   */
  RECONNECTED,
  /**
   * The session has ended, either because the servers reported so or because they were silent for
   * too long. No further events follow.
   */
  LOST
}
