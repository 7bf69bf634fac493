package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * The contract tests for every device that starts transfers through {@link BlockDevice#start}. A
 * test class extends this class and opens a fresh, writable device of at least {@link #BLOCKS}
 * blocks.
 */
public abstract class TransferContract {
  protected static final int BLOCK = 4096;
  protected static final int BLOCKS = 256;

  @TempDir protected Path directory;
  private final BlockingQueue<Transfer.Outcome> outcomes = new LinkedBlockingQueue<>();
  private final List<Closeable> resources = new ArrayList<>();
  private AioEngine aioEngine;
  private Batch batch;
  private BlockDevice device;

  /** Opens the device; the suite closes it after each test. */
  protected abstract BlockDevice open() throws Exception;

  @BeforeEach
  void openTheDevice() throws Exception {
    aioEngine = AioEngine.start(Env.system());
    batch = aioEngine.batch();
    device = open();
    device.write(0, filled(BLOCK * BLOCKS, 1));
    device.flush();
  }

  @AfterEach
  void closeEverything() throws Exception {
    aioEngine.close();
    if (device != null) {
      device.close();
    }
    while (!resources.isEmpty()) {
      resources.removeLast().close();
    }
  }

  /**
   * Registers a resource that the device depends on. Such resources are closed after the device, in
   * reverse order.
   */
  protected final <T extends Closeable> T closeAfterTest(T resource) {
    resources.add(resource);
    return resource;
  }

  /** Returns the device of the running test. */
  protected final BlockDevice device() {
    return device;
  }

  protected final AioEngine aioEngine() {
    return aioEngine;
  }

  protected final Batch batch() {
    return batch;
  }

  /**
   * Returns the outcomes of the transfers created by {@link #read} and {@link #write}, in order.
   */
  protected final BlockingQueue<Transfer.Outcome> outcomes() {
    return outcomes;
  }

  protected static ByteBuffer filled(int bytes, int value) {
    ByteBuffer buffer = AlignedBuffers.shared().acquire(bytes);
    while (buffer.hasRemaining()) {
      buffer.put((byte) value);
    }
    return buffer.flip();
  }

  protected Transfer write() {
    return new Transfer.Write(false) {
      @Override
      public void ended(Outcome outcome) {
        outcomes.add(outcome);
      }
    };
  }

  protected Transfer read() {
    return new Transfer.Read() {
      @Override
      public void ended(Outcome outcome) {
        outcomes.add(outcome);
      }
    };
  }

  protected void awaitDone(int transfers) throws InterruptedException {
    for (int i = 0; i < transfers; i++) {
      assertThat(outcomes.take()).isEqualTo(Transfer.Outcome.DONE);
    }
  }

  @Test
  void batchedWritesAreReadBackInABatch() throws Exception {
    for (int i = 0; i < 64; i++) {
      assertThat(device.start(batch, (long) i * BLOCK, filled(BLOCK, i), write())).isTrue();
    }
    assertThat(outcomes).isEmpty();
    batch.submit();
    awaitDone(64);

    Map<Integer, ByteBuffer> read = new HashMap<>();
    for (int i = 0; i < 64; i++) {
      read.put(i, AlignedBuffers.shared().acquire(BLOCK));
      assertThat(device.start(batch, (long) i * BLOCK, read.get(i), read())).isTrue();
    }
    batch.submit();
    awaitDone(64);
    read.forEach((i, into) -> assertThat(into).isEqualTo(filled(BLOCK, i)));
  }

  @Test
  void otherRequestsDoNotSubmitAPendingBatch() throws Exception {
    assertThat(device.start(batch, 0, filled(BLOCK, 5), write())).isTrue();
    Batch other = aioEngine.batch();
    assertThat(device.start(other, BLOCK, filled(BLOCK, 6), write())).isTrue();
    other.submit();
    awaitDone(1);
    device.write(2 * BLOCK, filled(BLOCK, 7));
    ByteBuffer readBack = AlignedBuffers.shared().acquire(BLOCK);
    device.read(0, readBack);
    assertThat(readBack.flip()).isEqualTo(filled(BLOCK, 1));
    assertThat(outcomes).isEmpty();

    batch.submit();
    awaitDone(1);
    device.read(0, readBack.clear());
    assertThat(readBack.flip()).isEqualTo(filled(BLOCK, 5));
  }

  /**
   * Each thread has its own batch. Queue entries are reused many times, and completions arrive in
   * any order.
   */
  @Tag("slow")
  @Test
  void concurrentThreadsReadTheirLastWrites() throws Exception {
    int threads = 4;
    byte[] last = new byte[BLOCKS];
    Arrays.fill(last, (byte) 1);
    var busy = new AtomicIntegerArray(BLOCKS);
    var ended = new AtomicInteger();
    var all = new CountDownLatch(threads);
    for (int thread = 0; thread < threads; thread++) {
      int threadIndex = thread;
      Thread _ =
          Thread.ofPlatform()
              .start(() -> {
                writeRandomBlocks(threadIndex, threads, last, busy, ended);
                all.countDown();
              });
    }
    all.await();
    assertThat(ended.get()).isEqualTo(threads * 2_000);
    ByteBuffer readBack = AlignedBuffers.shared().acquire(BLOCK * BLOCKS);
    device.read(0, readBack);
    for (int block = 0; block < BLOCKS; block++) {
      assertThat(readBack.get(block * BLOCK)).isEqualTo(last[block]);
      assertThat(readBack.get(block * BLOCK + BLOCK - 1)).isEqualTo(last[block]);
    }
  }

  private void writeRandomBlocks(
      int threadIndex, int threads, byte[] last, AtomicIntegerArray busy, AtomicInteger ended) {
    var random = new Random(threadIndex);
    Batch threadBatch = aioEngine.batch();
    var permits = new Semaphore(16);
    for (int started = 0; started < 2_000; started++) {
      int block = random.nextInt(BLOCKS / threads) * threads + threadIndex;
      if (!permits.tryAcquire()) {
        threadBatch.submit();
        permits.acquireUninterruptibly();
      }
      while (!busy.compareAndSet(block, 0, 1)) {
        threadBatch.submit();
        Thread.onSpinWait();
      }
      last[block] = (byte) random.nextInt();
      ByteBuffer buffer = filled(BLOCK, last[block]);
      boolean durable = started % 16 == 0;
      Transfer transfer =
          new Transfer.Write(durable) {
            @Override
            public void ended(Outcome outcome) {
              if (outcome.equals(Outcome.DONE)) {
                ended.incrementAndGet();
              }
              AlignedBuffers.shared().release(buffer);
              busy.set(block, 0);
              permits.release();
            }
          };
      if (!device.start(threadBatch, (long) block * BLOCK, buffer, transfer)) {
        throw new AssertionError("no room");
      }
    }
    threadBatch.submit();
    permits.acquireUninterruptibly(16);
  }

  @Test
  void aTransferThatMayNoLongerBeginIsNotSubmitted() throws Exception {
    Transfer forbidden =
        new Transfer.Forwarded(write()) {
          @Override
          public boolean mayBegin() {
            return false;
          }

          @Override
          public void ended(Outcome outcome) {
            passed.ended(outcome);
          }
        };
    assertThat(device.start(batch, 0, filled(BLOCK, 9), forbidden)).isTrue();
    assertThat(device.start(batch, BLOCK, filled(BLOCK, 9), write())).isTrue();

    batch.submit();

    assertThat(List.of(outcomes.take(), outcomes.take()))
        .containsExactlyInAnyOrder(Transfer.Outcome.DONE, Transfer.Outcome.UNFINISHED);
    ByteBuffer readBack = AlignedBuffers.shared().acquire(2 * BLOCK);
    device.read(0, readBack);
    assertThat(readBack.get(0)).isEqualTo((byte) 1);
    assertThat(readBack.get(BLOCK)).isEqualTo((byte) 9);
  }

  @Test
  void aDeviceClosesAfterItsStartedTransfers() throws Exception {
    assertThat(device.start(batch, 0, filled(BLOCK, 5), write())).isTrue();
    var closed = new CountDownLatch(1);
    Thread closer =
        Thread.ofPlatform()
            .start(() -> {
              try {
                device.close();
                closed.countDown();
              } catch (IOException e) {
                throw new AssertionError(e);
              }
            });
    while (closer.getState() != Thread.State.WAITING) {
      Thread.onSpinWait();
    }
    assertThat(device.start(batch, 0, filled(BLOCK, 6), write())).isFalse();
    assertThat(closed.getCount()).isOne();

    batch.submit();

    closed.await();
    awaitDone(1);
  }

  @Test
  void anInvalidTransferIsNotStarted() {
    ByteBuffer good = filled(BLOCK, 1);
    for (long offset : List.of(-4096L, 1L, (long) BLOCK * BLOCKS, Long.MAX_VALUE)) {
      assertThat(device.start(batch, offset, good, write())).isFalse();
    }
    assertThat(device.start(batch, 0, good.limit(100), write())).isFalse();
    assertThat(device.start(batch, 0, good.limit(0), write())).isFalse();
    batch.submit();
    assertThat(outcomes).isEmpty();
  }
}
