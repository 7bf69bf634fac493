package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs in the rules that keep an array in service after several overlapping outages. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedThirdCopyBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "vote-older: an older vote never counts",
                "core/array/internal/assembly/StartRules",
                "isOlder && vote.seen().isPresent()",
                "false"),
            "cluster.simulation.DegradedStartVotesTest#aNodeThatMissedTheLastChangeCompletesTheMajority",
            "only 1 of 3"),
        Arguments.of(
            PlantedBug.of(
                "vote-idle: a node stores the record only while it runs the array",
                "cluster/LocalInSyncCopy",
                "if (wasJustWritten) {",
                "if (wasJustWritten) { if (copy.isPresent()) { return copy; }"),
            "cluster.simulation.DegradedStartVotesTest#aNodeThatDidNotRunTheArrayExposesARestoredBackup",
            "I5:"),
        Arguments.of(
            PlantedBug.of(
                "vote-missing: a node without a copy adopts the record that it finds",
                "cluster/LocalInSyncCopy",
                "if (wasJustWritten) {",
                "if (wasJustWritten || copy.isEmpty()) {"),
            "cluster.simulation.DegradedStartVotesTest#aNodeWithoutACopyDoesNotCount",
            "I5:"),
        Arguments.of(
            PlantedBug.of(
                "vote-unconfirmed: older votes alone prove the record",
                "core/array/internal/assembly/StartRules",
                "votes.stream().noneMatch(vote -> confirms(vote.copy(), record))",
                "false"),
            "cluster.simulation.DegradedStartVotesTest#olderVotesAloneProveNothing",
            "I5:"),
        Arguments.of(
            PlantedBug.of(
                "vote-witness: the vote of a witness in a backup counts",
                "cluster/WitnessVoter",
                "vote.incarnation() >= incarnation",
                "true"),
            "cluster.simulation.DegradedStartVotesTest#theVoteOfAWitnessInABackupDoesNotCount",
            "I5:"),
        Arguments.of(
            PlantedBug.of(
                "vote-late: a node votes after the record has been removed",
                "dlm/record/ClusterTextRecordStore",
                "ops.addAll(checks);",
                ""),
            "cluster.simulation.DegradedStartVotesTest#noVoteOutlastsTheRecordOfADeletedVolume",
            "/in-sync-votes/"),
        Arguments.of(
            PlantedBug.of(
                "vote-late-witness: a witness votes after the record has been removed",
                "cluster/WitnessVoter",
                "new StoreOp.Check(recordPath, record.get().version()),",
                ""),
            "cluster.simulation.DegradedStartVotesTest#noVoteOutlastsTheRecordOfADeletedVolume",
            "/in-sync-witnesses/"),
        Arguments.of(
            PlantedBug.of(
                "old-refused: a disk that is merely old counts as diverged",
                "core/array/internal/assembly/SplitBrainDetection",
                "return failure.isPresent()",
                "return false && failure.isPresent()"),
            "core.array.internal.management.OldThirdCopyTest#aDiskThatIsMerelyOldIsReAdded",
            "the re-add"),
        Arguments.of(
            PlantedBug.of(
                "old-diverged: a diverged disk counts as merely old",
                "core/array/internal/assembly/SplitBrainDetection",
                "peer.failure().before() > own.events()",
                "true"),
            "core.array.internal.management.OldThirdCopyTest#disksThatFormedASeparateArrayAreRefused",
            "raise a throwable"),
        Arguments.of(
            PlantedBug.of(
                "resume-interim: an interrupted re-add becomes a full rebuild",
                "core/array/internal/metadata/SuperblockWriter",
                "} else if (state.byBitmap()) {",
                "} else if (false) {"),
            "core.array.internal.management.InterruptedReAddTest#aCrashAtAnySuperblockWriteKeepsTheProgress",
            "copied chunks"),
        Arguments.of(
            PlantedBug.of(
                "resume-foreign: a resume point survives an update by another program",
                "core/format/RebuildResumePoint",
                "&& superblock.newChunk() == binding(superblock)",
                ""),
            "core.array.internal.management.InterruptedReAddTest#anUpdateByAnotherProgramVoidsTheResumePoint",
            "copied chunks"),
        Arguments.of(
            PlantedBug.of(
                "silent-again: the other nodes wait for a disk that a change has excluded",
                "core/array/internal/peer/MemberChangeOutcome",
                "device().abandon(\"another node has excluded it\")",
                "device()"),
            "cluster.simulation.SilentMemberTest#aDiskThatHangsWhileAnotherIsFailedCostsOneTimeout",
            "the stall"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy(test, symptom);
  }
}
