package io.mirrorctl.dlm.store;

/** A change in the state of a store session. */
public enum SessionEvent {
  /**
   * No server responds. The session might survive, or it might expire without this node being
   * notified.
   */
  SUSPENDED,
  /**
   * A server responds again, and the session has survived. Changes that happened during the outage
   * were not reported.
   */
  RECONNECTED,
  /**
   * The session has ended: either the servers reported its end, or they were unresponsive for too
   * long. No further events follow.
   */
  LOST
}
