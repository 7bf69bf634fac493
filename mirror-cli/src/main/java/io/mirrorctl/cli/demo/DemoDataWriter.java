package io.mirrorctl.cli.demo;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A writer that copies data to the mirror, several blocks at a time. The writer tracks which blocks
 * have been sent and which blocks the mirror has acknowledged.
 */
final class DemoDataWriter {
  static final int BLOCK = 256 << 10;
  private static final int MAX_IN_FLIGHT = 4;

  private final DemoDataSource source;
  private final long bytes;
  private final Env env;
  private final BitSet sent = new BitSet();
  private final BitSet acknowledged = new BitSet();

  /** The total size of the acknowledged blocks. */
  private long acknowledgedBytes;

  /**
   * Creates the writer.
   *
   * @param bytes the number of bytes to write
   */
  DemoDataWriter(DemoDataSource source, long bytes, Env env) {
    this.source = source;
    this.bytes = bytes;
    this.env = env;
  }

  /** The destination of the data. */
  @FunctionalInterface
  interface Sink {
    /** Writes the bytes, and returns when they are acknowledged. */
    void write(long offset, ByteBuffer from) throws IOException;
  }

  /** Writes all blocks that have not been acknowledged yet. */
  void writeRemaining(Sink mirror) throws IOException {
    write(mirror, () -> {});
  }

  /**
   * Writes all unacknowledged blocks. Before all data has been written, {@code killer} kills a node
   * while writes are in flight.
   *
   * @param killAt the number of acknowledged bytes at which {@code killer} runs
   */
  void writeRemaining(Sink mirror, long killAt, Runnable killer) throws IOException {
    AtomicBoolean killed = new AtomicBoolean();
    write(
        mirror,
        () -> {
          if (acknowledgedBytes() >= killAt && killed.compareAndSet(false, true)) {
            killer.run();
          }
        });
  }

  /**
   * Writes through a node until {@code killer} kills that node, and returns normally when the kill
   * causes the writes to fail.
   */
  void writeUntilKilled(Sink mirror, long killAt, Runnable killer) throws IOException {
    AtomicBoolean killed = new AtomicBoolean();
    try {
      writeRemaining(
          mirror,
          killAt,
          () -> {
            killed.set(true);
            killer.run();
          });
    } catch (IOException e) {
      if (!killed.get()) {
        throw e;
      }
    }
  }

  /** Returns the number of bytes that the mirror has acknowledged. */
  synchronized long acknowledgedBytes() {
    return acknowledgedBytes;
  }

  /** Returns the number of bytes that were sent and never acknowledged. */
  synchronized long unacknowledgedBytes() {
    return sent.stream().filter(block -> !acknowledged.get(block)).mapToLong(this::length).sum();
  }

  /** Returns whether the data at this offset has been sent. */
  synchronized boolean isSent(long offset) {
    return sent.get((int) (offset / BLOCK));
  }

  /** Returns whether the mirror has acknowledged the data at this offset. */
  synchronized boolean isAcknowledged(long offset) {
    return acknowledged.get((int) (offset / BLOCK));
  }

  private long length(int block) {
    return Math.min(BLOCK, bytes - (long) block * BLOCK);
  }

  /** Returns the next block to send and marks it as sent, or returns -1 if there is none. */
  private synchronized int next() {
    int block = sent.nextClearBit(0);
    if ((long) block * BLOCK >= bytes) {
      return -1;
    }
    sent.set(block);
    return block;
  }

  private synchronized void acknowledge(int block) {
    acknowledged.set(block);
    acknowledgedBytes += length(block);
  }

  private void write(Sink mirror, Runnable afterEach) throws IOException {
    synchronized (this) {
      sent.and(acknowledged);
    }
    List<CompletableFuture<Void>> writers = new ArrayList<>();
    for (int i = 0; i < MAX_IN_FLIGHT; i++) {
      writers.add(CompletableFuture.runAsync(() -> writeBlocks(mirror, afterEach), env.io()));
    }
    Await.join(CompletableFuture.allOf(writers.toArray(CompletableFuture[]::new)));
  }

  private void writeBlocks(Sink mirror, Runnable afterEach) {
    ByteBuffer buffer = ByteBuffer.allocateDirect(BLOCK);
    for (int block = next(); block >= 0; block = next()) {
      try {
        long units = Math.ceilDiv(length(block), (long) DemoDataSource.UNIT_BYTES);
        buffer.clear().limit((int) units * DemoDataSource.UNIT_BYTES);
        source.read((long) block * BLOCK, buffer);
        mirror.write((long) block * BLOCK, buffer.flip());
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
      acknowledge(block);
      afterEach.run();
    }
  }
}
