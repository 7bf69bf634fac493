package io.mirrorctl.node.daemon.meter;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.FencingDevice;
import io.mirrorctl.core.block.RemoteSessions;
import io.mirrorctl.core.block.ShutdownListener;
import io.mirrorctl.core.block.VolatileDevice;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;

/** A member whose requests are counted; it can what the disk below can. */
public final class MeteredDisk extends MeteredDevice implements VolatileDevice, FencingDevice {
  private final Consumer<MeteredDisk> closed;

  /**
   * @param closed called when this disk is closed
   */
  public MeteredDisk(BlockDevice device, Ticker ticker, Consumer<MeteredDisk> closed) {
    super(device, ticker);
    this.closed = closed;
  }

  @Override
  public Optional<String> trouble() {
    return device().trouble();
  }

  @Override
  public boolean isConnected() {
    return !(device() instanceof VolatileDevice disk) || disk.isConnected();
  }

  @Override
  public void hurry() {
    if (device() instanceof VolatileDevice disk) {
      disk.hurry();
    }
  }

  @Override
  public boolean isInDoubt() {
    return device() instanceof VolatileDevice disk && disk.isInDoubt();
  }

  @Override
  public boolean isRemote() {
    return device() instanceof VolatileDevice disk && disk.isRemote();
  }

  @Override
  public Optional<RemoteSessions> sessions() {
    return device() instanceof VolatileDevice disk ? disk.sessions() : Optional.empty();
  }

  @Override
  public void admitBy(Admission admission) {
    if (device() instanceof VolatileDevice disk) {
      disk.admitBy(admission);
    }
  }

  @Override
  public void onShutdown(ShutdownListener listener) {
    if (device() instanceof VolatileDevice disk) {
      disk.onShutdown(listener);
    }
  }

  @Override
  public void acknowledgeLoss() {
    if (device() instanceof VolatileDevice disk) {
      disk.acknowledgeLoss();
    }
  }

  @Override
  public Fence fence(Map<Integer, Long> victims) throws IOException {
    return device() instanceof FencingDevice disk ? disk.fence(victims) : Fence.NOT_POSSIBLE;
  }

  @Override
  public void fenceFirst(Map<Integer, Long> victims) {
    if (device() instanceof FencingDevice disk) {
      disk.fenceFirst(victims);
    }
  }

  @Override
  public void close() throws IOException {
    try {
      super.close();
    } finally {
      closed.accept(this);
    }
  }
}
