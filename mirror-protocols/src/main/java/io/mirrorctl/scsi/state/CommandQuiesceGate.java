package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * A barrier that counts the running SCSI commands of a logical unit and blocks new ones during a
 * change to the unit's {@link LunRecord}.
 *
 * <p>Threading: safe to call from any thread, but only one thread at a time may close the barrier.
 */
final class CommandQuiesceGate {
  /**
   * The maximum time to wait for running commands to end. This limits how long an unresponsive disk
   * can block new commands.
   */
  private static final long DRAIN_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(5);

  private final Env env;

  /**
   * The lock to which the {@code opened} and {@code drained} conditions belong. This lock guards no
   * other state and is held only briefly.
   */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition opened = lock.newCondition();
  private final Condition drained = lock.newCondition();

  /**
   * The number of admitted commands that are still running. The count also briefly includes a
   * command that is being refused admission.
   */
  private final AtomicInteger running = new AtomicInteger();

  private volatile boolean closed;

  CommandQuiesceGate(Env env) {
    this.env = env;
  }

  /**
   * Admits a command unless new commands are blocked, and returns whether the command was admitted.
   */
  boolean tryEnter() {
    running.incrementAndGet();
    if (closed) { // Check after counting, because the closing thread reads the count after closing.
      leave();
      return false;
    }
    return true;
  }

  /** Records the end of an admitted command. */
  void leave() {
    if (running.decrementAndGet() == 0 && closed) {
      lock.lock();
      try {
        drained.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  /**
   * Waits until new commands are allowed, and then admits a command.
   *
   * @param deadline the deadline, on the environment's ticker
   * @return false if new commands are still blocked at the deadline
   */
  boolean enter(long deadline) throws InterruptedException {
    while (!tryEnter()) {
      if (!await(opened, () -> !closed, deadline)) {
        return false;
      }
    }
    return true;
  }

  /**
   * Blocks new commands until {@link #open} is called, and waits for the admitted commands to end.
   *
   * @return false if the device does not complete the admitted commands in time, in which case new
   *     commands are admitted again
   */
  boolean close() throws InterruptedException {
    closed = true;
    boolean empty = false;
    try {
      empty = awaitEmpty();
    } finally {
      if (!empty) {
        open();
      }
    }
    return empty;
  }

  /**
   * Waits until no command is running or the drain timeout expires. New commands are admitted
   * during the wait. Call this method before retrying a {@link #close} that timed out, so that the
   * blocked commands get time to run.
   */
  void pauseBeforeRetry() throws InterruptedException {
    boolean _ = awaitEmpty();
  }

  private boolean awaitEmpty() throws InterruptedException {
    return await(drained, () -> running.get() == 0, env.ticker().read() + DRAIN_TIMEOUT_NANOS);
  }

  void open() {
    lock.lock();
    try {
      closed = false;
      opened.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** Waits for a condition. Returns false if the deadline passes before the condition holds. */
  private boolean await(Condition condition, BooleanSupplier satisfied, long deadline)
      throws InterruptedException {
    lock.lock();
    try {
      while (!satisfied.getAsBoolean()) {
        long left = deadline - env.ticker().read();
        if (left <= 0) {
          return false;
        }
        env.await(lock, condition, left);
      }
      return true;
    } finally {
      lock.unlock();
    }
  }
}
