package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.failover.ActionSequence.Action;
import io.mirrorctl.attach.failover.GuardedServices.Fault;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverSettings.Health;
import io.mirrorctl.node.host.ExternalProgramRunner.ProgramFailedException;
import io.mirrorctl.node.host.HostPrograms;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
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
  private static final Duration START_INTERVAL = Duration.ofMillis(250);
  private static final Duration RETRY_INTERVAL = Duration.ofSeconds(1);

  /** The most that one poll counts, so that a pause of this host is no failure of its services. */
  static final Duration MAX_STEP = Duration.ofSeconds(5);

  private final HostPrograms programs;
  private final HeldDevice device;
  private final Ticker clock;
  private final Env env;

  /** The run in progress, whose result is its error. */
  private Optional<CompletableFuture<Optional<String>>> run = Optional.empty();

  private Optional<String> error = Optional.empty();
  private boolean hasPassed;
  private long nextRunNanos;
  private long polledNanos;
  private long failingNanos;

  HealthCheck(HostPrograms programs, HeldDevice device, Ticker clock, Env env) {
    this.programs = programs;
    this.device = device;
    this.clock = clock;
    this.env = env;
    reset();
  }

  /** Forgets the earlier results, because the services are not expected to answer now. */
  void reset() {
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
      run = Optional.of(start(health));
    }
    return Optional.empty();
  }

  /** Waits until the command succeeds, or until the services count as failed. */
  Optional<Fault> awaitSuccess(Health health, Action action) throws IOException {
    reset();
    while (true) {
      Optional<Fault> fault = poll(health);
      if (fault.isPresent() || hasPassed) {
        return fault;
      }
      action.pause(START_INTERVAL);
    }
  }

  /** Runs the command once, against services that should already pass it. */
  Optional<Fault> test(Health health, Action action) throws IOException {
    reset();
    return action
        .await(start(health))
        .map(text -> Fault.of("the health command fails (%s)".formatted(text)));
  }

  private CompletableFuture<Optional<String>> start(Health health) {
    return Await.start(
        env::ioWhenPossible,
        () -> {
          try {
            var _ = programs.run(command(health));
            return Optional.empty();
          } catch (ProgramFailedException e) {
            return Optional.of(e.output().isEmpty() ? "it has printed nothing" : e.output());
          }
        });
  }

  /** Any host can set the command, so it gets no privileges, and its output is limited. */
  static List<String> command(Health health) {
    return List.of(
        "timeout",
        "--signal=KILL",
        health.timeout().toSeconds() + "s",
        "setpriv",
        "--reuid=65534",
        "--regid=65534",
        "--clear-groups",
        "--no-new-privs",
        "--reset-env",
        "/bin/bash",
        "-c",
        "set -o pipefail; /bin/sh -c \"$0\" 2>&1 | tail -c 300",
        health.command());
  }
}
