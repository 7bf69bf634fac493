package io.mirrorctl.cluster;

import java.io.IOException;

/**
 * Thrown when a node tries to start an array without {@link WriteCoherenceMode#RANGE_LOCKS}
 * although the array's other nodes use range locks.
 */
public final class CoherenceRequiredException extends IOException {
  private static final long serialVersionUID = 1L;

  CoherenceRequiredException(String message) {
    super(message);
  }
}
