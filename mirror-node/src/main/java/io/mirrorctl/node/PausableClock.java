package io.mirrorctl.node;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import java.time.Instant;
import java.time.InstantSource;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * The time of one node, which can be paused: a thread that reads it then waits until it resumes,
 * and gets a later time. A node reads the time before each access to a shared disk and whenever it
 * checks on the others, so it stands still like a stopped process.
 */
final class PausableClock {
  private final Env system = Env.system();

  /** Its own, as a thread that other nodes have too must not stand; gone when nobody uses it. */
  private final ScheduledThreadPoolExecutor timer =
      new ScheduledThreadPoolExecutor(
          1, Thread.ofPlatform().name("mirror-test-timer").daemon(true).factory());

  private boolean stands;

  PausableClock() {
    timer.setKeepAliveTime(1, TimeUnit.SECONDS);
    timer.allowCoreThreadTimeOut(true);
    timer.setRemoveOnCancelPolicy(true);
  }

  /** The machine's clock, threads and chance, under this clock's control. */
  Env env() {
    return new Env(
        new Ticker() {
          @Override
          public long read() {
            pass();
            return system.ticker().read();
          }
        },
        new InstantSource() {
          @Override
          public Instant instant() {
            pass();
            return system.wallClock().instant();
          }
        },
        system.random(),
        system.io(),
        timer);
  }

  private synchronized void pass() {
    boolean interrupted = false;
    while (stands) {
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
    stands = true;
  }

  synchronized void resume() {
    stands = false;
    notifyAll();
  }
}
