package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one of the checks of clones, imports and exports. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedCopyBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "copy-unverified: a snapshot's blocks are not compared with its manifest",
                "core/copy/SnapshotReader",
                "ChecksumFunction.matches(expected.get(block), piece.block(index))",
                "expected.get(block) != BlockChecksums.NONE"),
            "the first wrong byte of the export"),
        Arguments.of(
            PlantedBug.of(
                "copy-trusted-hole: a hole in an image is skipped without the manifest's consent",
                "core/copy/DataRanges",
                "Math.min(zeroesEnd, skipHole(start))",
                "skipHole(start)"),
            "the first wrong byte of the export"),
        Arguments.of(
            PlantedBug.of(
                "copy-trusted-reflink: a clone keeps the blocks that it shares with a damaged image",
                "core/copy/MemberFiller",
                "if (found.equals(piece)) {",
                "if (found.remaining() > 0) {"),
            "the first wrong byte of a member"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String symptom) throws Exception {
    bug.assertFoundBy(
        "node.simulation.VolumeCopySimulationTest#damagedCopiesYieldCorrectDataOrAFailure",
        symptom);
  }
}
