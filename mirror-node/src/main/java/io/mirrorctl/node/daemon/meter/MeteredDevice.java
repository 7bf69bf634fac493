package io.mirrorctl.node.daemon.meter;

import com.google.common.base.Ticker;
import com.google.common.collect.ImmutableMap;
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
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.LongAdder;

/**
 * A block device wrapper that counts and times requests. It forwards requests unchanged, without
 * taking a lock.
 */
public class MeteredDevice implements BlockDevice {
  /** Limits how often the threads that complete requests write to a shared field. */
  private static final long SUCCESS_RESOLUTION_NANOS = TimeUnit.MILLISECONDS.toNanos(10);

  private final BlockDevice device;
  private final Ticker ticker;
  private final InFlightRequests inFlight;
  private final LatencyHistogram reads = new LatencyHistogram();
  private final LongAdder readBytes = new LongAdder();
  private final LatencyHistogram writes = new LatencyHistogram();
  private final LongAdder writtenBytes = new LongAdder();
  private final LatencyHistogram flushes = new LatencyHistogram();
  private final LongAdder failures = new LongAdder();
  private final RequestFailureTracker failureTracker;
  private volatile long lastSuccessNanos;

  public MeteredDevice(BlockDevice device, Ticker ticker) {
    this.device = device;
    this.ticker = ticker;
    this.inFlight = new InFlightRequests(ticker);
    this.failureTracker = new RequestFailureTracker(device, reads, ticker);
    this.lastSuccessNanos = ticker.read();
  }

  /**
   * The counts of completed requests.
   *
   * @param reads the number of successful reads
   * @param writes the number of successful writes, including write-zeroes and discard requests
   * @param failures the number of failed requests of any kind
   */
  public record Counts(
      long reads, long readBytes, long writes, long writtenBytes, long flushes, long failures) {}

  public final Counts counts() {
    return new Counts(
        reads.counts().requests(),
        readBytes.sum(),
        writes.counts().requests(),
        writtenBytes.sum(),
        flushes.counts().requests(),
        failures.sum());
  }

  /** Returns the latencies of the successful requests, by kind of request. */
  public final ImmutableMap<String, LatencyHistogram.Counts> latencies() {
    return ImmutableMap.of(
        "read", reads.counts(), "write", writes.counts(), "flush", flushes.counts());
  }

  /** Returns the causes of recent failures. */
  public final RequestFailureTracker failures() {
    return failureTracker;
  }

  public final InFlightRequests inFlight() {
    return inFlight;
  }

  /** Returns the time since a request last succeeded, or since this wrapper was created. */
  public final long millisSinceSuccess() {
    return TimeUnit.NANOSECONDS.toMillis(ticker.read() - lastSuccessNanos);
  }

  /** Returns the underlying device. */
  public final BlockDevice device() {
    return device;
  }

  @Override
  public final String name() {
    return device.name();
  }

  @Override
  public final long sizeBytes() {
    return device.sizeBytes();
  }

  @Override
  public final long remeasure() throws IOException {
    return device.remeasure();
  }

  @Override
  public final BlockSizes blockSizes() {
    return device.blockSizes();
  }

  @Override
  public final Set<DeviceFeature> features() {
    return device.features();
  }

  @Override
  public final void read(long offset, ByteBuffer into) throws IOException {
    measure(reads, readBytes, into.remaining(), () -> device.read(offset, into));
  }

  @Override
  public final void write(long offset, ByteBuffer from, Set<WriteOption> options)
      throws IOException {
    measure(writes, writtenBytes, from.remaining(), () -> device.write(offset, from, options));
  }

