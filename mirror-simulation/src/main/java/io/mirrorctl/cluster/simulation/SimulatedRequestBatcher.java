package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * A driver that starts the client requests of a simulated node in batches, as the reader thread of
 * a connection does. It adds the available requests to a batch and submits them together, sometimes
 * after a delay. A second thread reports the completions.
 */
final class SimulatedRequestBatcher {
  private static final long SHORT_DELAY_NANOS = 50_000;

  /**
   * A long delay in nanoseconds, which simulates a reader thread that is delayed by other
   * processes.
   */
  private static final long LONG_DELAY_NANOS = 5_000_000;

  private final Env env;
  private final Simulation simulation;
  private final BooleanSupplier isLeased;
  private final Loop reader;
  private final Loop completionLoop;
  private final Batch batch = Batch.withoutFiles();
  private boolean submitScheduled;

  /** Whether the node had no lease when the current disk request completed. */
  private boolean completedWithoutLease;

  /**
   * Creates a batcher for one node.
   *
   * @param isLeased reports whether the node has a lease
   */
  SimulatedRequestBatcher(Env env, Simulation simulation, BooleanSupplier isLeased) {
    this.env = env;
    this.simulation = simulation;
    this.isLeased = isLeased;
    this.reader = env.loops().start("requests", (_, _) -> {});
    this.completionLoop = env.loops().start("ends", (_, _) -> {});
  }

  /**
   * Starts a read or write as part of the next batch, or on a separate thread if it would block.
   *
   * @param buffer the data buffer, whose position is not changed
   */
  void add(
      BlockDevice device,
      long offset,
      ByteBuffer buffer,
      boolean write,
      boolean durable,
      CompletableFuture<Void> response) {
    Runnable runBlocking =
        () ->
            env.io()
                .execute(() ->
                    complete(response, run(device, offset, buffer.duplicate(), write, durable)));
    Consumer<Transfer.Outcome> completion =
        outcome -> {
          checkLeaseHeld(outcome);
          if (!write && outcome.equals(Transfer.Outcome.UNFINISHED)) {
            runBlocking.run(); // The array has read more than the request, and has met an error.
          } else {
            complete(response, outcome);
          }
        };
    Transfer transfer = write ? Transfer.write(durable, completion) : Transfer.read(completion);
    reader.execute(() -> {
      if (device.start(batch, offset, buffer, transfer)) {
        submitSoon();
      } else {
        runBlocking.run();
      }
    });
  }

  private void submitSoon() {
    if (!submitScheduled) {
      submitScheduled = true;
      long maxDelay = simulation.random().nextInt(3) == 0 ? LONG_DELAY_NANOS : SHORT_DELAY_NANOS;
      var _ = reader.after(Duration.ofNanos(simulation.randomBetween(0, maxDelay)), this::submit);
    }
  }

  private void submit() {
    submitScheduled = false;
    batch.submit();
  }

  private static Transfer.Outcome run(
      BlockDevice device, long offset, ByteBuffer buffer, boolean write, boolean durable) {
    try {
      if (write) {
        device.write(offset, buffer, durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
      } else {
        device.read(offset, buffer);
      }
      return Transfer.Outcome.DONE;
    } catch (IOException e) {
      return new Transfer.Failed(new DeviceException(DeviceException.kindOf(e), e.getMessage(), e));
    }
  }

  private void complete(CompletableFuture<Void> response, Transfer.Outcome outcome) {
    if (outcome.equals(Transfer.Outcome.DONE)) {
      response.complete(null);
    } else if (outcome instanceof Transfer.Failed(DeviceException cause)) {
      response.completeExceptionally(cause);
    } else {
      simulation.fail(
          new AssertionError(
              "an array completed a request with the unexpected outcome " + outcome));
    }
  }

  /** Reports the completion of a request that was started on a disk. */
  void reportCompletion(Runnable completion) {
    completionLoop.execute(() -> {
      completedWithoutLease = !isLeased.getAsBoolean();
      completion.run();
    });
  }

  /**
   * Checks that a client receives the result of a request only while its node has a lease. A node
   * without a lease must withhold the result until it has a lease again.
   */
  private void checkLeaseHeld(Transfer.Outcome outcome) {
    if (outcome.equals(Transfer.Outcome.DONE)
        && completionLoop.isCurrent()
        && completedWithoutLease
        && !isLeased.getAsBoolean()) {
      simulation.fail(
          new AssertionError(
              "I4: a client received the result of a request that completed without a lease"));
    }
  }
}
