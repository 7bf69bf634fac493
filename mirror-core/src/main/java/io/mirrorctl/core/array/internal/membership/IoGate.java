package io.mirrorctl.core.array.internal.membership;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Invariant;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The gate that all member I/O passes, so that the set of members can change while no I/O is in
 * flight (docs/protocols/array.md, A change of members). Each request holds a pass while it is
 * inside the gate.
 *
 * <p>Between {@link #hold} and {@link #resume}, no pass is outstanding. A pass must be returned
 * before its owner waits for anything other than the members that it accesses.
 *
 * <p>Threading: safe to call from any thread. Several callers may hold the gate concurrently, each
 * for its own reason. The gate opens when all of them have released it.
 */
public final class IoGate {
  private final Ticker ticker;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition open = lock.newCondition();
  private final Condition drained = lock.newCondition();
  private int passes;
  private int holds;

  /** The time at which the first of the current holds began. */
  private long heldSince;

  /** The number of threads that are waiting for a pass. */
  private int waiting;

  /** The reason why no more passes are issued, or null while the gate is not closed. */
  private volatile String closed;

  public IoGate(Ticker ticker) {
    this.ticker = ticker;
  }

  /** Takes a pass, waiting while the gate is held. */
  public void enter() throws IOException {
    lock.lock();
    try {
      if (holds > 0) {
        awaitOpen();
      }
      checkOpen();
      passes++;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while I/O is held");
    } finally {
      lock.unlock();
    }
  }

  /** Takes a pass if the gate is open, and returns whether it did. */
  public boolean tryEnter() {
    lock.lock();
    try {
      if (holds > 0 || closed != null) {
        return false;
      }
      passes++;
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Waits until the gate is no longer held. The caller must hold the lock. */
  private void awaitOpen() throws InterruptedException {
    waiting++;
    try {
      while (holds > 0 && closed == null) {
        open.await();
      }
    } finally {
      waiting--;
    }
  }

  /** Returns whether the gate is closed permanently. */
  public boolean isClosed() {
    return closed != null;
  }

  /** Throws if the gate was closed. */
  public void checkOpen() throws DeviceException {
    String reason = closed;
    if (reason != null) {
      throw new DeviceException(IoFailure.CLOSED, reason);
    }
  }

  public void exit() {
    lock.lock();
    try {
      Invariant.check(passes > 0, "a pass was returned twice");
      if (--passes == 0) {
        drained.signalAll();
      }
    } finally {
      lock.unlock();
    }
  }

  /** Stops issuing passes, and returns when all outstanding passes have been returned. */
  public void hold() {
    lock.lock();
    try {
      if (holds++ == 0) {
        heldSince = ticker.read();
      }
      awaitDrained();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns whether a caller holds the gate, or is waiting for passes to be returned in order to
   * hold it.
   */
  boolean isHeld() {
    lock.lock();
    try {
      return holds > 0;
    } finally {
      lock.unlock();
    }
  }

  /** Waits until all passes have been returned. The gate must be held or closed. */
  public void awaitDrained() {
    lock.lock();
    try {
      while (passes > 0) {
        drained.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
  }

  public void resume() {
    lock.lock();
    try {
      Invariant.check(holds > 0, "the gate was released twice");
      holds--;
      open.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether the gate is currently held, and how many requests that affects. */
  public Optional<ArrayWait> held() {
    lock.lock();
    try {
      return holds == 0 || closed != null
          ? Optional.empty()
          : Optional.of(
              new ArrayWait.Held(
                  waiting, passes, TimeUnit.NANOSECONDS.toMillis(ticker.read() - heldSince)));
    } finally {
      lock.unlock();
    }
  }

  /**
   * Makes {@link #enter} fail with the given reason from now on, unless the gate is already closed.
   * Returns immediately.
   */
  public void fail(String reason) {
    lock.lock();
    try {
      if (closed == null) {
        closed = reason;
      }
      open.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** Makes {@link #enter} fail from now on, and returns when no pass is outstanding. */
  public void close() {
    fail("the array is stopped");
    awaitDrained();
  }
}
