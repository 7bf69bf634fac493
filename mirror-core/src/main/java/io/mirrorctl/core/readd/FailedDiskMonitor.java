package io.mirrorctl.core.readd;

import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A monitor that watches one disk after it has failed. Each failure has its own monitor. The
 * monitor tracks how long the disk has been readable since it came back, and when the next re-add
 * attempt is due. The monitor runs one probe at a time. Probes run in the background, so that a
 * hung disk does not delay other disks.
 *
 * <p>Threading: one thread at a time. No method blocks.
 */
public final class FailedDiskMonitor {
  /**
   * The interval between the probes of a disk that responds reliably but cannot be re-added yet.
   */
  private static final long RECHECK_INTERVAL_MILLIS = 10_000;

  private static final Backoff BACKOFF = new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(60));

  /**
   * The backoff for a full disk or a spare. They are retried more often than other failed disks,
   * because there is no notification when space is freed or when all nodes reach a spare.
   */
  private static final Backoff BRIEF_BACKOFF =
      new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(10));

  private final DiskLocator locator;
  private final Env env;
  private @Nullable CompletableFuture<Optional<DiskId>> probe;
  private Optional<DiskId> found = Optional.empty();
  private long foundAt;
  private long probedAt;
  private long confirmedAt;
  private Duration retryDelay = Duration.ZERO;
  private long attemptedAt;

  public FailedDiskMonitor(DiskLocator locator, Env env) {
    this.locator = locator;
    this.env = env;
  }

  /** Collects the result of the previous probe, and starts the next probe if one is due. */
  public void poll(DiskId disk, Duration stableTime) {
    long now = env.millis();
    if (probe != null) {
      if (!probe.isDone()) {
        if (now - probedAt > RECHECK_INTERVAL_MILLIS) {
          reset();
        }
        return;
      }
      CompletableFuture<Optional<DiskId>> completed = probe;
      probe = null;
      if (found.isEmpty()) {
        foundAt = probedAt;
      }
      found = now - probedAt > RECHECK_INTERVAL_MILLIS ? Optional.empty() : completed.join();
      confirmedAt = probedAt;
    }
    if (!isStableFor(stableTime) || now - probedAt >= RECHECK_INTERVAL_MILLIS) {
      DiskId wanted = found.orElse(disk);
      probedAt = now;
      probe = CompletableFuture.supplyAsync(() -> locator.probe(wanted), env::ioWhenPossible);
    }
  }

  /** Records that the disk is unusable at the moment. */
  public void reset() {
    found = Optional.empty();
    if (probe != null && probe.isDone()) {
      probe = null;
    }
  }

  /** Returns the disk if the last probe found it. */
  public Optional<DiskId> found() {
    return found;
  }

  /** Returns whether all probes have succeeded for at least the given time. */
  public boolean isStableFor(Duration time) {
    return found.isPresent() && confirmedAt - foundAt >= time.toMillis();
  }

  /** Returns whether the backoff after the last attempt has elapsed. */
  public boolean isAttemptDue() {
    return retryDelay.isZero() || env.millis() - attemptedAt >= retryDelay.toMillis();
  }

  /** Doubles the time until the next attempt. */
  public void backOff(DiskFailureCause cause) {
    backOff(cause == DiskFailureCause.NO_SPACE ? BRIEF_BACKOFF : BACKOFF);
  }

  /** Doubles the time until the next attempt, up to a few seconds. */
  public void backOffBriefly() {
    backOff(BRIEF_BACKOFF);
  }

  private void backOff(Backoff backoff) {
    attemptedAt = env.millis();
    retryDelay = backoff.after(retryDelay);
  }
}
