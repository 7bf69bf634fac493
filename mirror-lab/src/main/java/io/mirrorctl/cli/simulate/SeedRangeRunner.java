package io.mirrorctl.cli.simulate;

import io.mirrorctl.dlm.simulation.SimulationProfile;
import io.mirrorctl.dlm.simulation.WholeClusterSimulation;
import io.mirrorctl.dlm.simulation.WholeClusterSimulation.RunResult;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/**
 * A runner for the simulations of a range of seeds. The runner uses all processors and stops at the
 * first run that finds a violation.
 */
final class SeedRangeRunner {
  private final Optional<SimulationProfile> profile;
  private final long end;
  private final ExecutorService threads;
  private long next;
  private long done;
  private long steps;
  private long faults;
  private Duration time = Duration.ZERO;
  private Optional<RunResult> finding = Optional.empty();

  /**
   * Starts the simulations.
   *
   * @param profile the profile for all runs; if empty, each seed selects its own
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
    for (Optional<Long> taken = take(); taken.isPresent(); taken = take()) {
      long seed = taken.get();
      add(WholeClusterSimulation.run(profile.orElseGet(() -> SimulationProfile.of(seed)), seed));
    }
  }

  private synchronized Optional<Long> take() {
    return next == end || finding.isPresent() ? Optional.empty() : Optional.of(next++);
  }

  private synchronized void add(RunResult life) {
    done++;
    steps += life.steps();
    faults += life.faults();
    time = time.plus(life.time());
    if (life.finding().isPresent() && finding.filter(one -> one.seed() < life.seed()).isEmpty()) {
      finding = Optional.of(life);
    }
  }

  /** Waits for at most the given time, and returns whether all runs have ended. */
  boolean awaitEnd(Duration limit) throws InterruptedException {
    return threads.awaitTermination(limit.toMillis(), TimeUnit.MILLISECONDS);
  }

  synchronized long done() {
    return done;
  }

  synchronized long steps() {
    return steps;
  }

  synchronized long faults() {
    return faults;
  }

  /** Returns the total virtual time of all runs. */
  synchronized Duration time() {
    return time;
  }

  synchronized Optional<RunResult> finding() {
    return finding;
  }
}
