package io.mirrorctl.cluster.simulation;

import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * A runner for whole-cluster simulations. A seed determines each run. The nodes run the production
 * code. Nodes, disks, servers and clients all run in one thread and in virtual time, and the runner
 * injects faults at critical points. Several runs can execute concurrently if the nodes do not log.
 * With logging, all runs would share the logger's lock.
 *
 * <p>A seed produces the same run in every process. The production code must therefore not depend
 * on the iteration order of {@code Set.of}, {@code Set.copyOf}, or a {@code HashMap} whose keys do
 * not override {@code hashCode}. Every wait in the production code must use {@link
 * io.mirrorctl.core.env.Env} as its time source. A thread must not wait while holding a monitor.
 */
public final class WholeClusterSimulation {
  private WholeClusterSimulation() {}

  /**
   * The result of one simulation run.
   *
   * @param profile the scenario of the run
   * @param steps the number of events that were executed
   * @param time the virtual time that the run took
   * @param hash a hash of the run's event log; identical runs have the same hash
   * @param finding the violation that the run found, if any
   */
  public record RunResult(
      SimulationProfile profile,
      long seed,
      long steps,
      int faults,
      Duration time,
      long hash,
      Optional<Throwable> finding) {}

  /** Runs one simulation. */
  public static RunResult run(SimulationProfile profile, long seed) {
    var simulation = new Simulation(seed);
    return run(profile, simulation, SimulationEventTrace.hashOnly(simulation));
  }

  /** Runs one simulation and passes each logged event to {@code sink} as a line of text. */
  public static RunResult run(SimulationProfile profile, long seed, Consumer<String> sink) {
    var simulation = new Simulation(seed);
    return run(profile, simulation, SimulationEventTrace.withSink(simulation, sink));
  }

  private static RunResult run(
      SimulationProfile profile, Simulation simulation, SimulationEventTrace trace) {
    Optional<Throwable> finding = Optional.empty();
    var cluster = new SimulatedCluster(profile, simulation, trace);
    try {
      cluster.start();
      cluster.injectFaults();
      cluster.recoverAndVerify();
    } catch (Error | RuntimeException | IOException e) {
      finding = Optional.of(e);
    }
    return new RunResult(
        profile,
        simulation.seed(),
        simulation.events(),
        cluster.faultCount(),
        simulation.time(),
        trace.hash(),
        finding);
  }
}
