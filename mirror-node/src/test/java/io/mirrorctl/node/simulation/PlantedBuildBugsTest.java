package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Verifies that the simulation fails without each of the rules B1 to B6 of builds. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedBuildBugsTest {
  private static final String FILLER = "core/copy/ImageFiller";
  private static final String BUILDER = "volume/snapshot/SnapshotBuilder";
  private static final String SURPLUS = "volume/snapshot/SurplusCopies";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "build-b1: a built image is not read back",
                FILLER,
                "!tryRead(offset, found) || !found.equals(wanted)",
                "false"),
            "aWriteThatTheDiskDropsIsRepeated",
            "the first wrong byte"),
        Arguments.of(
            PlantedBug.of(
                "build-b2: a checkpoint covers data that has not been compared",
                FILLER,
                "walk.wasStopped ? walk.position : size",
                "size"),
            "aSlowBuildContinuesFromItsCheckpoints",
            "the first wrong byte"),
        Arguments.of(
            PlantedBug.of(
                "build-b3: a node continues a build without fencing its predecessor",
                "volume/state/PoolInventory",
                "known.pool().fence(departed);",
                ""),
            "theNodeThatContinuesABuildFirstFencesItsPredecessor",
            "the fence"),
        Arguments.of(
            PlantedBug.of(
                    "build-b4: a copy is built in a pool that the record does not list",
                    BUILDER,
                    "      recordPool();",
                    "")
                .with(BUILDER, "&& record.pools().contains(pool);", ";"),
            "aSnapshotThatIsDeletedWhileItsNewPoolIsAwayDoesNotReappear",
            "the images of the deleted snapshot"),
        Arguments.of(
            PlantedBug.of(
                "build-b5: a surplus copy is removed although the others are unverified",
                SURPLUS,
                "      verify(plan, snapshot, wanted, verifier);",
                ""),
            "anOldCopyThatIsTheLastGoodOneRepairsTheOthersBeforeItIsRemoved",
            "the first wrong byte"),
        Arguments.of(
            PlantedBug.of(
                "build-b5-late: a surplus copy is removed although another has vanished",
                SURPLUS,
                "stillExist(id, wanted)",
                "true"),
            "aCopyThatVanishesAfterItsVerificationKeepsTheOldOne",
            "the copies"),
        Arguments.of(
            PlantedBug.of(
                    "build-b6: a build takes space that is promised to a volume",
                    BUILDER,
                    "Math.min(MAX_TURN_BYTES, (spare - Manifest.fileBytes(imageBytes)) / 2)",
                    "MAX_TURN_BYTES")
                .with(
                    "core/pool/SpaceLedger",
                    "&& !fits.test(measuredSpace(storage, fits, env))",
                    "&& false"),
            "aBuildWaitsForSpaceThatNoVolumeNeeds",
            "the images in the promised space"),
        Arguments.of(
            PlantedBug.of(
                "build-repair: a damaged copy is rebuilt from a neighbour that was never read",
                "volume/snapshot/CopyPlan",
                ".filter(id -> verified.equals(Optional.of(id)))",
                ""),
            "aDamagedCopyIsRepairedAlthoughItsNeighbourSharesTheDamage",
            "the repaired byte"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.SnapshotBuildSimulationTest#" + test, symptom);
  }
}
