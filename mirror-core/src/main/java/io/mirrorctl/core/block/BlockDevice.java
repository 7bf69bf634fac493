package io.mirrorctl.core.block;

import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * A device of fixed size that is read and written in blocks: a member disk, or a whole array seen
 * by its clients.
 *
 * <p>Units: offsets and lengths are bytes. A request must lie inside the device and be a multiple
 * of {@link BlockSizes#minimum()}, else {@link DeviceException} of kind {@link IoFailure#INVALID};
 * the device is unchanged then.
 *
 * <p>Threading: every method may be called from any number of threads at once. Calls block. A
 * thread that is interrupted before its request was submitted gets {@link
 * java.io.InterruptedIOException} and nothing was written; once submitted, a request runs to its
 * end whatever the interrupt status.
 *
 * <p>Ordering: requests in flight at the same time may take effect in any order. A write is
 * readable when it returns and survives a power cut after a {@link #flush} that started later, or
 * at once with {@link WriteOption#DURABLE}.
 *
 * <p>Failure: {@link DeviceException} says what kind of error it was. After a failed flush nothing
 * written since the last good one may be taken as durable.
 */
public interface BlockDevice extends Closeable {

  /** A name for people: a path or a URL. */
  String name();

  /** The size in bytes, a multiple of {@link BlockSizes#minimum()}. */
  long sizeBytes();

  /**
   * Looks at the storage again, which may have grown since it was opened, and returns {@link
   * #sizeBytes} as it is from then on. Never makes a device smaller.
   */
  default long remeasure() throws IOException {
    return sizeBytes();
  }

  /** The request sizes this device takes. */
  BlockSizes blockSizes();

  /** What this device can do beyond reading, writing and flushing. */
  Set<DeviceFeature> features();

  /**
   * Fills the remaining bytes of {@code into} from {@code offset}; the position ends at the limit.
   */
  void read(long offset, ByteBuffer into) throws IOException;

  /**
   * Writes the remaining bytes of {@code from} at {@code offset}; the position ends at the limit.
   */
  void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException;

  /** The same without options: durable after the next {@link #flush}. */
  default void write(long offset, ByteBuffer from) throws IOException {
    write(offset, from, WriteOption.NONE);
  }

  /**
   * Adds a transfer of the remaining bytes of a buffer to a batch, without waiting for anything.
   *
   * @param transfer hears what came of it, unless this returns false
   * @return false, and nothing has happened, if this device has no such way, if it would have to
   *     wait, or if the request is not right: {@link #read} and {@link #write} do it, or say why
   *     not
   */
  default boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    return false;
  }

  /**
   * Changes a range by what it holds, while nobody else writes there: for every other user of the
   * device, the reading and the writing are one.
   *
   * @param length at most half of {@link BlockSizes#maximum}
   * @param options {@link WriteOption#DURABLE} or none
   * @return whether it was written
   * @throws DeviceException of kind {@link IoFailure#NOT_SUPPORTED} if this device has no such way
   */
  default boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    throw new DeviceException(
        IoFailure.NOT_SUPPORTED, name() + " cannot change a range by what it holds");
  }

  /**
   * Writes the remaining bytes of {@code from} at {@code offset} so that all of them are there from
   * then on, or none: for every reader, and after any crash. They are durable when this returns.
   *
   * @throws DeviceException of kind {@link IoFailure#NOT_SUPPORTED} without {@link
   *     DeviceFeature#ATOMIC_WRITES}, {@link IoFailure#INVALID} if these are too many bytes
   */
  default void writeAtomically(long offset, ByteBuffer from) throws IOException {
    throw new DeviceException(IoFailure.NOT_SUPPORTED, name() + " has no atomic writes");
  }

  /** What {@link #update} does to a range. */
  @FunctionalInterface
  interface Update {
    /**
     * Puts what the range is to hold in place of what it holds. Asked once; others wait for it.
     *
     * @param held all of the range, from position 0 to the limit; where they are afterwards does
     *     not matter
     * @return false if nothing is to be written
     */
    boolean apply(ByteBuffer held) throws IOException;
  }

  /** Returns when every write that returned before this call is on stable storage. */
  void flush() throws IOException;

  /**
   * How often writes that were answered and not flushed may have been lost; never falls. A failed
   * flush reports a loss to one user; {@link LostWrites} reports it to each.
   */
  default long losses() {
    return 0;
  }

  /** On which of its ranges this node has to wait for others. */
  default SharedRanges ranges() {
    return SharedRanges.NONE;
  }

  /**
   * Adds a flush to a batch, as {@link #start} does with reads and writes.
   *
   * @param flush made by {@link Transfer#flush}
   */
  default boolean startFlush(Batch batch, Transfer flush) {
    return false;
  }

  /**
   * Notifies the device that the range holds nothing of value. What it reads as afterwards is
   * zeroes if the device has {@link DeviceFeature#DISCARD_ZEROES}, else undefined.
   */
  void discard(long offset, long length, Set<WriteOption> options) throws IOException;

  /** Makes the range read as zeroes. */
  void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException;

  /**
   * How the range is allocated: adjoining extents that begin at {@code offset} and cover at least
   * one byte and at most {@code length} bytes. A device that does not know says that all is data.
   */
  default List<Extent> extents(long offset, long length) throws IOException {
    return List.of(new Extent(length, false, false));
  }

  /**
   * What is known to be wrong with the device without asking it, for people: that it is gone, or
   * that there is no connection. Neither waits nor wakes a disk that sleeps.
   */
  default Optional<String> trouble() {
    return Optional.empty();
  }

  /**
   * Checks whether the device's path still leads to the storage that is open. This may wait for a
   * file system or a server, but transfers no data. Wrappers need not pass the call on.
   *
   * @return sentences that explain why a restart would not find the storage, or empty if no reason
   *     is known
   * @throws IOException if the check itself fails
   */
  default Optional<String> checkPath() throws IOException {
    return Optional.empty();
  }

  /** Releases the device; requests that come later fail with kind {@link IoFailure#CLOSED}. */
  @Override
  void close() throws IOException;

  /**
   * A run of bytes with one allocation state, as NBD's {@code base:allocation} reports it.
   *
   * @param length bytes
   * @param hole true if no storage is allocated
   * @param zero true if the run is known to read as zeroes
   */
  record Extent(long length, boolean hole, boolean zero) {}
}
