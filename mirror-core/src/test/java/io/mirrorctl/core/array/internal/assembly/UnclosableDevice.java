package io.mirrorctl.core.array.internal.assembly;

import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.simulation.SimDisk;

/** A disk that stays open when its array closes it, so that its power can still be cut. */
final class UnclosableDevice extends ForwardingDevice {
  UnclosableDevice(SimDisk disk) {
    super(disk);
  }

  @Override
  public void close() {}
}
