package io.mirrorctl.core.array;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;

/**
 * The view of an array for its clients, which refuses every request while the {@link
 * IncompleteFlag} is set. It is the array's outermost device, so a refused request takes no cluster
 * lock, and is not mistaken for the failure of a disk.
 */
final class GuardedClientDevice implements BlockDevice {
  private final BlockDevice device;
  private final IncompleteFlag flag;

  GuardedClientDevice(BlockDevice device, IncompleteFlag flag) {
    this.device = device;
    this.flag = flag;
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
  public BlockSizes blockSizes() {
    return device.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return device.features();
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
  public void read(long offset, ByteBuffer into) throws IOException {
    flag.admitClient();
    device.read(offset, into);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    flag.admitClient();
    device.write(offset, from, options);
  }

  @Override
  public void writeAtomically(long offset, ByteBuffer from) throws IOException {
    flag.admitClient();
    device.writeAtomically(offset, from);
  }

  @Override
  public boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    flag.admitClient();
    return device.update(offset, length, update, options);
  }

  @Override
  public void flush() throws IOException {
    flag.admitClient();
    device.flush();
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    flag.admitClient();
    device.discard(offset, length, options);
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    flag.admitClient();
    device.writeZeroes(offset, length, options);
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    flag.admitClient();
    return device.extents(offset, length);
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    // The caller falls back to the blocking method, which reports the refusal.
    return !flag.refusesClients() && device.start(batch, offset, buffer, transfer);
  }

  /** Does nothing, because the array's owner stops the array. */
  @Override
  public void close() {}
}
