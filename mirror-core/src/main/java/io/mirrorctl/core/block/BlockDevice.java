package io.mirrorctl.core.block;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * A fixed-size device that is read and written in blocks: either a member disk, or a whole array as
 * its clients see it.
 *
 * <p>Units: offsets and lengths are in bytes. A request must be within the device and aligned to
 * {@link BlockSizes#minimum()}. An out-of-range or misaligned request fails with a {@link
 * DeviceException} of kind {@link IoFailure#INVALID} and leaves the device unchanged.
 *
 * <p>Threading: any number of threads may call any method concurrently. Calls block. If a thread is
 * interrupted before its request is submitted, the call throws {@link
 * java.io.InterruptedIOException} and writes nothing. Once submitted, a request runs to completion
 * regardless of the interrupt status.
 *
 * <p>Ordering: concurrent requests may take effect in any order. Written data is readable as soon
 * as the write returns. Written data survives a power failure once a subsequent {@link #flush} has
 * completed. A write with {@link WriteOption#DURABLE} is durable as soon as it returns.
 *
 * <p>Failure: {@link DeviceException} reports the kind of error. After a failed flush, the caller
 * must not assume that any write since the last successful flush is durable.
 */
@Api
public interface BlockDevice extends Closeable {

  /** Returns a human-readable name: a path or a URL. */
  String name();

  /** Returns the size in bytes, which is a multiple of {@link BlockSizes#minimum()}. */
  long sizeBytes();

  /**
   * Rereads the size of the storage, which may have grown since it was opened, and returns the new
   * value of {@link #sizeBytes}. Never shrinks the device.
   */
  @Internal
  default long remeasure() throws IOException {
    return sizeBytes();
  }

  /** Returns the request sizes that this device accepts. */
  BlockSizes blockSizes();

  /** Returns the capabilities of this device beyond reading, writing and flushing. */
  Set<DeviceFeature> features();

  /**
   * Fills the remaining bytes of {@code into} with data starting at {@code offset}, and advances
   * the buffer's position to its limit.
   */
  void read(long offset, ByteBuffer into) throws IOException;

  /**
   * Writes the remaining bytes of {@code from} at {@code offset}, and advances the buffer's
   * position to its limit.
   */
  void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException;

  /**
   * Writes like {@link #write(long, ByteBuffer, Set)} without options. The data is durable after
   * the next {@link #flush}.
   */
  default void write(long offset, ByteBuffer from) throws IOException {
    write(offset, from, WriteOption.NONE);
  }

  /**
   * Adds a transfer of a buffer's remaining bytes to a batch, without blocking.
   *
   * @param transfer notified of the outcome, unless this method returns false
   * @return false if this device does not support asynchronous transfers, if it would have to
   *     block, or if the request is invalid. In that case nothing has been done, and the caller can
   *     use {@link #read} or {@link #write} to perform the request or obtain the error
   */
  @Internal
  default boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    return false;
  }

  /**
   * Performs an atomic read-modify-write of a range. No other write to the range runs between the
   * read and the write, so all other users of the device see a single operation.
   *
   * @param length at most half of {@link BlockSizes#maximum}
   * @param options {@link WriteOption#DURABLE} or none
   * @return whether the range was written
   * @throws DeviceException of kind {@link IoFailure#NOT_SUPPORTED} if this device does not support
   *     the operation
   */
  default boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    throw new DeviceException(
        IoFailure.NOT_SUPPORTED, name() + " does not support atomic read-modify-write");
  }

  /**
   * Writes the remaining bytes of {@code from} at {@code offset} atomically. Every reader sees
   * either all of the new data or none of it, even after a crash. The data is durable when this
   * method returns.
   *
   * @throws DeviceException of kind {@link IoFailure#NOT_SUPPORTED} if the device lacks {@link
   *     DeviceFeature#ATOMIC_WRITES}, or {@link IoFailure#INVALID} if the write is too long
   */
  default void writeAtomically(long offset, ByteBuffer from) throws IOException {
    throw new DeviceException(IoFailure.NOT_SUPPORTED, name() + " has no atomic writes");
  }

  /** The modification that {@link #update} applies to a range. */
  @FunctionalInterface
  interface Update {
    /**
     * Modifies the given buffer, which holds the current data of the range. This method is called
     * once, and other users of the range wait until it returns.
     *
     * @param data the whole range, from position 0 to the limit; the position and limit after the
     *     call are ignored
     * @return false if nothing should be written
     */
    boolean apply(ByteBuffer data) throws IOException;
  }

  /** Waits until all previously completed writes are on stable storage. */
  void flush() throws IOException;

  /**
   * Returns the number of write-loss events. In such an event, the device may have lost writes that
   * were acknowledged but not yet flushed. The count never decreases. A failed flush reports lost
   * writes only to the caller of that flush. {@link LostWriteReporter} reports them to every user
   * of the device.
   */
  @Internal
  default long losses() {
    return 0;
  }

  /** Returns the ranges in which this node's I/O must wait for other nodes. */
  @Internal
  default SharedRanges ranges() {
    return SharedRanges.NONE;
  }

  /**
   * Adds a flush to a batch, as {@link #start} does for reads and writes.
   *
   * @param flush a transfer created by {@link Transfer#flush}
   */
  @Internal
  default boolean startFlush(Batch batch, Transfer flush) {
    return false;
  }

  /**
   * Notifies the device that the data in a range is no longer needed. Afterwards the range reads as
   * zeroes if the device has {@link DeviceFeature#DISCARD_ZEROES}; otherwise its contents are
   * undefined.
   */
  void discard(long offset, long length, Set<WriteOption> options) throws IOException;

  /** Makes the range read as zeroes. */
  void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException;

  /**
   * Returns which parts of a range have storage allocated. The result is a list of adjacent extents
   * that begins at {@code offset}. Together, the extents cover at least one byte and at most {@code
   * length} bytes. A device that cannot detect holes reports the whole range as data.
   */
  default List<Extent> extents(long offset, long length) throws IOException {
    return List.of(new Extent(length, false, false));
  }

  /**
   * Returns a human-readable description of any known fault of the device, for example that it was
   * removed or is disconnected. Does not access the device, so it neither blocks nor wakes a
   * sleeping disk.
   */
  @Internal
  default Optional<String> trouble() {
    return Optional.empty();
  }

  /**
   * Returns whether the device has been removed from this host. Does not access the device. By
   * default, a device reports this condition with {@link DeviceException#UNPLUGGED}.
   */
  @Internal
  default boolean isUnplugged() {
    return trouble().filter(trouble -> trouble.endsWith(DeviceException.UNPLUGGED)).isPresent();
  }

  /**
   * Checks whether the device's path still refers to the storage that was opened. The check may
   * wait for a file system or a server, but transfers no data. A device that wraps another device
   * is not required to forward this call to the wrapped device.
   *
   * @return sentences that explain why a restart would not find the storage, or empty if no reason
   *     is known
   * @throws IOException if the check itself fails
   */
  @Internal
  default Optional<String> checkPath() throws IOException {
    return Optional.empty();
  }

  /** Releases the device. Later requests fail with kind {@link IoFailure#CLOSED}. */
  @Override
  void close() throws IOException;

  /**
   * A range of bytes with a single allocation state, as reported by NBD's {@code base:allocation}.
   *
   * @param length the length in bytes
   * @param hole true if no storage is allocated
   * @param zero true if the range is known to read as zeroes
   */
  record Extent(long length, boolean hole, boolean zero) {}
}
