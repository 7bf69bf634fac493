package io.mirrorctl.core.block;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A view of a device on which every change is durable when it completes. It serves clients that
 * reconnect without repeating their writes, and so cannot learn that a power failure has lost them.
 *
 * <p>Concurrent changes share their flushes. A write that has no other change to share with is sent
 * as a durable write, which saves a round trip. If a shared flush cannot vouch for a change, the
 * change is repeated, or ends as {@link Transfer.Outcome#UNFINISHED}.
 *
 * <p>Threading: thread-safe.
 */
public final class WriteThroughDevice implements BlockDevice {
  private final BlockDevice device;
  private final SharedFlush sharedFlush;

  /** The number of changes in flight, including those that wait for a flush. */
  private final AtomicInteger changes = new AtomicInteger();

  /** Creates a view, whose {@link #close} closes the device. */
  public WriteThroughDevice(BlockDevice device, Env env) {
    this.device = device;
    this.sharedFlush = new SharedFlush(device, env);
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    if (!transfer.isWrite() || transfer.isDurable()) {
      return device.start(batch, offset, buffer, transfer);
    }
    boolean isAlone = changes.getAndIncrement() == 0;
    boolean started = false;
    try {
      started = device.start(batch, offset, buffer, new Write(transfer, buffer, isAlone));
    } finally {
      if (!started) {
        changes.decrementAndGet();
      }
    }
    return started;
  }

  /** An asynchronous write that ends when it is durable. */
  private final class Write extends Transfer.Write {
    private final Transfer requested;
    private final ByteBuffer buffer;
    private final int position;
    private final long lossesBefore = device.losses();

    Write(Transfer requested, ByteBuffer buffer, boolean durable) {
      super(durable);
      this.requested = requested;
      this.buffer = buffer;
      this.position = buffer.position();
    }

    @Override
    public boolean mayBegin() {
      return requested.mayBegin();
    }

    @Override
    public void ended(Outcome outcome) {
      if (isDurable() || outcome instanceof Failed) {
        end(outcome);
      } else if (outcome.equals(Outcome.DONE)) {
        sharedFlush.request(lossesBefore, this::endIfDurable);
      } else {
        endIfDurable(false);
      }
    }

    private void endIfDurable(boolean durable) {
      if (!durable) {
        buffer.position(position); // The caller repeats the write.
      }
      end(durable ? Outcome.DONE : Outcome.UNFINISHED);
    }

    private void end(Outcome outcome) {
      changes.decrementAndGet();
      requested.ended(outcome);
    }
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    change(
        changes.get() == 0 ? durable(options) : options,
        chosen -> device.write(offset, from.duplicate(), chosen));
    from.position(from.limit());
  }

  // A long range is zeroed or discarded in pieces, each of which would be flushed if it were
  // durable. These two requests therefore use a shared flush even when they are alone.

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    change(options, chosen -> device.writeZeroes(offset, length, chosen));
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    change(options, chosen -> device.discard(offset, length, chosen));
  }

  /** A change that is safe to repeat. */
  private interface Change {
    void apply(Set<WriteOption> options) throws IOException;
  }

  private void change(Set<WriteOption> options, Change change) throws IOException {
    changes.incrementAndGet();
    try {
      long lossesBefore = device.losses();
      change.apply(options);
      if (!options.contains(WriteOption.DURABLE) && !sharedFlush.await(lossesBefore)) {
        change.apply(durable(options));
      }
    } finally {
      changes.decrementAndGet();
    }
  }

  /** Shares no flush, because an update cannot be repeated if that flush fails. */
  @Override
  public boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    return device.update(offset, length, update, durable(options));
  }

  private static Set<WriteOption> durable(Set<WriteOption> options) {
    Set<WriteOption> all = EnumSet.of(WriteOption.DURABLE);
    all.addAll(options);
    return all;
  }

  @Override
  public void writeAtomically(long offset, ByteBuffer from) throws IOException {
    device.writeAtomically(offset, from);
  }

  /** Flushes the device, because the client may also write through a path that has a cache. */
  @Override
  public void flush() throws IOException {
    device.flush();
  }

  @Override
  public long losses() {
    return device.losses();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    device.read(offset, into);
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return device.extents(offset, length);
  }

  @Override
  public SharedRanges ranges() {
    return device.ranges();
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
  public void close() throws IOException {
    device.close();
  }
}
