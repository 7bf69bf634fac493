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
 * A wrapper that counts and times the requests of a member disk. It has the same capabilities as
 * the underlying disk.
 */
public final class MeteredDisk extends MeteredDevice
    implements VolatileCacheDevice, FenceableDevice {
  private final Consumer<MeteredDisk> onClose;
  private final Ticker ticker;
  private volatile OptionalLong shutdownNanos = OptionalLong.empty();

  /**
   * Wraps a disk.
   *
   * @param onClose called when this disk is closed
   */
  public MeteredDisk(BlockDevice device, Ticker ticker, Consumer<MeteredDisk> onClose) {
    super(device, ticker);
    this.onClose = onClose;
    this.ticker = ticker;
  }

  /** Returns whether the disk's server has announced a shutdown within the given period. */
  public boolean hasAnnouncedShutdown(Duration period) {
    return shutdownNanos.stream().anyMatch(nanos -> ticker.read() - nanos < period.toNanos());
  }

  @Override
  public Optional<String> trouble() {
    return device().trouble();
  }

  @Override
  public boolean isUnplugged() {
    return device().isUnplugged();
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
  public boolean hasWritesInDoubt() {
    return device() instanceof VolatileCacheDevice disk && disk.hasWritesInDoubt();
  }

  @Override
  public boolean isRemote() {
    return device() instanceof VolatileCacheDevice disk && disk.isRemote();
  }

  @Override
  public boolean isOnThisHost() {
    return !(device() instanceof VolatileCacheDevice disk) || disk.isOnThisHost();
  }

  @Override
  public Optional<DiskServerSessionRecovery> sessionRecovery() {
    return device() instanceof VolatileCacheDevice disk ? disk.sessionRecovery() : Optional.empty();
  }

  @Override
  public void setConnectionCheck(ConnectionCheck admission) {
    if (device() instanceof VolatileCacheDevice disk) {
      disk.setConnectionCheck(admission);
    }
  }

  @Override
  public void setShutdownListener(DiskServerShutdownListener listener) {
    if (device() instanceof VolatileCacheDevice disk) {
      disk.setShutdownListener(
          new DiskServerShutdownListener() {
            @Override
            public Vote onShutdownAnnounced() {
              shutdownNanos = OptionalLong.of(ticker.read());
              return listener.onShutdownAnnounced();
            }

            @Override
            public void onServerExited() {
              listener.onServerExited();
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
  public FenceResult fence(Map<Integer, Long> victims) throws IOException {
    return device() instanceof FenceableDevice disk
        ? disk.fence(victims)
        : FenceResult.NOT_POSSIBLE;
  }

  @Override
  public boolean supportsFencing() {
    return device() instanceof FenceableDevice disk && disk.supportsFencing();
  }

  @Override
  public void fenceBeforeNextRequest(Map<Integer, Long> victims) {
    if (device() instanceof FenceableDevice disk) {
      disk.fenceBeforeNextRequest(victims);
    }
  }

  @Override
  public void onIncarnationFenced() {
    if (device() instanceof FenceableDevice disk) {
      disk.onIncarnationFenced();
    }
  }

  @Override
  public boolean excludesLateWrites() {
    return device() instanceof FenceableDevice disk && disk.excludesLateWrites();
  }

  @Override
  public void close() throws IOException {
    try {
      super.close();
    } finally {
      onClose.accept(this);
    }
  }
}
