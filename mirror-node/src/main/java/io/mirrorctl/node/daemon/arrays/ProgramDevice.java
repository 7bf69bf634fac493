package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceFeature;
import java.util.Set;

/** An array of this node as programs in this process use it, by its name. */
public final class ProgramDevice extends LastingDevice {
  private final NodeArrays arrays;

  /** In use now, or the last time. */
  private volatile NodeArray last;

  public ProgramDevice(NodeArrays arrays, NodeArray array) {
    this.arrays = arrays;
    this.last = array;
  }

  @Override
  protected NodeArray array() throws ArrayException {
    NodeArray now = arrays.find(last.name());
    if (now != last) {
      if (!now.uuid().equals(last.uuid())) {
        throw ArrayException.failed(
            "%s is another array now than when it was asked for; ask the node for it again"
                .formatted(name()));
      }
      last = now;
    }
    return now;
  }

  @Override
  public String name() {
    return last.name();
  }

  @Override
  public long sizeBytes() {
    return last.clients().sizeBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return last.clients().blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return last.clients().features();
  }
}
