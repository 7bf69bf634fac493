package io.mirrorctl.net;

import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * Counts the requests of a connection that are in flight, and lets threads wait for them.
 *
 * <p>Threading: thread-safe.
 */
final class InFlightRequestCounter {
  private final int maxInFlight;

  /** The number of requests that have been read and not yet answered. */
  private final AtomicInteger inFlight = new AtomicInteger();

  /**
   * The number of requests whose reply is not ready yet. In contrast, {@code inFlight} is
   * decremented only after the reply has been sent. The client's next request can therefore arrive
   * before {@code inFlight} is decremented.
   */
  private final AtomicInteger executing = new AtomicInteger();

  /** The number of in-flight requests that arrived before the connection began draining. */
  private final AtomicInteger accepted = new AtomicInteger();

  /** The lock on which threads wait for requests to complete or for the connection to end. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition progress = lock.newCondition();
  private volatile boolean hasWaiters;
  private boolean terminated;

  /**
   * Creates a counter.
   *
   * @param maxInFlight the maximum number of requests in flight
   */
  InFlightRequestCounter(int maxInFlight) {
    this.maxInFlight = maxInFlight;
  }

  boolean isEmpty() {
    return inFlight.get() == 0;
  }

  boolean isFull() {
    return inFlight.get() >= maxInFlight;
  }

  /** Returns the number of requests that have no reply yet. */
  int executing() {
    return executing.get();
  }

  void onReceived() {
    inFlight.incrementAndGet();
    executing.incrementAndGet();
    accepted.incrementAndGet();
  }

  /** Records that the reply to a request is ready, or that the request will never get a reply. */
  void onExecuted() {
    executing.decrementAndGet();
  }

  /**
   * Records that an in-flight request was rejected or answered, so that {@link #awaitAnswered} does
   * not wait for it.
   */
  void excludeFromDrain() {
    accepted.decrementAndGet();
    signalIfAwaited();
  }

  /**
   * Records that the reply to a request has been sent or can never be sent.
   *
   * @param refused whether {@link #excludeFromDrain} has already recorded the request as rejected
   */
  void onReplyFinished(boolean refused) {
    inFlight.decrementAndGet();
    if (refused) {
      signalIfAwaited();
    } else {
      excludeFromDrain();
    }
  }

  /** Waits until another request may start, or the connection is aborted. */
  void awaitCapacity(BooleanSupplier isAborted) throws InterruptedException {
    lock.lock();
    try {
      hasWaiters = true;
      while (isFull() && !isAborted.getAsBoolean()) {
        progress.await();
        hasWaiters = true;
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits until all requests that arrived before the connection began draining have been answered.
   * Returns false on timeout.
   */
  boolean awaitAnswered(long nanos) throws InterruptedException {
    return await(nanos, false);
  }

  /** Waits until {@link #markTerminated} is called. Returns false on timeout. */
  boolean awaitTermination(long nanos) throws InterruptedException {
    return await(nanos, true);
  }

  private boolean await(long nanos, boolean untilTerminated) throws InterruptedException {
    lock.lock();
    try {
      long left = nanos;
      while (true) {
        hasWaiters = true;
        if (terminated || (!untilTerminated && accepted.get() == 0)) {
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

  /** Records that no more requests will arrive. */
  void markTerminated() {
    lock.lock();
    try {
      terminated = true;
      progress.signalAll();
    } finally {
      lock.unlock();
    }
  }

  private void signalIfAwaited() {
    if (hasWaiters) {
      signal();
    }
  }

  /** Wakes the waiting threads, so that they check their conditions again. */
  void signal() {
    lock.lock();
    try {
      hasWaiters = false;
      progress.signalAll();
    } finally {
      lock.unlock();
    }
  }
}
