package io.mirrorctl.node;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import java.time.Instant;
import java.time.InstantSource;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * A pausable clock for one node. A thread that reads a paused clock blocks until the clock resumes,
 * and then receives the time after the pause. A node reads the time before each access to a shared
 * disk and whenever it checks on the other nodes. Pausing the clock therefore stalls the node like
 * a stopped process.
 */
final class PausableClock {
  private final Env system = Env.system();

  /**
   * This node's private timer. The node cannot use a shared timer, because pausing the node would
   * stall the timer thread for other nodes too. The timer's thread exits when idle.
   */
  private final ScheduledThreadPoolExecutor timer =
      new ScheduledThreadPoolExecutor(
          1, Thread.ofPlatform().name("mirror-test-timer").daemon(true).factory());

  private boolean paused;

  PausableClock() {
    timer.setKeepAliveTime(1, TimeUnit.SECONDS);
    timer.allowCoreThreadTimeOut(true);
    timer.setRemoveOnCancelPolicy(true);
  }

  /**
   * Returns an environment with the system's clock, threads and randomness. While this clock is
   * paused, a thread blocks when it tries to read the environment's time.
   */
  Env env() {
    return new Env(
        new Ticker() {
          @Override
          public long read() {
            awaitResumed();
            return system.ticker().read();
          }
        },
        new InstantSource() {
          @Override
          public Instant instant() {
            awaitResumed();
            return system.wallClock().instant();
          }
        },
        system.random(),
        system.io(),
        timer);
  }

  private synchronized void awaitResumed() {
    boolean interrupted = false;
    while (paused) {
      try {
        wait();
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  synchronized void pause() {
    paused = true;
  }

  synchronized void resume() {
    paused = false;
    notifyAll();
  }
}
