package io.mirrorctl.net;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A watchdog that checks every connection periodically, so that no connection needs its own timer.
 * It closes connections whose peer is too slow, and adds a thread to connections whose only thread
 * is blocked.
 *
 * <p>Threading: one thread runs the checks. Any thread may call the other methods.
 */
public final class ConnectionWatchdog implements Runnable {
  private static final System.Logger LOG = System.getLogger(ConnectionWatchdog.class.getName());

  /** An object that the watchdog checks. */
  public interface Watched {
    /**
     * Called every few milliseconds. Must not block.
     *
     * @param now the ticker time in nanoseconds
     */
    void check(long now);
  }

  private static final long FINE_NANOS = TimeUnit.MILLISECONDS.toNanos(5);
  private static final long COARSE_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  private final Ticker ticker;
  private final Set<Watched> watched = ConcurrentHashMap.newKeySet();

  /** Guards the sleep between two checks. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition sooner = lock.newCondition();
  private volatile boolean attention;
  private boolean coarse;
  private boolean stopped;

  public ConnectionWatchdog(Env env) {
    this.ticker = env.ticker();
  }

  public void add(Watched one) {
    watched.add(one);
  }

  public void remove(Watched one) {
    watched.remove(one);
  }

  /**
   * Asks the watchdog to run its next check soon. The caller must repeat the request for as long as
   * it needs frequent checks.
   */
  public void attention() {
    if (attention) {
      return;
    }
    lock.lock();
    try {
      attention = true;
      if (coarse) {
        sooner.signal();
      }
    } finally {
      lock.unlock();
    }
  }

  public void stop() {
    lock.lock();
    try {
      stopped = true;
      sooner.signal();
    } finally {
      lock.unlock();
    }
  }

  @Override
  public void run() {
    try {
      while (sleep()) {
        long now = ticker.read();
        watched.forEach(one -> checkSafely(one, now));
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private static void checkSafely(Watched one, long now) {
    try {
      one.check(now);
    } catch (RuntimeException | Error e) {
      // The other connections still have to be checked.
      LOG.log(
          Level.ERROR, "the periodic check of connection " + one + " failed because of a bug", e);
    }
  }

  /** Waits for the next check. Returns false if the watchdog has been stopped. */
  private boolean sleep() throws InterruptedException {
    lock.lock();
    try {
      boolean fine = attention;
      attention = false;
      long left = fine ? FINE_NANOS : COARSE_NANOS;
      while (left > 0 && !stopped && (fine || !attention)) {
        coarse = !fine;
        left = sooner.awaitNanos(left);
      }
      coarse = false;
      return !stopped;
    } finally {
      lock.unlock();
    }
  }
}
