package io.mirrorctl.net;

import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * How many requests of a connection are under way, and the waiting for them.
 *
 * <p>Threading: any thread.
 */
final class RequestTally {
  private final int most;

  /** Requests read and not yet answered. */
  private final AtomicInteger inFlight = new AtomicInteger();

  /**
   * Those of them that have no reply yet: the next request may come before the count above falls.
   */
  private final AtomicInteger atWork = new AtomicInteger();

  /** Those that came before the end was in sight. */
  private final AtomicInteger due = new AtomicInteger();

  /** Guards the waiting for these to fall, and for the end. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition progress = lock.newCondition();
  private volatile boolean somebodyWaits;
  private boolean over;

  /**
   * @param most of them at a time
   */
  RequestTally(int most) {
    this.most = most;
  }

  boolean isEmpty() {
    return inFlight.get() == 0;
  }

  boolean isFull() {
    return inFlight.get() >= most;
  }

  /** How many have no reply yet. */
  int atWork() {
    return atWork.get();
  }

  void begun() {
    inFlight.incrementAndGet();
    atWork.incrementAndGet();
    due.incrementAndGet();
  }

  /** One has its reply, or will have none. */
  void done() {
    atWork.decrementAndGet();
  }

  /** One that was counted in is refused, and nobody waits for that. */
  void notDue() {
    due.decrementAndGet();
    signalIfAwaited();
  }

  /**
   * The reply to one has left, or never will.
   *
   * @param refused whether it is {@linkplain #notDue not due} any more
   * @return whether none is left
   */
  boolean gone(boolean refused) {
    boolean last = inFlight.decrementAndGet() == 0;
    if (refused) {
      signalIfAwaited();
    } else {
      notDue();
    }
    return last;
  }

  /** Waits until another one may begin, or the connection is cut. */
  void awaitRoom(BooleanSupplier isCut) throws InterruptedException {
    lock.lock();
    try {
      somebodyWaits = true;
      while (isFull() && !isCut.getAsBoolean()) {
        progress.await();
        somebodyWaits = true;
      }
    } finally {
      lock.unlock();
    }
  }

  /** Waits until all that are due are answered; false if the time was not enough. */
  boolean awaitAnswered(long nanos) throws InterruptedException {
    return await(nanos, false);
  }

  /** Waits for {@link #over}; false if the time was not enough. */
  boolean awaitOver(long nanos) throws InterruptedException {
    return await(nanos, true);
  }

  private boolean await(long nanos, boolean untilOver) throws InterruptedException {
    lock.lock();
    try {
      long left = nanos;
      while (true) {
        somebodyWaits = true;
        if (over || (!untilOver && due.get() == 0)) {
          return true;
        }
        if (left <= 0) {
          return false;
        }
        left = progress.awaitNanos(left);
      }
    } finally {
      lock.unlock();
    }
  }

  /** None will come any more. */
  void over() {
    lock.lock();
    try {
      over = true;
      progress.signalAll();
    } finally {
      lock.unlock();
    }
  }

  private void signalIfAwaited() {
    if (somebodyWaits) {
      signal();
    }
  }

  /** Wakes the waiting threads to check again. */
  void signal() {
    lock.lock();
    try {
      somebodyWaits = false;
      progress.signalAll();
    } finally {
      lock.unlock();
    }
  }
}
