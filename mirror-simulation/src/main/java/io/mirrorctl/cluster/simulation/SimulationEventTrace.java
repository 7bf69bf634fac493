package io.mirrorctl.cluster.simulation;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.dlm.simulation.Simulation;
import java.util.function.Consumer;

/**
 * The event log of a simulation run. The log always maintains a hash of the events, which can be
 * used to compare runs. If a consumer is attached, the log also produces text.
 */
final class SimulationEventTrace {
  private final Simulation simulation;
  private final Consumer<String> sink;
  private final boolean hasSink;
  private long hash = 1;

  private SimulationEventTrace(Simulation simulation, Consumer<String> sink, boolean hasSink) {
    this.simulation = simulation;
    this.sink = sink;
    this.hasSink = hasSink;
  }

  static SimulationEventTrace hashOnly(Simulation simulation) {
    return new SimulationEventTrace(simulation, _ -> {}, false);
  }

  static SimulationEventTrace withSink(Simulation simulation, Consumer<String> sink) {
    return new SimulationEventTrace(simulation, sink, true);
  }

  /**
   * Records an event.
   *
   * @param args the format arguments; each argument must produce the same string in every run with
   *     the same seed
   */
  @FormatMethod
  void log(@FormatString String format, Object... args) {
    mix(simulation.nanos());
    for (Object arg : args) {
      mix(arg.toString().hashCode());
    }
    if (hasSink) {
      long micros = simulation.nanos() / 1000;
      sink.accept(
          "%4d.%06d  %s".formatted(micros / 1_000_000, micros % 1_000_000, format.formatted(args)));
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
