package io.mirrorctl.core.array.internal.lifecycle;

import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * A task that runs every {@code daemon_sleep} seconds until closed. Each run checks the disks,
 * sweeps the bitmap and stores checksums.
 */
final class PeriodicArrayMaintenance implements AutoCloseable {
  private static final System.Logger LOG =
      System.getLogger(PeriodicArrayMaintenance.class.getName());

  private final Runnable diskCheck;
  private final WriteIntentBitmap bitmap;
  private final IoTask checksums;
  private final Env env;
  private final ReentrantLock sweeping = new ReentrantLock();
  private @Nullable ScheduledFuture<?> ticks;
  private boolean closed;

  PeriodicArrayMaintenance(Runnable look, WriteIntentBitmap bitmap, IoTask checksums, Env env) {
    this.diskCheck = look;
    this.bitmap = bitmap;
    this.checksums = checksums;
    this.env = env;
  }

  void start() {
    Duration sleep = Duration.ofSeconds(bitmap.header().daemonSleep());
    ticks = env.repeat("clear bits", sleep, this::sweep);
  }

  private void sweep() {
    if (!sweeping.tryLock()) {
      return;
    }
    try {
      if (!closed) {
        diskCheck.run();
        bitmap.sweep();
        storeChecksums();
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot clear bits in the write-intent bitmap, so they remain set: {0}",
          e.getMessage());
    } finally {
      sweeping.unlock();
    }
  }

  private void storeChecksums() {
    try {
      checksums.run();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "storing checksums failed and will be retried: {0}", e.getMessage());
    }
  }

  /** Stops the periodic task, and waits for a running sweep to finish. */
  @Override
  public void close() {
    sweeping.lock();
    try {
      closed = true;
      if (ticks != null) {
        ticks.cancel(false);
      }
    } finally {
      sweeping.unlock();
    }
  }
}
