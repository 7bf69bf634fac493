package io.mirrorctl.volume.state;

import java.io.IOException;

/** Receives what this node has done with snapshots. No method may block. */
public interface SnapshotListener {
  default void onTaken(SnapshotInfo snapshot) {}

  /** Reports that the snapshot {@code volume@name} was not taken. */
  default void onFailed(String volume, String name, IOException cause) {}

  default void onDeleted(SnapshotRecord snapshot) {}
}
