package io.mirrorctl.dlm.simulation;

import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Delayed;
import java.util.concurrent.Executor;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** A scheduled executor that uses the clock of a simulated node and has no thread of its own. */
final class SimulatedTimer extends ScheduledThreadPoolExecutor {
  private final SimulatedNode node;
  private final Simulation simulation;
  private final Executor threads;

  SimulatedTimer(SimulatedNode node, Simulation simulation, Executor threads) {
    super(0);
    this.node = node;
    this.simulation = simulation;
    this.threads = threads;
  }

  @Override
  public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
    return schedule(
        () -> {
          task.run();
          return null;
        },
        delay,
        unit);
  }

  @Override
  public <V> ScheduledFuture<V> schedule(Callable<V> task, long delay, TimeUnit unit) {
    var future = new ScheduledResult<V>();
    start(unit.toNanos(delay), future, () -> future.run(task));
    return future;
  }

  private void start(long nanos, ScheduledResult<?> future, Runnable task) {
    simulation.afterNanos(
        node.trueNanos(nanos),
        () ->
            node.runInProcess(() -> {
              if (!future.isDone()) {
                threads.execute(task);
              }
            }));
  }

  @Override
  public ScheduledFuture<?> scheduleWithFixedDelay(
      Runnable task, long initialDelay, long delay, TimeUnit unit) {
    var future = new ScheduledResult<Void>();
    repeat(task, unit.toNanos(initialDelay), unit.toNanos(delay), future);
    return future;
  }

  private void repeat(Runnable task, long first, long delay, ScheduledResult<Void> future) {
    start(
        first,
        future,
        () -> {
          task.run();
          repeat(task, delay, delay, future);
        });
  }

  @Override
  public ScheduledFuture<?> scheduleAtFixedRate(
      Runnable task, long initialDelay, long period, TimeUnit unit) {
    throw new UnsupportedOperationException(
        "the simulation does not support fixed-rate scheduling");
  }

  private static final class ScheduledResult<V> extends CompletableFuture<V>
      implements ScheduledFuture<V> {
    private void run(Callable<V> task) {
      try {
        complete(task.call());
      } catch (Exception e) {
        completeExceptionally(e);
      }
    }

    @Override
    public long getDelay(TimeUnit unit) {
      throw new UnsupportedOperationException("simulated tasks do not support getDelay");
    }

    @Override
    public int compareTo(Delayed other) {
      throw new UnsupportedOperationException("simulated tasks do not support compareTo");
    }
  }
}
