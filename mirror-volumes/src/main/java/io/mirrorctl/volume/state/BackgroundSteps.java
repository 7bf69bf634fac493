package io.mirrorctl.volume.state;

import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/**
 * Runs the steps of the reconciliation loop, each on a thread of its own, so that a step that hangs
 * delays no other. Steps with the same key do not overlap, and a step that fails is retried with a
 * backoff.
 *
 * <p>Threading: any thread. No method blocks.
 */
public final class BackgroundSteps {
  private static final System.Logger LOG = System.getLogger(BackgroundSteps.class.getName());
  private static final Backoff BACKOFF =
      new Backoff(Duration.ofMillis(500), Duration.ofSeconds(15));

  /** One attempt at a piece of work. */
  @FunctionalInterface
  public interface Step {
    /** Returns false if the work has to wait, so that the next attempt is delayed. */
    boolean run() throws IOException;
  }

  private static final class Progress {
    boolean running;
    boolean requested;
    Duration delay = Duration.ZERO;
    long endMillis;
    Optional<String> failure = Optional.empty();
  }

  private final Env env;
  private final Map<String, Progress> steps = new HashMap<>();

  public BackgroundSteps(Env env) {
    this.env = env;
  }

  /**
   * Starts a step, unless it is running or is waiting for its next attempt.
   *
   * @param subject the volume or pool, for the log
   */
  public synchronized void request(String key, String subject, Step step) {
    Progress progress = steps.computeIfAbsent(key, _ -> new Progress());
    progress.requested = true;
    if (!progress.running
        && (progress.delay.isZero()
            || env.millis() - progress.endMillis >= progress.delay.toMillis())) {
      progress.running = true;
      env.ioWhenPossible(() -> run(progress, subject, step));
    }
  }

  public synchronized boolean isRunning(String key) {
    Progress progress = steps.get(key);
    return progress != null && progress.running;
  }

  /** Keeps the backoff of a step that cannot be requested in this pass. */
  public synchronized void keep(String key) {
    Progress progress = steps.get(key);
    if (progress != null) {
      progress.requested = true;
    }
  }

  /** Forgets the steps that were not requested since the last call. */
  public synchronized void endPass() {
    steps.values().removeIf(progress -> !progress.running && !progress.requested);
    steps.values().forEach(progress -> progress.requested = false);
  }

  /** Returns why the last attempt of a step failed. */
  public synchronized Optional<String> failure(String key) {
    return Optional.ofNullable(steps.get(key)).flatMap(progress -> progress.failure);
  }

  private void run(Progress progress, String subject, Step step) {
    boolean done = false;
    Optional<String> failure = Optional.empty();
    try {
      done = step.run();
    } catch (IOException e) {
      failure = Optional.of(String.valueOf(e.getMessage()));
    } finally {
      if (end(progress, done, failure)) {
        LOG.log(
            Level.WARNING,
            "{0}: a step has failed, and will be retried: {1}",
            subject,
            failure.orElseThrow());
      }
    }
  }

  /** Returns whether the step has failed in a new way. */
  private synchronized boolean end(Progress progress, boolean done, Optional<String> failure) {
    boolean isNew = failure.isPresent() && !failure.equals(progress.failure);
    progress.running = false;
    progress.failure = failure;
    progress.delay = done ? Duration.ZERO : BACKOFF.after(progress.delay);
    progress.endMillis = env.millis();
    return isNew;
  }
}
