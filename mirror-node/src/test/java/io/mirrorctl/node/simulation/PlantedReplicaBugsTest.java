package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Verifies that the simulation fails without each of the rules T1 to T6 of replicas. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedReplicaBugsTest {

  private static final String RECONCILER = "volume/replica/ReplicaReconciler";
  private static final String SOURCE = "volume/replica/ReplicaSource";
  private static final String PROMOTIONS = "volume/replica/Promotions";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "replica-t1: a number is used again after the loss of the record",
                RECONCILER,
                "replica.lastNumber() + 1",
                "replica.record().transfers().number() + 1"),
            "aReplicaThatHasLostItsRecordContinuesItsHistory",
            "the snapshots with the new data"),
        Arguments.of(
            PlantedBug.of(
                "replica-t1-origin: a transfer resumes with another snapshot",
                "volume/replica/IncomingTransfer",
                "!origin.equals(offer.origin())",
                "false"),
            "aTransferWhoseSnapshotIsGoneMixesNoTwoStates",
            "the first wrong byte"),
        Arguments.of(
            PlantedBug.of(
                "replica-read-back: a received block is not read back",
                "core/copy/ImageReceiver",
                "if (!isStored)",
                "if (false)"),
            "aWriteThatTheDiskDropsIsRepeated",
            "the first wrong byte"),
        Arguments.of(
            PlantedBug.of(
                "replica-t2: retention deletes the last snapshot with all its copies",
                RECONCILER,
                "!safest.equals(Optional.of(one))",
                "true"),
            "retentionKeepsTheNewestSnapshotAndOneThatHasAllItsCopies",
            "the kept snapshots"),
        Arguments.of(
            PlantedBug.of(
                "replica-t3: concurrent requests each get a transfer snapshot",
                "volume/snapshot/SnapshotCreator",
                "SnapshotRules.checkTransfers(id, volume, snapshots.values());",
                ""),
            "aReplicaThatNeverConfirmsLeavesTwoSnapshotsAtMost",
            "the transfer snapshots"),
        Arguments.of(
            PlantedBug.of(
                "replica-t3-full: a full source keeps its transfer snapshots",
                RECONCILER,
                "source.lackOfSpace(volume).isPresent()",
                "false"),
            "aNearlyFullSourceGivesUpItsTransferSnapshots",
            "the transfer snapshots"),
        Arguments.of(
            PlantedBug.of(
                "replica-t4: a grant reads the snapshots of other volumes",
                SOURCE,
                "ReplicaIds.isTransferOf(one, volume.uuid())",
                "true"),
            "aGrantReachesOnlyTheTransferSnapshotsOfItsVolume",
            "the refusal to read another volume"),
        Arguments.of(
            PlantedBug.of(
                "replica-t4-delete: a grant deletes other snapshots of its volume",
                SOURCE,
                "ReplicaIds.isTransferOf(one.record(), array)",
                "one.record().array().equals(array)"),
            "aGrantReachesOnlyTheTransferSnapshotsOfItsVolume",
            "the snapshots of the source"),
        Arguments.of(
            PlantedBug.of(
                    "replica-t5: a promotion settles for a transfer from before the demotion",
                    PROMOTIONS,
                    "now.transfers().number()) + 1",
                    "now.transfers().number())")
                .with(
                    "volume/replica/IncomingTransfer",
                    "ReplicaIds.showsDemotedVolume(offer.origin())",
                    "true"),
            "aPlannedSwitchHasEveryWriteEvenAfterAnInterruptedTransfer",
            "the first wrong byte"),
        Arguments.of(
            PlantedBug.of(
                "replica-t6: a failback discards the diverged data",
                PROMOTIONS,
                "restore(volume.get(), newest, noUndo, progress)",
                "restore(volume.get(), newest, true, progress)"),
            "aFailbackSendsOnlyChangesAndKeepsTheDivergedData",
            "the diverged data"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.ReplicaSimulationTest#" + test, symptom);
  }
}
