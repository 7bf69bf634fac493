package io.mirrorctl.core.env;

import java.time.Duration;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Counts the unfinished background tasks of some components, so that their owner can wait for the
 * tasks when it stops.
 *
 * <p>Threading: any thread.
 */
public final class PendingTasks {
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private int count;

  public PendingTasks(Env env) {
    this.env = env;
  }

  /** Returns an environment whose tasks on {@link Env#io} are counted. */
  public Env env() {
    return new Env(
        env.ticker(), env.wallClock(), env.random(), this::execute, env.timer(), env.loops());
  }

  /**
   * Works like {@link Env#ioWhenPossible}, and counts the task even while it waits for a thread.
   */
  public void start(Runnable task) {
    add(1);
    env.ioWhenPossible(() -> runCounted(task));
  }

  private void runCounted(Runnable task) {
    try {
      task.run();
    } finally {
      add(-1);
    }
  }

  private void execute(Runnable task) {
    boolean submitted = false;
    add(1);
    try {
      env.io().execute(() -> runCounted(task));
      submitted = true;
    } finally {
      if (!submitted) {
        add(-1);
      }
    }
  }

  private void add(int tasks) {
    lock.lock();
    try {
      count += tasks;
      changed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits until all tasks have ended, including those that they start.
   *
   * @return false after a timeout or an interrupt, which remains set
   */
  public boolean awaitIdle(Duration timeout) {
    long deadline = env.ticker().read() + timeout.toNanos();
    lock.lock();
    try {
      for (long left = timeout.toNanos();
          count > 0 && left > 0;
          left = deadline - env.ticker().read()) {
        env.await(lock, changed, left);
      }
      return count == 0;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return false;
    } finally {
      lock.unlock();
    }
  }
}
