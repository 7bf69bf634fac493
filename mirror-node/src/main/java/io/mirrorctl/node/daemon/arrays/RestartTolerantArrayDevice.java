package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A block device that represents an array of this node and remains valid even if the array goes
 * offline. The device serves clients that keep running while the array is stopped.
 *
 * <p>Failure: requests fail if the array is offline. If the array stopped with unflushed writes,
 * those writes might not have reached stable storage. In that case, the first {@link #flush} on the
 * restarted array fails with {@link IoFailure#VOLATILE_LOSS}.
 */
public abstract class RestartTolerantArrayDevice implements BlockDevice {
  private final UnflushedWriteTracker<RunningArray> unflushed =
      new UnflushedWriteTracker<>(RunningArray::wasFlushedOnStop, RunningArray::losses);

  /**
   * Returns the device of a running array, for programs in this process.
   *
   * @param onClose runs whenever the device is closed
   */
  public static BlockDevice of(RunningArray array, RunningArrayRegistry arrays, Runnable onClose) {
    return new InProcessDevice(arrays, array, onClose);
  }

  /**
   * Returns the currently running array.
   *
   * @throws IOException if the array is not running
   */
  protected abstract RunningArray array() throws IOException;

  @FunctionalInterface
  private interface WriteOperation {
    void run(BlockDevice device) throws IOException;
  }

  private void runTrackedWrite(Set<WriteOption> options, WriteOperation operation)
      throws IOException {
    RunningArray array = array();
    operation.run(array.clientDevice());
    if (!options.contains(WriteOption.DURABLE)) {
      unflushed.recordWrite(array);
    }
  }

  @Override
  public void flush() throws IOException {
    long flushToken = unflushed.beginFlush();
    RunningArray array = array();
    boolean written = unflushed.clearDirty(array);
    boolean done = false;
    try {
      if (unflushed.mustReportLoss(flushToken)) {
        throw new DeviceException(
            IoFailure.VOLATILE_LOSS,
            ("%s went offline after the last flush, so unflushed writes may have been"
                    + " lost; repeat them")
                .formatted(name()));
      }
      array.clientDevice().flush();
      done = true;
    } finally {
      if (!done && written) {
        unflushed.recordWrite(array);
      }
    }
  }

  @Override
  public long losses() {
    try {
      return unflushed.losses(array());
    } catch (IOException e) {
      return unflushed.losses();
    }
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    RunningArray array;
    try {
      array = array();
    } catch (IOException e) {
      return false; // The request reports the failure when it is executed.
    }
    Transfer tracked =
        transfer.isWrite() && !transfer.isDurable() ? trackWrite(array, transfer) : transfer;
    return array.clientDevice().start(batch, offset, buffer, tracked);
  }

  @Override
  public SharedRanges ranges() {
    try {
      return new Ranges(array());
    } catch (IOException e) {
      return SharedRanges.NONE;
    }
  }

  /**
   * A {@link SharedRanges} that delegates to the running array. When another node executes a write
   * on this node's behalf, this object records the write as unflushed.
   */
  private final class Ranges implements SharedRanges {
    private final RunningArray array;
    private final SharedRanges ranges;

    Ranges(RunningArray array) {
      this.array = array;
      this.ranges = array.clientDevice().ranges();
    }

    @Override
    public boolean areElsewhere(long offset, long length) {
      return ranges.areElsewhere(offset, length);
    }

    @Override
    public Visit visit(long offset, long length, boolean writes) {
      return ranges.visit(offset, length, writes);
    }

    @Override
    public void takeNext(long offset, long length) {
      ranges.takeNext(offset, length);
    }

    @Override
    public boolean adoptWrite() {
      if (array.isStoppedOrLost()) { // The array's last flush may have preceded the write.
        return false;
      }
      unflushed.recordWrite(array);
      return true;
    }
  }

  private Transfer trackWrite(RunningArray array, Transfer write) {
    return new Transfer.Forwarded(write) {
      @Override
      public void ended(Outcome outcome) {
        unflushed.recordWrite(array); // Record the write even if its outcome is uncertain.
        passed.ended(outcome);
      }
    };
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    array().clientDevice().read(offset, into);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    runTrackedWrite(options, device -> device.write(offset, from, options));
  }

  @Override
  public void writeAtomically(long offset, ByteBuffer from) throws IOException {
    array().clientDevice().writeAtomically(offset, from);
  }

  @Override
  public boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    RunningArray array = array();
    boolean written = array.clientDevice().update(offset, length, update, options);
    if (written && !options.contains(WriteOption.DURABLE)) {
      unflushed.recordWrite(array);
    }
    return written;
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    runTrackedWrite(options, device -> device.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    runTrackedWrite(options, device -> device.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return array().clientDevice().extents(offset, length);
  }

  /** Does nothing, because the node, not this device, is responsible for closing the array. */
  @Override
  public void close() {}

  /** The device through which programs in this process access an array by its name. */
  private static final class InProcessDevice extends RestartTolerantArrayDevice {
    private final RunningArrayRegistry arrays;

    /** The running instance of the array, or the most recent instance if the array is offline. */
    private volatile RunningArray lastInstance;

    private final Runnable onClose;
    private final AtomicLong reportedLosses;

    InProcessDevice(RunningArrayRegistry arrays, RunningArray array, Runnable onClose) {
      this.onClose = onClose;
      this.arrays = arrays;
      this.lastInstance = array;
      this.reportedLosses = new AtomicLong(losses());
    }

    /** Also reports a loss of writes that has already failed the flush of another client. */
    @Override
    public void flush() throws IOException {
      long before = reportedLosses.get();
      try {
        super.flush();
      } finally {
        reportedLosses.accumulateAndGet(losses(), Math::max);
      }
      if (reportedLosses.get() > before) {
        throw new DeviceException(
            IoFailure.VOLATILE_LOSS, name() + ": unflushed writes may have been lost; repeat them");
      }
    }

    @Override
    protected RunningArray array() throws ArrayException {
      RunningArray current = arrays.find(lastInstance.name());
      if (current != lastInstance) {
        if (!current.uuid().equals(lastInstance.uuid())) {
          throw ArrayException.failed(
              "the name %s now refers to another array; get a new handle from the node"
                  .formatted(name()));
        }
        lastInstance = current;
      }
      return current;
    }

    @Override
    public void close() {
      onClose.run();
    }

    @Override
    public String name() {
      return lastInstance.name();
    }

    @Override
    public long sizeBytes() {
      return lastInstance.clientDevice().sizeBytes();
    }

    @Override
    public BlockSizes blockSizes() {
      return lastInstance.clientDevice().blockSizes();
    }

    @Override
    public Set<DeviceFeature> features() {
      return lastInstance.clientDevice().features();
    }
  }
}
