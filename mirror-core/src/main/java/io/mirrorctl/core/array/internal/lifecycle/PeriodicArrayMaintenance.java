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
  private final IoTask checksumTask;
  private final Env env;
  private final ReentrantLock sweepLock = new ReentrantLock();
  private @Nullable ScheduledFuture<?> timer;
  private boolean closed;

  PeriodicArrayMaintenance(
      Runnable diskCheck, WriteIntentBitmap bitmap, IoTask checksumTask, Env env) {
    this.diskCheck = diskCheck;
    this.bitmap = bitmap;
    this.checksumTask = checksumTask;
    this.env = env;
  }

  void start() {
    Duration interval = Duration.ofSeconds(bitmap.header().daemonSleep());
    timer = env.repeat("clear bits", interval, this::sweep);
  }

  private void sweep() {
    if (!sweepLock.tryLock()) {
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
      sweepLock.unlock();
    }
  }

  private void storeChecksums() {
    try {
      checksumTask.run();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "storing checksums failed and will be retried: {0}", e.getMessage());
    }
  }

  /** Stops the periodic task, and waits for a running sweep to finish. */
  @Override
  public void close() {
    sweepLock.lock();
    try {
      closed = true;
      if (timer != null) {
        timer.cancel(false);
      }
    } finally {
      sweepLock.unlock();
    }
  }
}
