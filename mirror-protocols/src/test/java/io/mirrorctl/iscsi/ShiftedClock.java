package io.mirrorctl.iscsi;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import java.time.Duration;
import java.time.InstantSource;
import java.util.concurrent.atomic.AtomicLong;

/** A clock that stops while the process is paused, and that a test can advance. */
public final class ShiftedClock {
  private final AtomicLong shift = new AtomicLong();

  public void forward(Duration time) {
    shift.addAndGet(time.toNanos());
  }

  public Env env() {
    Env system = StallTolerantClock.env();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return system.ticker().read() + shift.get();
          }
        };
    InstantSource wall = () -> system.wallClock().instant().plusNanos(shift.get());
    return new Env(ticker, wall, system.random(), system.io(), system.timer());
  }
}
