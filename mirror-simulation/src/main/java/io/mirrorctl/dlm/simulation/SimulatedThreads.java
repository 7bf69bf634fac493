package io.mirrorctl.dlm.simulation;

import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;

/**
 * The threads of a node, for code that blocks: each is a virtual thread that the simulation
 * continues, one at a time on its own thread, in an order that comes from the seed. So locks,
 * conditions and futures work as they are.
 *
 * <p>Two things are left to the code that runs here: it gets its time from {@link
 * io.mirrorctl.core.env.Env}, as a time-out of the JDK goes by the true clock, and it never waits
 * while it holds a monitor.
 */
final class SimulatedThreads implements Executor {
  /** The most that a thread waits for a processor, in nanoseconds. */
  private static final long LONGEST_WAIT = 20_000;

  /** True seconds for which nobody holds a monitor. */
  private static final int LONGEST_MONITOR = 60;

  private final SimulatedNode node;
  private final Simulation simulation;

  /** Where a thread goes on that has been given the monitor that it waited for. */
  private final BlockingQueue<Runnable> unblocked = new ArrayBlockingQueue<>(1);

  SimulatedThreads(SimulatedNode node, Simulation simulation) {
    this.node = node;
    this.simulation = simulation;
  }

  /** Runs the task on a thread of its own. */
  @Override
  public void execute(Runnable task) {
    new Carried(() -> run(task)).thread.start();
  }

  private void run(Runnable task) {
    try {
      task.run();
    } catch (RuntimeException | Error e) {
      simulation.fail(new AssertionError("node %s: %s".formatted(node, e), e));
    }
  }

  private final class Carried implements Executor {
    private final Thread thread;

    Carried(Runnable task) {
      thread = VirtualThreads.unstarted(this, task);
    }

    /** The thread can go on; called by the code that unblocked it. */
    @Override
    public void execute(Runnable continuation) {
      if (VirtualThreads.isAtMonitor(thread)) {
        unblocked.add(continuation);
      } else {
        simulation.checkOwn(VirtualThreads.carrier());
        simulation.afterNanos(
            simulation.between(0, LONGEST_WAIT), () -> node.inProcess(() -> goOn(continuation)));
      }
    }

    /**
     * Monitors are shared with other simulations and with the JDK's own threads, as that of the
     * pool of buffers, and held for a moment: the thread gets them here and now, as if they had
     * been free, so that nothing of a life depends on what else goes on.
     */
    private void goOn(Runnable continuation) {
      continuation.run();
      while (VirtualThreads.isAtMonitor(thread)) {
        Runnable next = afterMonitor();
        if (next == null) {
          simulation.fail(
              new AssertionError(
                  "node %s: something waits with a monitor held that %s wants"
                      .formatted(node, thread)));
          return;
        }
        next.run();
      }
    }

    private Runnable afterMonitor() {
      try {
        return unblocked.poll(LONGEST_MONITOR, TimeUnit.SECONDS);
      } catch (InterruptedException e) {
        throw new IllegalStateException("nobody interrupts a simulation", e);
      }
    }
  }
}
