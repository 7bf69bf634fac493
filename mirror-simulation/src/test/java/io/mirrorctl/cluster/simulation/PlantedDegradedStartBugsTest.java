package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one guard of an automatic degraded start. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedDegradedStartBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "proof-skipped: an automatic start needs no proof",
                "cluster/InSyncDiskRecordStore",
                "checkDegradedStart(disks);",
                ""),
            "anArrayThatAnOperatorStoppedIsRefused",
            "\"started\""),
        Arguments.of(
            PlantedBug.of(
                "proof-minority: a minority of nodes can confirm the in-sync record",
                "core/array/internal/assembly/StartRules",
                "2 * support + tieBreaker <= evidence.voters()",
                "support == 0"),
            "aMinorityCannotRuleOutARestoredBackup",
            "I5:"),
        Arguments.of(
            PlantedBug.of(
                "proof-old-votes: votes of dead nodes count",
                "core/array/internal/assembly/StartRules",
                ".filter(Vote::isFromLiveNode)",
                ""),
            "votesInABackupDoNotCount",
            "I5:"),
        Arguments.of(
            PlantedBug.of(
                "proof-veto: a node with a higher event count is outvoted",
                "core/array/internal/assembly/StartRules",
                "Math.max(vote.copy().events(), vote.seen().orElse(0)) > record.members().events()",
                "false"),
            "oneNodeWithALaterStateOverrulesTheMajority",
            "I5:"),
        Arguments.of(
            PlantedBug.of(
                "proof-release: joins by earlier releases are ignored",
                "core/array/internal/assembly/StartRules",
                "!evidence.uncountedJoins().equals(record.seal())",
                "false"),
            "aJoinByAnEarlierReleaseVoidsTheProof",
            "\"started\""));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String schedule, String symptom) throws Exception {
    bug.assertFoundBy("cluster.simulation.DegradedStartTest#" + schedule, symptom);
  }
}
