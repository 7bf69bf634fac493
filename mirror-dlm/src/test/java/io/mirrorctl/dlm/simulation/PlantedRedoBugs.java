package io.mirrorctl.dlm.simulation;

import static io.mirrorctl.dlm.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/** Planted bugs in atomic writes to an array that several nodes use. */
final class PlantedRedoBugs {
  private PlantedRedoBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
              "half",
              "a node reads where a dead one has left half of an atomic write",
              "dlm/cluster/CoherentRange",
              "mayBeTorn = mode != LockMode.NL && unfinished.getAsBoolean();",
              "mayBeTorn = false;"),
          bug(
              "left",
              "nobody finishes what a dead node wrote atomically",
              "dlm/cluster/Takeover",
              "array.finishWrite(gone.getKey(), waiting.keySet());",
              ""),
          bug(
              "again",
              "an atomic write that has ended is done again after a death",
              "core/array/internal/atomic/AtomicWrites",
              "uninterruptibly(place::clear);",
              "if (redo == null) { uninterruptibly(place::clear); }"));
}
