package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.cluster.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/** Planted bugs in atomic writes to an array that several nodes use. */
final class PlantedRedoBugs {
  private PlantedRedoBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
              "half",
              "a node reads a range in which a dead node left a torn atomic write",
              "cluster/ClusterRangeLock",
              "mayBeTorn = mode != LockMode.NL && mayHaveTornWrite.getAsBoolean();",
              "mayBeTorn = false;"),
          bug(
              "left",
              "a takeover does not complete a dead node's atomic write",
              "cluster/DeadNodeTakeover",
              "array.finishWrite(departed.getKey(), waiting.keySet());",
              ""),
          bug(
              "again",
              "a completed atomic write is replayed after a node dies",
              "core/array/internal/atomic/AtomicWrites",
              "uninterruptibly(redoSlot::clear);",
              "if (redo == null) { uninterruptibly(redoSlot::clear); }"));
}
