package io.mirrorctl.dlm.simulation;

import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Lives of whole clusters, each from a seed: nodes with the product's own code, disks, servers and
 * clients in one thread and in virtual time, and faults at bad moments. Lives may run beside each
 * other, if the nodes log nothing: a log has a lock that all wait for.
 *
 * <p>A seed gives the same life in every process. So the product's code must not depend on the
 * order in which {@code Set.of}, {@code Set.copyOf}, or a {@code HashMap} whose keys have no {@code
 * hashCode} of their own, are iterated. Its waits take their time from {@link
 * io.mirrorctl.core.env.Env}, and no thread waits while it holds a monitor.
 */
public final class SystemSimulation {
  private SystemSimulation() {}

  /**
   * One life.
   *
   * @param profile what kind of life it is
   * @param steps things that happened one after the other
   * @param time virtual time that it took
   * @param hash the same for the same life
   * @param finding what did not hold
   */
  public record Life(
      Profile profile,
      long seed,
      long steps,
      int faults,
      Duration time,
      long hash,
      Optional<Throwable> finding) {}

  /** Runs a life. */
  public static Life run(Profile profile, long seed) {
    var simulation = new Simulation(seed);
    return run(profile, simulation, RunTrace.unread(simulation));
  }

  /** Runs a life and reports everything that happens, a line each. */
  public static Life run(Profile profile, long seed, Consumer<String> reader) {
    var simulation = new Simulation(seed);
    return run(profile, simulation, RunTrace.readBy(simulation, reader));
  }

  private static Life run(Profile profile, Simulation simulation, RunTrace trace) {
    Optional<Throwable> finding = Optional.empty();
    var world = new World(profile, simulation, trace);
    try {
      world.begin();
      world.live();
      world.end();
    } catch (Error | RuntimeException | IOException e) {
      finding = Optional.of(e);
    }
    return new Life(
        profile,
        simulation.seed(),
        simulation.events(),
        world.faults(),
        simulation.time(),
        trace.hash(),
        finding);
  }
}
