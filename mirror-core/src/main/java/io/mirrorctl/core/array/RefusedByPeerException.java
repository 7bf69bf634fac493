package io.mirrorctl.core.array;

import java.io.IOException;

/**
 * Thrown when another node cannot apply a change to the members of a clustered array. The change
 * has not been made.
 */
public final class RefusedByPeerException extends IOException {
  private static final long serialVersionUID = 1L;

  private final int slot;
  private final String reason;
  private final boolean diskNotFound;

  /**
   * Creates an exception for a refusal.
   *
   * @param reason the other node's human-readable reason
   */
  public RefusedByPeerException(int slot, String reason) {
    this(slot, reason, false);
  }

  /**
   * Creates an exception for a node that refused because it has not found the disk that is being
   * added.
   */
  public RefusedByPeerException(int slot) {
    this(slot, "it cannot find the disk", true);
  }

  private RefusedByPeerException(int slot, String reason, boolean diskNotFound) {
    super("the node of slot %d refused: %s".formatted(slot, reason));
    this.slot = slot;
    this.reason = reason;
    this.diskNotFound = diskNotFound;
  }

  /** Returns the slot of the node that refused. */
  public int slot() {
    return slot;
  }

  /** Returns the node's human-readable reason. */
  public String reason() {
    return reason;
  }

  /**
   * Returns whether the other node refused because it has not found the disk. A retry might succeed
   * after such a refusal.
   */
  boolean isDiskNotFound() {
    return diskNotFound;
  }
}
