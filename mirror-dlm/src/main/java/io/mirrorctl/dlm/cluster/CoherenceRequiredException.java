package io.mirrorctl.dlm.cluster;

import java.io.IOException;

/**
 * Refuses a node without {@link Coherence#RANGE_LOCKS} because the array's other nodes use them.
 */
public final class CoherenceRequiredException extends IOException {
  private static final long serialVersionUID = 1L;

  CoherenceRequiredException(String message) {
    super(message);
  }
}
