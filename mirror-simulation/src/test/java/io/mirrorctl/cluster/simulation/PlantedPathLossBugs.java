package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.cluster.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/**
 * Planted bugs that let a write reach the disk after its node has lost the path to the disk server
 * and continued.
 */
final class PlantedPathLossBugs {
  private PlantedPathLossBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
              "cut-early",
              "a cut is confirmed while requests of the session are still in the disk",
              "cluster/LostConnectionHandler",
              "e.getMessage()); return new Answer.Accepted();",
              "e.getMessage());"),
          bug(
              "uncut",
              "a node fails its requests and unlocks their ranges before its session is cut",
              "cluster/LostConnectionHandler",
              "held.propose(new Cut(number, lost.get()))",
              "Optional.of(new Delivery.Refused(0, TERMINATED_REPLY))"));
}
