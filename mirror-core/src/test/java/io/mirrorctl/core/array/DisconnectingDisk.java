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
  record CutPoint(int operations, int landing) {
    static final CutPoint NEVER = new CutPoint(Integer.MAX_VALUE, -1);
  }

  private final CutPoint cutPoint;
  private final Runnable onRejected;
  private int operations;

  /**
   * Creates the path.
   *
   * @param onRejected called for each operation that is not executed
   */
  DisconnectingDisk(BlockDevice disk, CutPoint cutPoint, Runnable onRejected) {
    super(disk);
    this.cutPoint = cutPoint;
    this.onRejected = onRejected;
  }

  /** Returns whether the path has been cut. */
  boolean isCut() {
    return operations >= cutPoint.operations();
  }

  private interface Io {
    void run() throws IOException;
  }

  private void execute(Io whole, Io landing) throws IOException {
    int before = operations++;
    if (before < cutPoint.operations()) {
      whole.run();
      return;
    }
    if (before == cutPoint.operations() && cutPoint.landing() >= 0) {
      landing.run();
    }
    onRejected.run();
    throw new DeviceException(IoFailure.CLOSED, "the node is dead");
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int at = cutPoint.landing() * DiskImage.SECTOR;
    execute(
        () -> super.write(offset, from, options),
        () ->
            super.write(offset + at, from.slice(from.position() + at, DiskImage.SECTOR), options));
  }

  @Override
  public void flush() throws IOException {
    execute(super::flush, () -> {});
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    execute(
        () -> super.discard(offset, length, options),
        () ->
            super.discard(
                offset + (long) cutPoint.landing() * DiskImage.SECTOR, DiskImage.SECTOR, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    execute(
        () -> super.writeZeroes(offset, length, options),
        () ->
            super.writeZeroes(
                offset + (long) cutPoint.landing() * DiskImage.SECTOR, DiskImage.SECTOR, options));
  }
}
