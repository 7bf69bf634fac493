package io.mirrorctl.core.array;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove a rule of the incomplete flag. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedIncompleteFlagBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "incomplete-served: a flagged array serves its clients",
                "core/array/IncompleteFlag",
                "new GuardedClientDevice(device, this)",
                "device"),
            "noCrashExposesAMixtureOnAnyMember",
            "mixture"),
        Arguments.of(
            PlantedBug.of(
                "incomplete-freshest: a start takes the flag from any member",
                "core/array/internal/assembly/AssembledArrayState",
                "DataFlags.of(freshest)",
                "DataFlags.of(plan.placements().getFirst().candidate().superblock())"),
            "noCrashExposesAMixtureOnAnyMember",
            "the state of the freshest superblock"),
        Arguments.of(
            PlantedBug.of(
                "incomplete-unflushed: the flag is cleared before the data is durable",
                "core/array/IncompleteFlag",
                "ioPath.flush(); members.change",
                "members.change"),
            "theDataIsDurableBeforeTheFlagIsCleared",
            "unflushed sectors"),
        Arguments.of(
            PlantedBug.of(
                "incomplete-re-add: a returning member gets the newest event count without the flag",
                "core/array/internal/metadata/SuperblockWriter",
                "DataFlags.of(newest).applyTo(next);",
                "DataFlags.NONE.applyTo(next);"),
            "aReturningMemberNeitherSetsNorClearsTheFlag",
            "one state per event count"),
        Arguments.of(
            PlantedBug.of(
                "incomplete-peer: a node ignores the flag that another node has set",
                "core/array/internal/peer/MemberChangeOutcome",
                "DataFlags.of(freshest)",
                "before.flags()"),
            "peersAndJoiningNodesFollowTheFlag",
            "the peer"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsTest(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("core.array.IncompleteFlagTest#" + test, symptom);
  }
}
