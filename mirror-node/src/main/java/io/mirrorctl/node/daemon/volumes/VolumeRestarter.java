package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;

/**
 * Restarts the volumes of a single host whose pools have all shut down. To their clients, this is a
 * crash of the node, so they learn that unflushed writes may be lost.
 */
public record VolumeRestarter(RunningArrayRegistry arrays, Env env) {
  private static final String REASON = "the file systems of its pools have shut down";

  /** Takes those volumes offline until their pools return. This method does not block. */
  public void check() {
    for (RunningArray array : arrays.all()) {
      if (!array.isShared() && array.isVolume() && array.mirror().reAdd().needsRestart()) {
        env.ioWhenPossible(() -> arrays.reconciler().onPathLost(array.name(), array, REASON));
      }
    }
  }
}
