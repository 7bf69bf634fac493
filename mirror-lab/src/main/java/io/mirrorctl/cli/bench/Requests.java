package io.mirrorctl.cli.bench;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.Burst;
import io.mirrorctl.core.block.Submissions;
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
 * Keeps requests of one load under way on a device, as a node does for its clients: those that can
 * begin without waiting begin together, the others run on threads.
 *
 * <p>Threading: one thread calls {@link #run}, once.
 */
final class Requests {
  private final BlockDevice device;
  private final long bytes;
  private final Bench.Load load;
  private final RandomGenerator random;
  private final Env env;
  private final Thread caller = Thread.currentThread();
  private final Runnable wakingUp;

  /** Buffers whose request has ended. */
  private final Queue<ByteBuffer> free = new ConcurrentLinkedQueue<>();

  private final AtomicReference<IOException> failure = new AtomicReference<>();
  private final Batch batch =
      Submissions.ofProcess().map(Submissions::batchThatMayWait).orElseGet(Batch::withoutFiles);

  /** Few requests take longer; another thread waits for those. */
  private static final long PATIENCE_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  /** Whether the batch has completions left to report. */
  private boolean telling;

  /**
   * @param bytes of the device that are used
   */
  Requests(BlockDevice device, long bytes, Bench.Load load, RandomGenerator random, Env env) {
    this.device = device;
    this.bytes = bytes;
    this.load = load;
    this.random = random;
    this.env = env;
    this.wakingUp = () -> LockSupport.unpark(caller);
  }

  /** Returns how many have begun by this time, at least one, when all of them have ended. */
  long run(long untilMillis) throws IOException {
    for (int i = 0; i < load.atOnce(); i++) {
      free.add(Bench.buffer(load.bytes(), random));
    }
    long begun = 0;
    do {
      begun += begin();
    } while (env.millis() < untilMillis && failure.get() == null);
    for (int i = 0; i < load.atOnce(); i++) {
      AlignedBuffers.shared().release(awaitFree());
    }
    while (telling) {
      telling = batch.submitAndTellSome(PATIENCE_NANOS);
    }
    if (failure.get() != null) {
      throw failure.get();
    }
    return begun;
  }

  /** Begins a request with each free buffer, as soon as there is one; returns how many. */
  private int begin() {
    int begun = 0;
    ByteBuffer data = awaitFree();
    while (data != null) {
      long at = random.nextLong(bytes / load.bytes()) * load.bytes();
      begin(at, data.clear().limit(load.bytes()));
      data = ++begun < load.atOnce() ? free.poll() : null; // some may have ended already
    }
    telling = batch.submitAndTellSome(PATIENCE_NANOS);
    return begun;
  }

  private void begin(long at, ByteBuffer data) {
    Consumer<Transfer.Outcome> end =
        outcome -> {
          if (outcome.equals(Transfer.Outcome.DONE)) {
            ended(data);
          } else {
            env.io().execute(() -> execute(at, data)); // or it says why not
          }
        };
    boolean started =
        switch (load.kind()) {
          case READ -> device.start(batch, at, data, Transfer.read(end));
          case WRITE -> device.start(batch, at, data, Transfer.write(false, end));
          case WRITE_AND_FLUSH -> false;
        };
    if (!started && load.atOnce() == 1) {
      execute(at, data);
    } else if (!started) {
      env.io().execute(() -> execute(at, data));
    }
  }

  private void execute(long at, ByteBuffer data) {
    try {
      data.clear().limit(load.bytes());
      if (load.kind() == Bench.Load.Kind.READ) {
        device.read(at, data);
      } else {
        device.write(at, data);
      }
      if (load.kind() == Bench.Load.Kind.WRITE_AND_FLUSH) {
        device.flush();
      }
    } catch (IOException e) {
      failure.compareAndSet(null, e);
    } finally {
      ended(data);
    }
  }

  private void ended(ByteBuffer data) {
    free.add(data);
    Burst.afterwards(wakingUp);
  }

  private ByteBuffer awaitFree() {
    boolean interrupted = false;
    ByteBuffer data = free.poll();
    while (data == null) {
      if (telling) {
        telling = batch.submitAndTellSome(PATIENCE_NANOS);
      } else {
        LockSupport.park(this);
        interrupted |= Thread.interrupted(); // else it would not wait any more
      }
      data = free.poll();
    }
    if (interrupted) {
      caller.interrupt();
    }
    return data;
  }
}
