package io.mirrorctl.core.array;

import java.io.IOException;

/** Why a disk cannot come back yet: what was sent to it before may still change it. */
public final class WritesOutException extends IOException {
  private static final long serialVersionUID = 1L;

  public WritesOutException(String disk) {
    super(disk + ": old writes have not returned");
  }
}
