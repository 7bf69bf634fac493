package io.mirrorctl.core.array.internal.membership;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Invariant;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A barrier that suspends member I/O, so that no I/O is in flight when the set of members changes
 * (see "A change of members" in docs/protocols/array.md). Each request enters this gate before it
 * accesses the members, and exits afterwards.
 *
 * <p>Between {@link #pause} and {@link #resume}, no request is inside the gate. A request inside
 * the gate is allowed to wait only for its own disk I/O. The request must exit the gate before it
 * waits for anything else.
 *
 * <p>Threading: safe to call from any thread. Several callers may suspend I/O concurrently, each
 * for its own reason. I/O resumes when every caller that suspended it has called {@link #resume}.
 */
public final class MemberIoQuiesceGate {
  private final Ticker ticker;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition open = lock.newCondition();
  private final Condition drained = lock.newCondition();
  private int inFlight;
  private int pauseCount;

  /** The part of {@link #pauseCount} that belongs to {@link LimitedPause}s. */
  private int limitedPauses;

  /** The time at which the current suspension of I/O began. */
  private long pausedSince;

  /** The number of threads that are waiting for I/O to resume. */
  private int waiting;

  /**
   * The reason why member I/O is permanently refused, or null if I/O has not been permanently
   * refused.
   */
  private volatile String closeReason;

  public MemberIoQuiesceGate(Ticker ticker) {
    this.ticker = ticker;
  }

  /**
   * Admits a request to member I/O. If I/O is suspended, this method first waits for it to resume.
   */
  public void enter() throws IOException {
    lock.lock();
    try {
      if (pauseCount > 0) {
        awaitOpen();
      }
      checkOpen();
      inFlight++;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting for paused I/O to resume");
    } finally {
      lock.unlock();
    }
  }

  /**
   * Admits a request to member I/O if that is possible without waiting, and returns whether the
   * request was admitted.
   */
  public boolean tryEnter() {
    lock.lock();
    try {
      if (pauseCount > 0 || closeReason != null) {
        return false;
      }
      inFlight++;
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Waits until I/O is no longer suspended. The caller must hold the lock. */
  private void awaitOpen() throws InterruptedException {
    waiting++;
    try {
      while (pauseCount > 0 && closeReason == null) {
        open.await();
      }
    } finally {
      waiting--;
    }
  }

  /** Returns whether member I/O is permanently refused. */
  public boolean isClosed() {
    return closeReason != null;
  }

  /** Throws if member I/O is permanently refused. */
  public void checkOpen() throws DeviceException {
    String reason = closeReason;
    if (reason != null) {
      throw new DeviceException(IoFailure.CLOSED, reason);
    }
  }

  public void exit() {
    lock.lock();
    try {
      Invariant.check(inFlight > 0, "a request exited the I/O gate twice");
      if (--inFlight == 0) {
        drained.signalAll();
      }
    } finally {
      lock.unlock();
    }
  }

  /** Suspends member I/O, and returns when all requests in flight have completed. */
  public void pause() {
    lock.lock();
    try {
      if (pauseCount++ == 0) {
        pausedSince = ticker.read();
      }
      awaitDrained();
    } finally {
      lock.unlock();
    }
  }

  /** Suspends member I/O without waiting, and resumes it after the limit at the latest. */
  public LimitedPause pauseAtMost(Duration limit, Env env) {
    lock.lock();
    try {
      var pause = new LimitedPause(limit, env);
      if (pauseCount++ == 0) {
        pausedSince = ticker.read();
      }
      limitedPauses++;
      return pause;
    } finally {
      lock.unlock();
    }
  }

  /** A suspension of member I/O that ends automatically. */
  public final class LimitedPause {
    private final Env env;
    private final Future<?> expiry;
    private boolean ended;

    private LimitedPause(Duration limit, Env env) {
      this.env = env;
      expiry = env.after(limit, this::expire);
    }

    private void expire() {
      boolean _ = release();
    }

    /** Returns whether all requests complete within the timeout. If not, the suspension ends. */
    public boolean awaitDrained(Duration timeout) {
      Future<?> timer = env.after(timeout, this::expire);
      lock.lock();
      try {
        while (inFlight > 0 && !ended) {
          drained.awaitUninterruptibly();
        }
        return !ended;
      } finally {
        lock.unlock();
        timer.cancel(false);
      }
    }

    /** Ends the suspension, and returns whether it has lasted until now. */
    public boolean end() {
      expiry.cancel(false);
      return release();
    }

    private boolean release() {
      lock.lock();
      try {
        if (ended) {
          return false;
        }
        ended = true;
        limitedPauses--;
        drained.signalAll();
        resume();
        return true;
      } finally {
        lock.unlock();
      }
    }
  }

  /**
   * Returns whether I/O is suspended. The result is true as soon as a suspension is requested, even
   * if requests are still in flight. A {@link LimitedPause} does not count, because it keeps no
   * other node waiting.
   */
  boolean isPaused() {
    lock.lock();
    try {
      return pauseCount > limitedPauses;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits until all admitted requests have completed. Member I/O must already be suspended or
   * permanently refused.
   */
  public void awaitDrained() {
    lock.lock();
    try {
      while (inFlight > 0) {
        drained.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
  }

  public void resume() {
    lock.lock();
    try {
      Invariant.check(pauseCount > 0, "the gate was released twice");
      pauseCount--;
      open.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns the duration of the current I/O suspension and the number of affected requests, or
   * empty if I/O is not suspended.
   */
  public Optional<ArrayWait> currentPause() {
    lock.lock();
    try {
      return pauseCount == 0 || closeReason != null
          ? Optional.empty()
          : Optional.of(
              new ArrayWait.Held(
                  waiting, inFlight, TimeUnit.NANOSECONDS.toMillis(ticker.read() - pausedSince)));
    } finally {
      lock.unlock();
    }
  }

  /**
   * Makes {@link #enter} fail with the given reason from now on. Does nothing if member I/O is
   * already permanently refused. Returns immediately.
   */
  public void fail(String reason) {
    lock.lock();
    try {
      if (closeReason == null) {
        closeReason = reason;
      }
      open.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Makes {@link #enter} fail from now on, and returns when all admitted requests have completed.
   */
  public void close() {
    fail("the array is stopped");
    awaitDrained();
  }
}
