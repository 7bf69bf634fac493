package io.mirrorctl.dlm.simulation;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import java.util.function.Consumer;

/**
 * The event log of a simulation run. It always maintains a hash of the events, by which runs can be compared, and also produces text if a consumer is attached.
 */
final class SimulationEventTrace {
  private final Simulation simulation;
  private final Consumer<String> reader;
  private final boolean isRead;
  private long hash = 1;

  private SimulationEventTrace(Simulation simulation, Consumer<String> reader, boolean isRead) {
    this.simulation = simulation;
    this.reader = reader;
    this.isRead = isRead;
  }

  static SimulationEventTrace hashOnly(Simulation simulation) {
    return new SimulationEventTrace(simulation, _ -> {}, false);
  }

  static SimulationEventTrace readBy(Simulation simulation, Consumer<String> reader) {
    return new SimulationEventTrace(simulation, reader, true);
  }

  /**
   * Records an event.
   *
   * @param args the format arguments; each argument must produce the same string in every run with
   *     the same seed
   */
  @FormatMethod
  void log(@FormatString String what, Object... args) {
    mix(simulation.nanos());
    for (Object arg : args) {
      mix(arg.toString().hashCode());
    }
    if (isRead) {
      long micros = simulation.nanos() / 1000;
      reader.accept(
          "%4d.%06d  %s".formatted(micros / 1_000_000, micros % 1_000_000, what.formatted(args)));
    }
  }

  private void mix(long value) {
    hash = (hash ^ value) * 0x9E37_79B9_7F4A_7C15L;
    hash ^= hash >>> 32;
  }

  long hash() {
    return hash;
  }
}
