package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Loop;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;

/**
 * The event loop of a simulated node. Every task takes a small amount of virtual time, so that the
 * tasks of different nodes interleave.
 */
final class SimulatedEventLoop implements Loop {
  private static final long MAX_TASK_NANOS = 20_000;

  private final SimulatedNode node;
  private final Simulation simulation;
  private final Deque<Runnable> tasks = new ArrayDeque<>();
  private boolean scheduled;
  private boolean closed;
  private boolean current;

  SimulatedEventLoop(SimulatedNode node, Simulation simulation) {
    this.node = node;
    this.simulation = simulation;
  }

  @Override
  public void execute(Runnable task) {
    if (!closed) {
      tasks.add(task);
      wake();
    }
  }

  void wake() {
    if (!scheduled && node.loopMayRun() && !tasks.isEmpty()) {
      scheduled = true;
      simulation.afterNanos(simulation.randomBetween(0, MAX_TASK_NANOS), this::runOne);
    }
  }

  private void runOne() {
    scheduled = false;
    if (node.loopMayRun() && !tasks.isEmpty()) {
      Runnable task = tasks.remove();
      current = true;
      try {
        task.run();
      } catch (RuntimeException | Error e) {
        throw new Simulation.RunFailure("%s, node %s: %s".formatted(simulation, node, e), e);
      } finally {
        current = false;
      }
      wake();
    }
  }

  @Override
  public Timer after(Duration delay, Runnable task) {
    var timer = new SimulatedTimer();
    simulation.afterNanos(
        node.trueNanos(delay),
        () ->
            execute(() -> {
              if (!timer.cancelled) {
                task.run();
              }
            }));
    return timer;
  }

  private static final class SimulatedTimer implements Timer {
    private boolean cancelled;

    @Override
    public void cancel() {
      cancelled = true;
    }
  }

  @Override
  public boolean isCurrent() {
    return current;
  }

  /** Closes the loop. Tasks that are already queued still run, unless the node was killed. */
  @Override
  public void close() {
    closed = true;
    if (node.isKilled()) {
      tasks.clear();
    }
  }
}
