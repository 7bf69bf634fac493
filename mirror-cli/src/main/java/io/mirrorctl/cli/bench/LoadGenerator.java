package io.mirrorctl.cli.bench;

import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.IoCompletionGroup;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.random.RandomGenerator;

/**
 * A load generator that runs one workload against a device. It submits requests in the same way
 * that a node submits its clients' requests. Requests that can start without blocking are submitted
 * as a batch, and the others run on separate threads.
 *
 * <p>Threading: one thread calls {@link #run}, once.
 */
final class LoadGenerator {
  private final BlockDevice device;
  private final long bytes;
  private final MirrorBenchmark.Workload load;
  private final RandomGenerator random;
  private final Env env;
  private final Thread caller = Thread.currentThread();
  private final Runnable wakeCaller;

  /** The buffers whose requests have completed. */
  private final Queue<ByteBuffer> freeBuffers = new ConcurrentLinkedQueue<>();

  private final AtomicReference<IOException> failure = new AtomicReference<>();
  private final Batch batch =
      AioEngine.ofProcess().map(AioEngine::blockingBatch).orElseGet(Batch::withoutFiles);

  /**
   * The maximum time that the calling thread waits for I/O completions. If no request completes in
   * this time, another thread handles the completions.
   */
  private static final long COMPLETION_WAIT_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  /**
   * Whether the thread that called {@link #run} still has to collect the completions of submitted
   * requests.
   */
  private boolean hasPendingCompletions;

  /**
   * Creates the generator.
   *
   * @param bytes the number of bytes of the device that are used
   */
  LoadGenerator(
      BlockDevice device,
      long bytes,
      MirrorBenchmark.Workload load,
      RandomGenerator random,
      Env env) {
    this.device = device;
    this.bytes = bytes;
    this.load = load;
    this.random = random;
    this.env = env;
    this.wakeCaller = () -> LockSupport.unpark(caller);
  }

  /**
   * Issues requests until the given time, and waits for all of them to complete. Returns the number
   * of requests, which is at least one.
   */
  long run(long deadlineMillis) throws IOException {
    for (int i = 0; i < load.queueDepth(); i++) {
      freeBuffers.add(MirrorBenchmark.randomBuffer(load.bytes(), random));
    }
    long issued = 0;
    do {
      issued += issue();
    } while (env.millis() < deadlineMillis && failure.get() == null);
    for (int i = 0; i < load.queueDepth(); i++) {
      AlignedBuffers.shared().release(awaitFree());
    }
    while (hasPendingCompletions) {
      hasPendingCompletions = batch.submitAndDeliverSome(COMPLETION_WAIT_NANOS);
    }
    if (failure.get() != null) {
      throw failure.get();
    }
    return issued;
  }

  /**
   * Waits for a free buffer, starts a request with each free buffer, and returns the number of
   * requests started.
   */
  private int issue() {
    int issued = 0;
    ByteBuffer data = awaitFree();
    while (data != null) {
      long offset = random.nextLong(bytes / load.bytes()) * load.bytes();
      issue(offset, data.clear().limit(load.bytes()));
      // Some requests may already have completed.
      data = ++issued < load.queueDepth() ? freeBuffers.poll() : null;
    }
    hasPendingCompletions = batch.submitAndDeliverSome(COMPLETION_WAIT_NANOS);
    return issued;
  }

  private void issue(long offset, ByteBuffer data) {
    Consumer<Transfer.Outcome> completion =
        outcome -> {
          if (outcome.equals(Transfer.Outcome.DONE)) {
            onComplete(data);
          } else {
            // Retry with a blocking call, which either succeeds or reports the error.
            env.io().execute(() -> execute(offset, data));
          }
        };
    boolean started =
        switch (load.kind()) {
          case READ -> device.start(batch, offset, data, Transfer.read(completion));
          case WRITE -> device.start(batch, offset, data, Transfer.write(false, completion));
          case WRITE_AND_FLUSH -> false;
        };
    if (!started && load.queueDepth() == 1) {
      execute(offset, data);
    } else if (!started) {
      env.io().execute(() -> execute(offset, data));
    }
  }

  private void execute(long offset, ByteBuffer data) {
    try {
      data.clear().limit(load.bytes());
      if (load.kind() == MirrorBenchmark.Workload.Kind.READ) {
        device.read(offset, data);
      } else {
        device.write(offset, data);
      }
      if (load.kind() == MirrorBenchmark.Workload.Kind.WRITE_AND_FLUSH) {
        device.flush();
      }
    } catch (IOException e) {
      failure.compareAndSet(null, e);
    } finally {
      onComplete(data);
    }
  }

  private void onComplete(ByteBuffer data) {
    freeBuffers.add(data);
    IoCompletionGroup.defer(wakeCaller);
  }

  private ByteBuffer awaitFree() {
    boolean interrupted = false;
    ByteBuffer data = freeBuffers.poll();
    while (data == null) {
      if (hasPendingCompletions) {
        hasPendingCompletions = batch.submitAndDeliverSome(COMPLETION_WAIT_NANOS);
      } else {
        LockSupport.park(this);
        // Clear the interrupt status, because park does not block while it is set.
        interrupted |= Thread.interrupted();
      }
      data = freeBuffers.poll();
    }
    if (interrupted) {
      caller.interrupt();
    }
    return data;
  }
}
