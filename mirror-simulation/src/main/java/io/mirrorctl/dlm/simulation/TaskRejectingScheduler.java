package io.mirrorctl.dlm.simulation;

import java.util.concurrent.Callable;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * A timer that has no thread and rejects every task. A simulated node must schedule delayed work on
 * its event loop instead.
 */
final class TaskRejectingScheduler extends ScheduledThreadPoolExecutor {
  private final String node;

  TaskRejectingScheduler(String node) {
    super(0);
    this.node = node;
  }

  private UnsupportedOperationException refusal() {
    return new UnsupportedOperationException(
        "node %s: a simulation must schedule delayed tasks with Loop.after".formatted(node));
  }

  @Override
  public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
    throw refusal();
  }

  @Override
  public <V> ScheduledFuture<V> schedule(Callable<V> task, long delay, TimeUnit unit) {
    throw refusal();
  }

  @Override
  public ScheduledFuture<?> scheduleAtFixedRate(
      Runnable task, long initialDelay, long period, TimeUnit unit) {
    throw refusal();
  }

  @Override
  public ScheduledFuture<?> scheduleWithFixedDelay(
      Runnable task, long initialDelay, long delay, TimeUnit unit) {
    throw refusal();
  }
}
