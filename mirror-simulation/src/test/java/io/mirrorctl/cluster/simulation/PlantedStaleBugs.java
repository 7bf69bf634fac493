package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.cluster.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/** Bugs in the cluster's record of in-sync disks. */
final class PlantedStaleBugs {
  private PlantedStaleBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
              "stale-start",
              "a node starts an array without checking the in-sync record",
              "cluster/DlmClusterCoordinator",
              "inSyncStore.refuseStale(disks);",
              ""),
          bug(
              "stale-record",
              "the in-sync record is created but never updated",
              "cluster/InSyncDiskRecordStore",
              "if (existing.filter(isUpToDate).isPresent()) {",
              "if (existing.isPresent()) {"),
          bug(
              "stale-backup",
              "a record from a backup blocks a disk that was re-added later",
              "core/array/internal/assembly/StartRules",
              "return membersMissing && events <= members.events();",
              "return membersMissing;"));
}
