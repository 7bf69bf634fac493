package io.mirrorctl.core.readd;

/**
 * A report of whether a faulty or missing member will be re-added automatically.
 *
 * @param disk the member's path or URL
 * @param reason a human-readable clause, which includes the command to run if the operator must act
 */
public record ReAddStatus(String disk, DiskFailureCause cause, State state, String reason) {
  /** The progress of the automatic re-add. */
  public enum State {
    /** The disk will be re-added when it is usable again on all nodes. */
    WAITING,
    /** The disk responds, and its rebuild is about to start. */
    RETURNING,
    /** The disk stays out of the array until an operator intervenes. */
    MANUAL
  }
}
