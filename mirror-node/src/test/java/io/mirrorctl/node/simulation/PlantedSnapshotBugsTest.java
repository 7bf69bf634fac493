package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one of the rules in docs/protocols/snapshots.md. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedSnapshotBugsTest {
  private static final String HOLD = "core/array/internal/peer/LocalSnapshotHold";
  private static final String COMPARISON =
      "all.stream().map(ImageProgress::digest).distinct().count() > 1";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                    "snapshot-no-hold: the other nodes keep writing while the pools are activated",
                    HOLD,
                    "cluster.whilePeersHold(() -> onThisNode(task))",
                    "onThisNode(task)")
                .with("volume/snapshot/SnapshotTaker", COMPARISON, "false"),
            "snapshotsAreConsistentWhileTwoNodesWrite",
            "the copies are identical"),
        Arguments.of(
            PlantedBug.of(
                    "snapshot-discard: a discard does not wait until its range has been preserved",
                    "core/pool/PreservingDevice",
                    "change(snapshot, offset, length, () -> file.discard(offset, length, options));",
                    "file.discard(offset, length, options);")
                .with(
                    "core/pool/PreservingDevice",
                    "change(snapshot, offset, length, () -> file.writeZeroes(offset, length, options));",
                    "file.writeZeroes(offset, length, options);")
                .with("volume/snapshot/SnapshotTaker", COMPARISON, "false"),
            "snapshotsAreConsistentWhileTwoNodesWrite",
            "the image is not one point in time"),
        Arguments.of(
            PlantedBug.of(
                "snapshot-unacknowledged: a copy counts although its pool did not acknowledge the activation",
                "volume/snapshot/SnapshotTaker",
                "if (!reply.isDone()) {",
                "if (!reply.isDone()) { return; } if (!reply.isDone()) {"),
            "anActivationCountsOnlyIfItWasAcknowledgedDuringTheHold",
            "a snapshot without an acknowledgement"),
        Arguments.of(
            PlantedBug.of(
                "snapshot-expired-hold: a hold counts although the nodes have resumed their I/O",
                "core/array/internal/membership/MemberIoQuiesceGate",
                "return release();",
                "return release() || true;"),
            "aHoldExpiresAndThenProvesNothing",
            "the outcome of an expired hold"),
        Arguments.of(
            PlantedBug.of(
                    "snapshot-death: a snapshot continues although a node died during its hold",
                    "cluster/SnapshotHoldCoordinator",
                    "deaths.value() == before",
                    "true")
                .with(HOLD, "|| cluster.deaths() < 0", ""),
            "aNodeThatDiesDuringTheHoldAbortsTheSnapshot",
            "a snapshot during which a node died"),
        Arguments.of(
            PlantedBug.of(
                "snapshot-resync: a snapshot does not wait for a pending resync",
                HOLD,
                "set.inSync().size() > 1",
                "false"),
            "aSnapshotWaitsForTheTakeoverAndItsResync",
            "a snapshot during a takeover"),
        Arguments.of(
            PlantedBug.of(
                "snapshot-rebuilding: a member that is being rebuilt gets a copy",
                "volume/snapshot/SnapshotRules",
                "members.isInSync(file)",
                "members.isInUse(file)"),
            "onlyInSyncMembersGetACopy",
            "the copies during a rebuild"),
        Arguments.of(
            PlantedBug.of(
                "snapshot-hung-pool: writes wait for a pool that does not respond to the activation",
                "volume/snapshot/SnapshotTaker",
                "ACTIVATION_TIMEOUT = Duration.ofSeconds(2)",
                "ACTIVATION_TIMEOUT = Duration.ofSeconds(60)"),
            "aLateActivationFailsTheSnapshotAndReleasesTheWrites",
            "the longest write"),
        Arguments.of(
            PlantedBug.of(
                    "snapshot-restored-creating: the cleanup of an interrupted snapshot removes finished images",
                    "volume/snapshot/SnapshotCleaner",
                    "finished.add(holder);",
                    "")
                .with(
                    "volume/snapshot/SnapshotCleaner",
                    "pool.images().abandon(id)",
                    "pool.images().remove(id)"),
            "aSnapshotThatIsRestoredAsCreatingKeepsItsImages",
            "the snapshots after the restore"),
        Arguments.of(
            PlantedBug.of(
                "snapshot-delete-read: a snapshot is deleted while it is being read",
                "volume/snapshot/Snapshots",
                "pool.images().isInUse(id)",
                "false"),
            "deleteRefusesWhileAnImageIsRead",
            "a delete during an export"),
        Arguments.of(
            PlantedBug.of(
                "snapshot-damaged: a volume with damaged sectors gets a snapshot",
                "volume/snapshot/SnapshotRules",
                "!damage.damaged().isEmpty()",
                "false"),
            "aVolumeWithDamagedSectorsIsRefused",
            "a snapshot of damaged sectors"),
        Arguments.of(
            PlantedBug.of(
                "snapshot-grow: a volume grows while its snapshot is being taken",
                "volume/snapshot/Snapshots",
                "one.array().equals(array)",
                "false"),
            "growAndDeleteWaitForASnapshot",
            "the images after the grow"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.SnapshotSimulationTest#" + test, symptom);
  }
}
