package io.mirrorctl.core.array;

import java.io.IOException;

/** Thrown when a disk cannot be re-added yet, because earlier writes to it are still in flight. */
public final class WritesInFlightException extends IOException {
  private static final long serialVersionUID = 1L;

  public WritesInFlightException(String disk) {
    super(disk + ": earlier writes to the disk have not returned");
  }
}
