package io.mirrorctl.attach;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.function.BooleanSupplier;

/**
 * Waits for programs to stop using a device that is being detached, and judges whether a detach or
 * a writeback deserves more time.
 *
 * <p>Threading: any thread.
 */
final class DetachProgress {
  private static final System.Logger LOG = System.getLogger(DetachProgress.class.getName());

  /**
   * The maximum time that a shutdown waits for programs to stop using the device. During a
   * shutdown, systemd kills the remaining programs after 90 s.
   */
  static final Duration DEVICE_BUSY_TIMEOUT = Duration.ofMinutes(2);

  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

  /** An operation that throws a {@link CommandException} for as long as the device is in use. */
  @FunctionalInterface
  interface Step {
    void run() throws IOException;
  }

  private final AttachedDevice device;
  private final Env env;

  /** The reason why the detach is waiting for programs, or an empty string if it is not. */
  private volatile String obstacle = "";

  /** Whether the detach has waited for programs for longer than {@link #DEVICE_BUSY_TIMEOUT}. */
  private volatile boolean blockedByUsers;

  DetachProgress(AttachedDevice device, Env env) {
    this.device = device;
    this.env = env;
  }

  /**
   * Repeats a step until the device is no longer in use.
   *
   * @param betweenAttempts runs after each failed attempt, and may throw to end the wait
   */
  void retryWhileBusy(Step step, Step betweenAttempts) throws IOException {
    long deadline = env.millis() + DEVICE_BUSY_TIMEOUT.toMillis();
    while (true) {
      try {
        step.run();
        obstacle = "";
        blockedByUsers = false;
        return;
      } catch (CommandException e) {
        String reason = requireNonNull(e.getMessage());
        if (!reason.equals(obstacle)) {
          LOG.log(Level.WARNING, "waiting to detach: {0}", reason);
          obstacle = reason;
        }
        betweenAttempts.run();
        blockedByUsers = env.millis() > deadline;
        pause();
      }
    }
  }

  void pause() throws InterruptedIOException {
    try {
      env.sleep(RETRY_DELAY);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting");
    }
  }

  /** Returns why the detach is waiting for programs, or an empty string if it is not. */
  String obstacle() {
    return obstacle;
  }

  /**
   * Returns a function that reports whether a detach deserves more time. Being killed would fail a
   * file system that is in use, so a busy device is waited for until the host shuts down. Call this
   * method when the detach starts.
   */
  BooleanSupplier newDetachCheck() {
    BooleanSupplier writing = newWritebackCheck();
    return () ->
        writing.getAsBoolean() || (!obstacle.isEmpty() && !AttachmentUnits.isHostStopping());
  }

  /**
   * Returns a function that reports whether the writeback of cached data is still making progress.
   * Call this method when the writeback starts.
   */
  BooleanSupplier newWritebackCheck() {
    var progress = new WritebackStallDetector(env.millis());
    return () -> {
      long sectors = device.path().map(BlockDeviceBackend::sectorsWritten).orElse(0L);
      return progress.sample(env.millis(), sectors, device.isServing()) && !blockedByUsers;
    };
  }
}
