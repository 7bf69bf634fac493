package io.mirrorctl.cli.simulate;

import io.mirrorctl.cluster.simulation.SimulationProfile;
import io.mirrorctl.cluster.simulation.WholeClusterSimulation;
import io.mirrorctl.cluster.simulation.WholeClusterSimulation.RunResult;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/**
 * A runner that executes one simulation for each seed in a range. The runner uses all processors
 * and stops at the first run that finds a violation.
 */
final class SeedRangeRunner {
  private final Optional<SimulationProfile> profile;
  private final long end;
  private final ExecutorService threads;
  private long next;
  private long completedRuns;
  private long steps;
  private long faults;
  private Duration virtualTime = Duration.ZERO;
  private Optional<RunResult> failedRun = Optional.empty();

  /**
   * Starts the simulations.
   *
   * @param profile the profile for all runs; if empty, the seed of each run determines its profile
   */
  SeedRangeRunner(Optional<SimulationProfile> profile, long first, long count) {
    this.profile = profile;
    this.next = first;
    this.end = first + count;
    int processors = Runtime.getRuntime().availableProcessors();
    this.threads =
        Executors.newFixedThreadPool(
            processors, Thread.ofPlatform().daemon().name("simulation-", 0).factory());
    for (int i = 0; i < processors; i++) {
      threads.execute(this::work);
    }
    threads.shutdown();
  }

  private void work() {
    for (Optional<Long> taken = nextSeed(); taken.isPresent(); taken = nextSeed()) {
      long seed = taken.get();
      add(WholeClusterSimulation.run(profile.orElseGet(() -> SimulationProfile.of(seed)), seed));
    }
  }

  private synchronized Optional<Long> nextSeed() {
    return next == end || failedRun.isPresent() ? Optional.empty() : Optional.of(next++);
  }

  private synchronized void add(RunResult result) {
    completedRuns++;
    steps += result.steps();
    faults += result.faults();
    virtualTime = virtualTime.plus(result.time());
    if (result.finding().isPresent()
        && failedRun.filter(one -> one.seed() < result.seed()).isEmpty()) {
      failedRun = Optional.of(result);
    }
  }

  /** Waits for at most the given time, and returns whether all runs have ended. */
  boolean awaitCompletion(Duration timeout) throws InterruptedException {
    return threads.awaitTermination(timeout.toMillis(), TimeUnit.MILLISECONDS);
  }

  synchronized long completedRuns() {
    return completedRuns;
  }

  synchronized long steps() {
    return steps;
  }

  synchronized long faults() {
    return faults;
  }

  /** Returns the total virtual time of all runs. */
  synchronized Duration virtualTime() {
    return virtualTime;
  }

  synchronized Optional<RunResult> failedRun() {
    return failedRun;
  }
}
