package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;

/**
 * An array of this node, for users that do not stop when the array does: this device outlives the
 * times in which the array is out of use.
 *
 * <p>Failure: while the array is away requests fail. When it is back, and something had been
 * written before that was flushed neither then nor when the array was stopped, the next {@link
 * #flush} fails with {@link IoFailure#VOLATILE_LOSS}, as nobody has seen to it that it is on stable
 * storage.
 */
public abstract class LastingDevice implements BlockDevice {
  private final Unflushed<NodeArray> unflushed =
      new Unflushed<>(NodeArray::hasKeptAll, NodeArray::losses);

  /** The array of this name, for programs in this process. */
  public static BlockDevice named(String name, NodeArrays arrays) throws ArrayException {
    return new ProgramDevice(arrays, arrays.find(name));
  }

  /**
   * The array as it is in use now.
   *
   * @throws IOException if it is not
   */
  protected abstract NodeArray array() throws IOException;

  @FunctionalInterface
  private interface Change {
    void run(BlockDevice device) throws IOException;
  }

  private void change(Set<WriteOption> options, Change change) throws IOException {
    NodeArray array = array();
    change.run(array.clients());
    if (!options.contains(WriteOption.DURABLE)) {
      unflushed.wrote(array);
    }
  }

  @Override
  public void flush() throws IOException {
    long begun = unflushed.begin();
    NodeArray array = array();
    boolean written = unflushed.take(array);
    boolean done = false;
    try {
      if (unflushed.tellsLoss(begun)) {
        throw new DeviceException(
            IoFailure.VOLATILE_LOSS,
            ("%s went offline after the last flush, so unflushed writes may have been"
                    + " lost; repeat them")
                .formatted(name()));
      }
      array.clients().flush();
      done = true;
    } finally {
      if (!done && written) {
        unflushed.wrote(array);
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
    NodeArray array;
    try {
      array = array();
    } catch (IOException e) {
      return false; // the request reports the failure again
    }
    Transfer told = transfer.isWrite() && !transfer.isDurable() ? noted(array, transfer) : transfer;
    return array.clients().start(batch, offset, buffer, told);
  }

  @Override
  public SharedRanges ranges() {
    try {
      return new Ranges(array());
    } catch (IOException e) {
      return SharedRanges.NONE;
    }
  }

  /** Those of one assembly of the array. */
  private final class Ranges implements SharedRanges {
    private final NodeArray array;
    private final SharedRanges ranges;

    Ranges(NodeArray array) {
      this.array = array;
      this.ranges = array.clients().ranges();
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
      if (array.isOver()) { // its last flush may have come before the write
        return false;
      }
      unflushed.wrote(array);
      return true;
    }
  }

  private Transfer noted(NodeArray array, Transfer write) {
    return new Transfer.Passed(write) {
      @Override
      public void ended(Outcome outcome) {
        unflushed.wrote(array); // also if that is not sure
        passed.ended(outcome);
      }
    };
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    array().clients().read(offset, into);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    change(options, device -> device.write(offset, from, options));
  }

  @Override
  public void writeAtomically(long offset, ByteBuffer from) throws IOException {
    array().clients().writeAtomically(offset, from);
  }

  @Override
  public boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    NodeArray array = array();
    boolean written = array.clients().update(offset, length, update, options);
    if (written && !options.contains(WriteOption.DURABLE)) {
      unflushed.wrote(array);
    }
    return written;
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    change(options, device -> device.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    change(options, device -> device.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return array().clients().extents(offset, length);
  }

  /** Does nothing: the array is its node's. */
  @Override
  public void close() {}

  /** An array of this node as programs in this process use it, by its name. */
  private static final class ProgramDevice extends LastingDevice {
    private final NodeArrays arrays;

    /** In use now, or the last time. */
    private volatile NodeArray last;

    ProgramDevice(NodeArrays arrays, NodeArray array) {
      this.arrays = arrays;
      this.last = array;
    }

    @Override
    protected NodeArray array() throws ArrayException {
      NodeArray now = arrays.find(last.name());
      if (now != last) {
        if (!now.uuid().equals(last.uuid())) {
          throw ArrayException.failed(
              "the name %s now refers to another array; request it from the node again"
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
}
