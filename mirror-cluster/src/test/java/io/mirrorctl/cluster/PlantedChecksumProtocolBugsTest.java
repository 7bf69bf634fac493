package io.mirrorctl.cluster;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Bugs in the checksum protocol between nodes, each with the schedule that detects it. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedChecksumProtocolBugsTest {
  private static final String SCHEDULES = "cluster.ChecksumsOverZooKeeperTest#";

  @Test
  void abandonedMarksAreDetected() throws Exception {
    PlantedBug.of(
            "C21: a node that leaves with marks frees its slot",
            "cluster/ClusterArray",
            "&& !components.array().checksums().hasMarks()",
            "")
        .assertFoundBy(SCHEDULES + "theMarksOfALeavingNodeAreAdopted", "marks adopted");
  }

  @Test
  void aSettingThatIsNotRestoredIsDetected() throws Exception {
    PlantedBug.of(
            "SR16: an interrupted change of the checksum setting prevents nodes from joining",
            "cluster/DeadNodeTakeover",
            "checksums.restoreSetting(array);",
            "")
        .with("cluster/ClusteredArrayJoiner", "MAX_JOIN_ATTEMPTS = 120;", "MAX_JOIN_ATTEMPTS = 2;")
        .assertFoundBy(SCHEDULES + "aNodeJoinsAfterAnotherHasDiedDuringAChange", "being changed");
  }
}
