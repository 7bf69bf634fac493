package io.mirrorctl.core.block;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;

/**
 * A device that delegates everything to another device, except for the methods that a test
 * overrides.
 */
public abstract class ForwardingDevice implements BlockDevice {
  private final BlockDevice device;

  protected ForwardingDevice(BlockDevice device) {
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
    device.remeasure();
    return sizeBytes();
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
  public void read(long offset, ByteBuffer into) throws IOException {
    device.read(offset, into);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    device.write(offset, from, options);
  }

  @Override
  public void writeAtomically(long offset, ByteBuffer from) throws IOException {
    device.writeAtomically(offset, from);
  }

  @Override
  public boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    return device.update(offset, length, update, options);
  }

  @Override
  public void flush() throws IOException {
    device.flush();
  }

  @Override
  public long losses() {
    return device.losses();
  }

  @Override
  public SharedRanges ranges() {
    return device.ranges();
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    device.discard(offset, length, options);
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    device.writeZeroes(offset, length, options);
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return device.extents(offset, length);
  }

  @Override
  public void close() throws IOException {
    device.close();
  }
}
