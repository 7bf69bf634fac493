package io.mirrorctl.core.array;

import java.io.IOException;

/**
 * The earlier name of {@link RefusedByPeerException}.
 *
 * @deprecated Use {@link RefusedByPeerException}.
 */
@Deprecated
public abstract sealed class RefusedElsewhere extends IOException permits RefusedByPeerException {
  private static final long serialVersionUID = 1L;

  RefusedElsewhere(String message) {
    super(message);
  }

  /** Returns the slot of the node that refused. */
  public abstract int slot();

  /** Returns the node's human-readable reason. */
  public abstract String reason();
}
