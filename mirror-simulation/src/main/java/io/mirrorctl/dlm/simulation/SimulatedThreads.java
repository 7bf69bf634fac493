package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Await;
import java.time.Duration;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * An executor that provides the threads of a simulated node, for code that blocks. Each thread is a
 * virtual thread. The simulation resumes these threads one at a time on its own thread, in an order
 * that the seed determines. Because the threads are virtual threads, locks, conditions and futures
 * work unchanged.
 *
 * <p>Code that runs on these threads must read the time from {@link io.mirrorctl.core.env.Env},
 * because JDK timeouts use the real clock. The code must also never wait while it holds a monitor.
 */
final class SimulatedThreads implements Executor {
  /** The maximum time that a thread waits for a processor, in nanoseconds. */
  private static final long MAX_SCHEDULING_DELAY_NANOS = 20_000;

  /**
   * The maximum time to wait for a monitor, in real seconds. No thread should hold a monitor this
   * long.
   */
  private static final int MONITOR_TIMEOUT_SECONDS = 60;

  private final SimulatedNode node;
  private final Simulation simulation;

  /**
   * The queue through which a virtual thread is resumed after it has blocked on a monitor. The
   * thread's continuation is added to the queue when the thread gets the monitor.
   */
  private final BlockingQueue<Runnable> unblocked = new ArrayBlockingQueue<>(1);

  SimulatedThreads(SimulatedNode node, Simulation simulation) {
    this.node = node;
    this.simulation = simulation;
  }

  /** Runs the task on a thread of its own. */
  @Override
  public void execute(Runnable task) {
    new ThreadScheduler(() -> run(task)).thread.start();
  }

  private void run(Runnable task) {
    try {
      Await.runWith(this::await, task);
    } catch (RuntimeException | Error e) {
      simulation.fail(new AssertionError("node %s: %s".formatted(node, e), e));
    }
  }

  private void await(Future<?> future, Duration timeout)
      throws InterruptedException, TimeoutException {
    if (future.isDone()) {
      return;
    }
    var wakeUp = new CountDownLatch(1);
    var _ = ((CompletionStage<?>) future).whenComplete((_, _) -> wakeUp.countDown());
    simulation.afterNanos(node.trueNanos(timeout), wakeUp::countDown);
    wakeUp.await();
    if (!future.isDone()) {
      throw new TimeoutException();
    }
  }

  private final class ThreadScheduler implements Executor {
    private final Thread thread;

    ThreadScheduler(Runnable task) {
      thread = VirtualThreadInternals.unstarted(this, task);
    }

    /**
     * Schedules the thread to resume. This method is called by whichever code unblocks the thread.
     */
    @Override
    public void execute(Runnable continuation) {
      if (VirtualThreadInternals.isAtMonitor(thread)) {
        unblocked.add(continuation);
      } else {
        simulation.checkOwnerThread(VirtualThreadInternals.carrier());
        simulation.afterNanos(
            simulation.randomBetween(0, MAX_SCHEDULING_DELAY_NANOS),
            () -> node.runInProcess(() -> resume(continuation)));
      }
    }

    /**
     * Resumes the thread. The thread may block briefly on a Java monitor that is held outside this
     * simulation, by another simulation or by a JDK thread. For example, the thread can block on
     * the monitor of the buffer pool. This method waits for the monitor without advancing the
     * simulation, so that other activity in the process cannot affect a run.
     */
    private void resume(Runnable continuation) {
      continuation.run();
      while (VirtualThreadInternals.isAtMonitor(thread)) {
        Runnable next = awaitMonitor();
        if (next == null) {
          simulation.fail(
              new AssertionError(
                  "node %s: a thread is waiting while it holds a monitor that %s needs"
                      .formatted(node, thread)));
          return;
        }
        next.run();
      }
    }

    private Runnable awaitMonitor() {
      try {
        return unblocked.poll(MONITOR_TIMEOUT_SECONDS, TimeUnit.SECONDS);
      } catch (InterruptedException e) {
        throw new IllegalStateException("a simulation must not be interrupted", e);
      }
    }
  }
}
