package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Optional;
import java.util.Set;

/**
 * A base class for devices that forward their requests to a disk. A wrapper reports the name, size
 * and features of the wrapped disk. If the disk is accessed through a connection, the wrapper also
 * reports the connection state.
 */
public abstract class DelegatingBlockDevice implements VolatileCacheDevice {
  /** The wrapped disk. */
  protected final BlockDevice device;

  protected DelegatingBlockDevice(BlockDevice device) {
    this.device = device;
  }

  @Override
  public String name() {
    return device.name();
  }

  @Override
  public long sizeBytes() {
    return device.sizeBytes();
  }

  @Override
  public long remeasure() throws IOException {
    return device.remeasure();
  }

  @Override
  public BlockSizes blockSizes() {
    return device.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return device.features();
  }

  @Override
  public Optional<String> trouble() {
    return device.trouble();
  }

  @Override
  public boolean isUnplugged() {
    // A subclass may report the condition through trouble() alone.
    return device.isUnplugged() || VolatileCacheDevice.super.isUnplugged();
  }

  @Override
  public boolean isConnected() {
    return !(device instanceof VolatileCacheDevice disk) || disk.isConnected();
  }

  @Override
  public void cancelRetryExtension() {
    if (device instanceof VolatileCacheDevice disk) {
      disk.cancelRetryExtension();
    }
  }

  @Override
  public boolean hasWritesInDoubt() {
    return device instanceof VolatileCacheDevice disk && disk.hasWritesInDoubt();
  }

  @Override
  public boolean isRemote() {
    return device instanceof VolatileCacheDevice disk && disk.isRemote();
  }

  @Override
  public boolean isOnThisHost() {
    return !(device instanceof VolatileCacheDevice disk) || disk.isOnThisHost();
  }

  @Override
  public Optional<DiskServerSessionRecovery> sessionRecovery() {
    return device instanceof VolatileCacheDevice disk ? disk.sessionRecovery() : Optional.empty();
  }

  @Override
  public void setConnectionCheck(ConnectionCheck check) {
    if (device instanceof VolatileCacheDevice disk) {
      disk.setConnectionCheck(check);
    }
  }

  @Override
  public void setShutdownListener(DiskServerShutdownListener listener) {
    if (device instanceof VolatileCacheDevice disk) {
      disk.setShutdownListener(listener);
    }
  }

  @Override
  public void acknowledgeLoss() {
    if (device instanceof VolatileCacheDevice disk) {
      disk.acknowledgeLoss();
    }
  }
}
