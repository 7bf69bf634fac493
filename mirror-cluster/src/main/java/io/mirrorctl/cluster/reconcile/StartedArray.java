package io.mirrorctl.cluster.reconcile;

import java.util.UUID;

/** An array that an {@link ArrayHost} has assembled. No method blocks. */
public interface StartedArray {
  UUID uuid();

  /** Returns whether the array is shared with other nodes, and so needs the cluster. */
  boolean isShared();

  /**
   * Returns the current disks and settings, with the source {@link DesiredArray.Source#RESTART}.
   */
  DesiredArray restartRequest();
}
