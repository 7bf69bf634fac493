package io.mirrorctl.node.daemon.meter;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.DiskServerShutdownListener;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.core.block.VolatileCacheDevice;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Consumer;

/**
 * A wrapper that counts and times the requests of a member disk. It has the same
 * capabilities as the underlying disk.
 */
public final class MeteredDisk extends MeteredDevice
    implements VolatileCacheDevice, FenceableDevice {
  private final Consumer<MeteredDisk> closed;
  private final Ticker ticker;
  private volatile OptionalLong shutdownNanos = OptionalLong.empty();

  /**
   * Wraps a disk.
   *
   * @param closed called when this disk is closed
   */
  public MeteredDisk(BlockDevice device, Ticker ticker, Consumer<MeteredDisk> closed) {
    super(device, ticker);
    this.closed = closed;
    this.ticker = ticker;
  }

  /** Returns whether the disk's server has announced a shutdown within this period. */
  public boolean hasAnnouncedShutdown(Duration period) {
    return shutdownNanos.stream().anyMatch(nanos -> ticker.read() - nanos < period.toNanos());
  }

  @Override
  public Optional<String> trouble() {
    return device().trouble();
  }

  @Override
  public boolean isConnected() {
    return !(device() instanceof VolatileCacheDevice disk) || disk.isConnected();
  }

  @Override
  public void cancelRetryExtension() {
    if (device() instanceof VolatileCacheDevice disk) {
      disk.cancelRetryExtension();
    }
  }

  @Override
  public boolean isInDoubt() {
    return device() instanceof VolatileCacheDevice disk && disk.isInDoubt();
  }

  @Override
  public boolean isRemote() {
    return device() instanceof VolatileCacheDevice disk && disk.isRemote();
  }

  @Override
  public Optional<DiskServerSessionRecovery> sessions() {
    return device() instanceof VolatileCacheDevice disk ? disk.sessions() : Optional.empty();
  }

  @Override
  public void setAdmission(Admission admission) {
    if (device() instanceof VolatileCacheDevice disk) {
      disk.setAdmission(admission);
    }
  }

  @Override
  public void onShutdown(DiskServerShutdownListener listener) {
    if (device() instanceof VolatileCacheDevice disk) {
      disk.onShutdown(
          new DiskServerShutdownListener() {
            @Override
            public Vote announced() {
              shutdownNanos = OptionalLong.of(ticker.read());
              return listener.announced();
            }

            @Override
            public void ended() {
              listener.ended();
            }
          });
    }
  }

  @Override
  public void acknowledgeLoss() {
    if (device() instanceof VolatileCacheDevice disk) {
      disk.acknowledgeLoss();
    }
  }

  @Override
  public Fence fence(Map<Integer, Long> victims) throws IOException {
    return device() instanceof FenceableDevice disk ? disk.fence(victims) : Fence.NOT_POSSIBLE;
  }

  @Override
  public void fenceFirst(Map<Integer, Long> victims) {
    if (device() instanceof FenceableDevice disk) {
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