  @Override
  public final boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    int bytes = buffer.remaining();
    boolean write = transfer.isWrite();
    var metered =
        new MeteredTransfer(
            transfer, write ? writes : reads, write ? writtenBytes : readBytes, bytes);
    return metered.afterStart(device.start(batch, offset, buffer, metered));
  }

  @Override
  public final boolean startFlush(Batch batch, Transfer flush) {
    var metered = new MeteredTransfer(flush, flushes, writtenBytes, 0);
    return metered.afterStart(device.startFlush(batch, metered));
  }

  /** A transfer in flight. */
  private final class MeteredTransfer extends Transfer.Forwarded {
    private final LatencyHistogram histogram;
    private final LongAdder byteCounter;
    private final int bytes;
    private final int generation = inFlight.begin();
    private final long startNanos = ticker.read();

    MeteredTransfer(Transfer passed, LatencyHistogram histogram, LongAdder byteCounter, int bytes) {
      super(passed);
      this.histogram = histogram;
      this.byteCounter = byteCounter;
      this.bytes = bytes;
    }

    boolean afterStart(boolean started) {
      if (!started) {
        inFlight.end(generation);
      }
      return started;
    }

    @Override
    public void ended(Outcome outcome) {
      if (outcome.equals(Outcome.UNFINISHED)) {
        // The request is counted when it is retried as a blocking request.
        inFlight.end(generation);
      } else {
        MeteredDevice.this.ended(
            generation, startNanos, outcome.equals(Outcome.DONE), histogram, byteCounter, bytes);
      }
      if (outcome instanceof Transfer.Failed failed) {
        failureTracker.add(histogram, failed.cause());
      }
      passed.ended(outcome);
    }
  }

  @Override
  public final void writeAtomically(long offset, ByteBuffer from) throws IOException {
    measure(writes, writtenBytes, from.remaining(), () -> device.writeAtomically(offset, from));
  }

  /**
   * Forwards a read-modify-write request. The request counts as a write if it changed the data, and
   * as a read otherwise.
   */
  @Override
  public final boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    int generation = inFlight.begin();
    long startNanos = ticker.read();
    boolean succeeded = false;
    boolean written = false;
    try {
      written = device.update(offset, length, update, options);
      succeeded = true;
    } catch (IOException e) {
      failureTracker.add(writes, e);
      throw e;
    } finally {
      ended(
          generation,
          startNanos,
          succeeded,
          written ? writes : reads,
          written ? writtenBytes : readBytes,
          length);
    }
    return written;
  }

  @Override
  public final void flush() throws IOException {
    measure(flushes, writtenBytes, 0, device::flush);
  }

  @Override
  public final long losses() {
    return device.losses();
  }

  @Override
  public final SharedRanges ranges() {
    return device.ranges();
  }

  @Override
  public final void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    measure(writes, writtenBytes, length, () -> device.discard(offset, length, options));
  }

  @Override
  public final void writeZeroes(long offset, long length, Set<WriteOption> options)
      throws IOException {
    measure(writes, writtenBytes, length, () -> device.writeZeroes(offset, length, options));
  }

  private interface Request {
    void run() throws IOException;
  }

  private void measure(
      LatencyHistogram histogram, LongAdder byteCounter, long bytes, Request request)
      throws IOException {
    int generation = inFlight.begin();
    long startNanos = ticker.read();
    boolean succeeded = false;
    try {
      request.run();
      succeeded = true;
    } catch (IOException e) {
      failureTracker.add(histogram, e);
      throw e;
    } finally {
      ended(generation, startNanos, succeeded, histogram, byteCounter, bytes);
    }
  }

  private void ended(
      int generation,
      long startNanos,
      boolean succeeded,
      LatencyHistogram histogram,
      LongAdder byteCounter,
      long bytes) {
    inFlight.end(generation);
    if (succeeded) {
      long now = ticker.read();
      if (now - lastSuccessNanos >= SUCCESS_RESOLUTION_NANOS) {
        lastSuccessNanos = now;
      }
      histogram.add(now - startNanos);
      byteCounter.add(bytes);
    } else {
      failures.increment();
    }
  }

  @Override
  public final List<Extent> extents(long offset, long length) throws IOException {
    int generation = inFlight.begin();
    try {
      return device.extents(offset, length);
    } finally {
      inFlight.end(generation);
    }
  }

  @Override
  public void close() throws IOException {
    device.close();
  }
}
