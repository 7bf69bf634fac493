package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * Counts the commands that are judged by a unit's record, and keeps others out while it changes.
 *
 * <p>Threading: safe from any thread; one at a time closes it.
 */
final class CommandGate {
  /** A disk that keeps commands must not stop the unit for longer. */
  private static final long DRAIN = TimeUnit.SECONDS.toNanos(5);

  private final Env env;

  /** Guards the waits alone, for moments. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition opened = lock.newCondition();
  private final Condition drained = lock.newCondition();

  /** How many commands are inside, and for moments some that find it closed. */
  private final AtomicInteger inside = new AtomicInteger();

  private volatile boolean closed;

  CommandGate(Env env) {
    this.env = env;
  }

  /** Lets a command in if it is open. */
  boolean tryEnter() {
    inside.incrementAndGet();
    if (closed) { // checked after counting, as the closing thread reads the count after closing
      leave();
      return false;
    }
    return true;
  }

  /** The end of a command that was let in. */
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
   * Lets a command in once it is open.
   *
   * @param deadline by the ticker of the environment
   * @return false if it is still closed then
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
   * Lets no command in until {@link #open}, and waits for the commands inside.
   *
   * @return false if they do not come back from the device in time: it is open again then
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

  /** Others get as long a time before it is closed anew. */
  void rest() throws InterruptedException {
    boolean _ = awaitEmpty();
  }

  private boolean awaitEmpty() throws InterruptedException {
    return await(drained, () -> inside.get() == 0, env.ticker().read() + DRAIN);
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

  /** Waits until then; false if what was waited for is still not so. */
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
