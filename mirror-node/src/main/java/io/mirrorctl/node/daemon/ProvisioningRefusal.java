package io.mirrorctl.node.daemon;

import java.io.IOException;

/**
 * Thrown when a node has refused a {@link VolumeProvisioning} request. A refused creation has left
 * no volume or snapshot behind, and neither has an earlier attempt. Any other failure leaves the
 * outcome unknown until the request is repeated.
 */
public final class ProvisioningRefusal extends IOException {
  private static final long serialVersionUID = 1L;

  /** Why a request was refused. */
  public enum Reason {
    /** No volume or snapshot has both the name and the UUID. */
    NOT_FOUND,
    /** The pools lack the space, or there are too many volumes or snapshots. */
    CAPACITY,
    /** The volume cannot have the size. */
    SIZE,
    /** The present state prevents the request, as a client prevents a deletion. */
    STATE
  }

  private final Reason reason;

  /**
   * Creates a refusal.
   *
   * @param message the message, in the form {@code WHAT: WHY; what to do}
   */
  public ProvisioningRefusal(Reason reason, String message) {
    super(message);
    this.reason = reason;
  }

  public Reason reason() {
    return reason;
  }
}
