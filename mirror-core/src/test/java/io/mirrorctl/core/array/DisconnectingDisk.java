package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;

/**
 * A node's path to a disk that is cut at a given operation, which takes effect partially or not at
 * all.
 */
final class DisconnectingDisk extends ForwardingDevice {

  /**
   * The point at which a node's path to a disk is cut.
   *
   * @param operations the number of writes and flushes that complete
   * @param landing the sector of the next operation that is written, or -1
   */
  record End(int operations, int landing) {
    static final End NEVER = new End(Integer.MAX_VALUE, -1);
  }

  private final End end;
  private final Runnable reached;
  private int operations;

  /**
   * Creates the path.
   *
   * @param reached called for each operation that is not executed
   */
  DisconnectingDisk(BlockDevice disk, End end, Runnable reached) {
    super(disk);
    this.end = end;
    this.reached = reached;
  }

  /** Returns whether the path has been cut. */
  boolean isAtEnd() {
    return operations >= end.operations();
  }

  private interface Io {
    void run() throws IOException;
  }

  private void pass(Io whole, Io landing) throws IOException {
    int before = operations++;
    if (before < end.operations()) {
      whole.run();
      return;
    }
    if (before == end.operations() && end.landing() >= 0) {
      landing.run();
    }
    reached.run();
    throw new DeviceException(IoFailure.CLOSED, "the node is dead");
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int at = end.landing() * DiskImage.SECTOR;
    pass(
        () -> super.write(offset, from, options),
        () ->
            super.write(offset + at, from.slice(from.position() + at, DiskImage.SECTOR), options));
  }

  @Override
  public void flush() throws IOException {
    pass(super::flush, () -> {});
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    pass(
        () -> super.discard(offset, length, options),
        () ->
            super.discard(
                offset + (long) end.landing() * DiskImage.SECTOR, DiskImage.SECTOR, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    pass(
        () -> super.writeZeroes(offset, length, options),
        () ->
            super.writeZeroes(
                offset + (long) end.landing() * DiskImage.SECTOR, DiskImage.SECTOR, options));
  }
}
