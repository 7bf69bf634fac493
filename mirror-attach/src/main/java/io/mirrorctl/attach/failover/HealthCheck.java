package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.failover.ActionSequence.Action;
import io.mirrorctl.attach.failover.GuardedServices.Fault;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.failover.FailoverSettings.Health;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * Runs the health command of an array. The services have failed when the command has not succeeded
 * for its timeout. The time during which the device is busy does not count, because a service that
 * waits for its storage would be no faster on another host.
 *
 * <p>Threading: the controller's thread.
 */
final class HealthCheck {
  static final Duration INTERVAL = Duration.ofSeconds(10);
  private static final Duration START_INTERVAL = Duration.ofMillis(500);
  private static final Duration RETRY_INTERVAL = Duration.ofSeconds(1);

  /** The most that one poll counts, so that a pause of this host is no failure of its services. */
  static final Duration MAX_STEP = Duration.ofSeconds(5);

  interface Runner {
    /** Returns the error of one run, or empty after a success. Cancelling it kills the command. */
    CompletableFuture<Optional<String>> start(Health health) throws IOException;
  }

  interface Condition {
    boolean holds() throws IOException;
  }

  private final Runner runner;
  private final HeldDevice device;
  private final Ticker clock;

  /** The run in progress, whose result is its error. */
  private Optional<CompletableFuture<Optional<String>>> run = Optional.empty();

  private Optional<String> error = Optional.empty();
  private boolean hasPassed;
  private long nextRunNanos;
  private long polledNanos;
  private long failingNanos;

  HealthCheck(Runner runner, HeldDevice device, Ticker clock) {
    this.runner = runner;
    this.device = device;
    this.clock = clock;
    reset();
  }

  /** Ends a run and forgets the earlier results, because the services need not answer now. */
  void reset() {
    run.ifPresent(command -> command.cancel(false));
    run = Optional.empty();
    error = Optional.empty();
    hasPassed = false;
    failingNanos = 0;
    polledNanos = clock.read();
    nextRunNanos = polledNanos;
  }

  /** Does what is due without waiting for the command, and returns the failure if there is one. */
  Optional<Fault> poll(Health health) throws IOException {
    long now = clock.read();
    if ((run.isPresent() || error.isPresent()) && !device.isBusy()) {
      failingNanos += Math.min(now - polledNanos, MAX_STEP.toNanos());
    }
    polledNanos = now;
    if (run.filter(CompletableFuture::isDone).isPresent()) {
      var ended = run.orElseThrow();
      run = Optional.empty();
      error = Await.join(ended);
      hasPassed |= error.isEmpty();
      failingNanos = error.isEmpty() ? 0 : failingNanos;
      nextRunNanos = now + (error.isEmpty() ? INTERVAL : RETRY_INTERVAL).toNanos();
    }
    if (failingNanos >= health.timeout().toNanos()) {
      return Optional.of(
          Fault.of(
              "the health command has not succeeded for %d s (%s)"
                  .formatted(health.timeout().toSeconds(), error.orElse("it does not return"))));
    }
    if (run.isEmpty() && now >= nextRunNanos) {
      run = Optional.of(runner.start(health));
    }
    return Optional.empty();
  }

  /**
   * Waits until the command succeeds, or until the services count as failed.
   *
   * @param applies ends the wait without a failure when it becomes false
   */
  Optional<Fault> awaitSuccess(Health health, Condition applies, Action action) throws IOException {
    reset();
    while (applies.holds()) {
      Optional<Fault> fault = poll(health);
      if (fault.isPresent() || hasPassed) {
        return fault;
      }
      action.pause(START_INTERVAL);
    }
    reset();
    return Optional.empty();
  }

  /** Runs the command once, against services that should already pass it. */
  Optional<Fault> test(Health health, Action action) throws IOException {
    reset();
    run = Optional.of(runner.start(health));
    return action
        .await(run.get())
        .map(text -> Fault.of("the health command fails (%s)".formatted(text)));
  }
}
