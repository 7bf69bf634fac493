package io.mirrorctl.it;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLongArray;

/**
 * A client that repeatedly writes the blocks of its own part of an array, each time with a higher
 * sequence number, and tracks which writes were acknowledged.
 *
 * <p>The client slows down while {@link #count} is not being called, so that it does not take CPU
 * time from the work that the test is waiting for. Call {@link #count} just before a fault that
 * should coincide with many writes.
 */
final class SequenceNumberWriter implements AutoCloseable {
  static final int BLOCK = 4096;
  static final int BLOCKS = 64;
  private static final int SECTOR = 512;

  /** The pause after each write, which leaves CPU time for concurrent tests. */
  private static final Duration WRITE_INTERVAL = Duration.ofMillis(2);

  private static final int SLOWDOWN_FACTOR = 20;

  private final NbdDevice client;
  private final long start;
  private final RequestPacer pacer;
  private final AtomicLongArray sent = new AtomicLongArray(BLOCKS);
  private final AtomicLongArray acknowledged = new AtomicLongArray(BLOCKS);
  private final CompletableFuture<Optional<IOException>> completion;
  private volatile long count;
  private volatile boolean stopped;

  private SequenceNumberWriter(NbdDevice client, long start, Duration interval) {
    this.client = client;
    this.start = start;
    this.pacer = new RequestPacer(interval, interval.multipliedBy(SLOWDOWN_FACTOR));
    this.completion = CompletableFuture.supplyAsync(this::writeUntilStopped, Env.system().io());
  }

  /** Starts writing at the given offset. */
  static SequenceNumberWriter start(NbdDevice client, long start) {
    return start(client, start, WRITE_INTERVAL);
  }

  /** Starts writing at the given offset, with the given pause after each write. */
  static SequenceNumberWriter start(NbdDevice client, long start, Duration interval) {
    return new SequenceNumberWriter(client, start, interval);
  }

  private Optional<IOException> writeUntilStopped() {
    try {
      for (long number = 1; !stopped; number++) {
        int block = (int) (number * 7 % BLOCKS);
        sent.set(block, number);
        write(client, start, block, number);
        acknowledged.set(block, number);
        count = number;
        pacer.pause();
      }
      return Optional.empty();
    } catch (IOException e) {
      return Optional.of(e);
    }
  }

  /** Fills a block with a number. */
  static void write(BlockDevice device, long start, int block, long number) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(BLOCK);
    while (data.hasRemaining()) {
      data.putLong(number);
    }
    device.write(start + (long) block * BLOCK, data.flip(), WriteOption.NONE);
  }

  /** Returns the number of acknowledged writes. */
  long count() {
    pacer.speedUp();
    return count;
  }

  /**
   * Returns a future that completes when the writer stops, with the error that stopped it, if any.
   */
  CompletableFuture<Optional<IOException>> completion() {
    return completion;
  }

  /** Completes the write in flight and stops writing. */
  Optional<IOException> stop() {
    stopped = true;
    return completion.join();
  }

  /**
   * Checks that every sector holds either the last acknowledged write or the write that was in
   * flight after it.
   */
  void check(BlockDevice device) throws IOException {
    for (int block = 0; block < BLOCKS; block++) {
      ByteBuffer found = read(device, start, block);
      for (int at = 0; at < BLOCK; at += SECTOR) {
        long number = found.getLong(at);
        if (number != acknowledged.get(block) && number != sent.get(block)) {
          throw new AssertionError(
              "block %d holds write %d; %d was acknowledged and %d sent"
                  .formatted(block, number, acknowledged.get(block), sent.get(block)));
        }
      }
    }
  }

  static ByteBuffer read(BlockDevice device, long start, int block) throws IOException {
    ByteBuffer found = ByteBuffer.allocate(BLOCK);
    device.read(start + (long) block * BLOCK, found);
    return found.flip();
  }

  @Override
  public void close() throws IOException {
    stopped = true;
    client.close();
  }
}
