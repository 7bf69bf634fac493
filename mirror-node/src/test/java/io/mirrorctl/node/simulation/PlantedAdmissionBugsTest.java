package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one of the rules in docs/protocols/space.md. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedAdmissionBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "admission-image-unchecked: an image is admitted whatever it can retain",
                "core/pool/SpaceLedger",
                "if (space.isWithinLimits()) {",
                "if (true) {"),
            "snapshotsAreAdmittedUntilTheirChangesNoLongerFit",
            "the use after a complete overwrite"),
        Arguments.of(
            PlantedBug.of(
                "admission-image-in-full: an image is charged for the blocks of the previous one",
                "core/pool/Sharing",
                "image.allocatedBytes() - link.unchangedBytes()",
                "image.allocatedBytes()"),
            "snapshotsAreAdmittedUntilTheirChangesNoLongerFit",
            "the snapshots that fit"),
        Arguments.of(
            PlantedBug.of(
                "admission-shared-as-own: the shared blocks of a member count as writable in place",
                "core/pool/Sharing",
                "file.allocatedBytes() - member.sharedBytes()",
                "file.allocatedBytes()"),
            "sharedBlocksHideNoForeignFiles",
            "the use after a complete overwrite"),
        Arguments.of(
            PlantedBug.of(
                "admission-counted-twice: the blocks of clones count again although an image has them",
                "core/pool/Sharing",
                "blocks.exclude(extent);",
                ""),
            "sharedBlocksHideNoForeignFiles",
            "the use after a complete overwrite"),
        Arguments.of(
            PlantedBug.of(
                "admission-clones-as-foreign: the blocks that clones share count as foreign",
                "core/pool/Sharing",
                "exclusive + commonBytes",
                "exclusive"),
            "aCloneFreesThePromiseOfItsDeletedSnapshot",
            "a volume in the freed space"),
        Arguments.of(
            PlantedBug.of(
                "admission-early-refusal: a pool refuses a file before it has measured its space",
                "core/pool/SpaceLedger",
                "isCurrent && isSettled(known, contents)",
                "true"),
            "aRestartedPoolWaitsForItsMeasurement",
            "a command before the measurement"),
        Arguments.of(
            PlantedBug.of(
                "admission-old-measurement: an image is admitted with a measurement from before it",
                "core/pool/SpaceLedger",
                "? known.sharing().knows(contents.stableImages(complete))",
                "? true"),
            "anImageIsNotAdmittedWithAnEarlierMeasurement",
            "the use after a complete overwrite"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.AdmissionSimulationTest#" + test, symptom);
  }
}
