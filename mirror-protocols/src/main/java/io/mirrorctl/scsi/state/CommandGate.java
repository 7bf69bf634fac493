package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * A gate that counts the commands that are running under a unit's record, and blocks new commands
 * while the record changes.
 *
 * <p>Threading: safe to call from any thread, but only one thread at a time may close the gate.
 */
final class CommandGate {
  /** The maximum time for which a disk that does not complete its commands may stall the unit. */
  private static final long DRAIN_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(5);

  private final Env env;

  /** Guards only the waits, and is held briefly. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition opened = lock.newCondition();
  private final Condition drained = lock.newCondition();

  /**
   * The number of commands inside the gate. It briefly includes commands that find the gate closed.
   */
  private final AtomicInteger inside = new AtomicInteger();

  private volatile boolean closed;

  CommandGate(Env env) {
    this.env = env;
  }

  /** Admits a command if the gate is open, and returns whether it did. */
  boolean tryEnter() {
    inside.incrementAndGet();
    if (closed) { // Check after counting, because the closing thread reads the count after closing.
      leave();
      return false;
    }
    return true;
  }

  /** Records the end of an admitted command. */
  void leave() {
    if (inside.decrementAndGet() == 0 && closed) {
      lock.lock();
      try {
        drained.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  /**
   * Admits a command once the gate is open.
   *
   * @param deadline the deadline, on the environment's ticker
   * @return false if the gate is still closed at the deadline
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
   * Closes the gate until {@link #open}, and waits for the admitted commands to end.
   *
   * @return false if the device does not complete them in time, in which case the gate is open
   *     again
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
   * Leaves the gate open for up to the drain timeout, so that other commands get the same amount of
   * time before it is closed again.
   */
  void pauseBeforeRetry() throws InterruptedException {
    boolean _ = awaitEmpty();
  }

  private boolean awaitEmpty() throws InterruptedException {
    return await(drained, () -> inside.get() == 0, env.ticker().read() + DRAIN_TIMEOUT_NANOS);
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

  /** Waits for a condition. Returns false if it still does not hold at the deadline. */
  private boolean await(Condition condition, BooleanSupplier reached, long deadline)
      throws InterruptedException {
    lock.lock();
    try {
      while (!reached.getAsBoolean()) {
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
