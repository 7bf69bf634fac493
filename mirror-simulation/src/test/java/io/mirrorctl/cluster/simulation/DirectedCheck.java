package io.mirrorctl.cluster.simulation;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The test that detects a planted bug which random runs rarely or never reveal, because a second
 * safeguard masks the bug or because it needs a rare schedule.
 *
 * @param id the part of the bug's name before the colon
 * @param test {@code package.Class#method}, relative to io.mirrorctl
 * @param symptom text that the failure must contain
 */
record DirectedCheck(String id, String test, String symptom) {
  private static final List<DirectedCheck> ALL =
      List.of(
          new DirectedCheck(
              "A14",
              "core.array.internal.sync.ClusteredResyncTest#aNodeThatWaitsForItsTurnToCopyCanLeave",
              "TimeoutException"),
          new DirectedCheck(
              "T2",
              "core.array.internal.io.SuspendedWriteRangesTest#windowsArePerNodeAndHalfOpen",
              "in slot 2's window"),
          new DirectedCheck(
              "T4",
              "dlm.lock.LockGrantRulesTest#theDeathOfAWriterInvalidatesTheValueUntilTheNextWrite",
              "valid=false"),
          new DirectedCheck(
              "R10",
              "core.array.internal.sync.ClusteredResyncTest#aReadRepairDoesNotOverwriteAnotherNodesWrite",
              "bytes["),
          new DirectedCheck(
              "R13",
              "cluster.NodeDeathTest#anotherNodeCompletesADeadNodesChange",
              "TimeoutException"),
          new DirectedCheck(
              "R14",
              "dlm.message.BroadcastChannelTest#anUnresponsiveReceiverIsEjectedAndTheSenderContinues",
              "waits for ever"),
          new DirectedCheck(
              "R15",
              "cluster.SharedResyncWindowsTest#aNodeThatJoinsBetweenAnnouncementsSuspendsBothWindowsEntirely",
              "raise a throwable"),
          new DirectedCheck(
              "R19",
              "core.array.internal.sync.ClusteredResyncTest#aParkedWriteIsRepeatedWhereOldDataWasCopiedOverIt",
              "bytes["),
          new DirectedCheck(
              "early",
              "core.array.SharedCrashTest#noRebuildBeginsBeforeTheBitsOfADeadNodeAreKnown",
              "[the rebuild]"),
          new DirectedCheck(
              "deaths",
              "core.array.SharedCrashTest#aMemberIsNotActivatedWhenANodeDiedSinceThePassBegan",
              "to be false"),
          new DirectedCheck(
              "dirty",
              "core.array.SharedCrashTest#aMemberIsNotActivatedWhileAChunkStillNeedsCopying",
              "[activated]"),
          new DirectedCheck(
              "result",
              "core.block.LeasedDeviceTest#noResultIsUsedWhenTheLeaseEndedMeanwhileAndLateWritesAreReported",
              "to have failed"),
          new DirectedCheck(
              "late",
              "core.block.LeasedDeviceTest#aWriteThatFailedAfterTheLeaseEndedIsAlsoReported",
              "disk 1..2"),
          new DirectedCheck(
              "path",
              "cluster.simulation.HungDiskSimulationTest#anOperatorNeedNotWaitUntilTheNodeFailsTheDiskAutomatically",
              "to be true"),
          new DirectedCheck(
              "stopped",
              "cluster.simulation.HungDiskSimulationTest#aDiskIsNotReAddedWhileAStoppingNodeHasWritesInFlightToIt",
              "to be completed exceptionally"),
          new DirectedCheck(
              "kept",
              "cluster.simulation.HungDiskSimulationTest#theLastDiskIsAwaitedWhenEachDiskHangsForADifferentNode",
              "I11"),
          new DirectedCheck(
              "left",
              "cluster.SharedAtomicWritesTest#aDeadNodesAtomicWriteIsCompletedBeforeAnyNodeReadsIt",
              "to contain exactly"),
          new DirectedCheck(
              "elsewhere",
              "core.array.internal.io.ReadMemberSelectorTest#aSlowReadOfASharedArrayIsNotRedirected",
              "may be redirected"),
          new DirectedCheck(
              "unknown",
              "cluster.NodeDeathTest#writesOfAJoiningNodeWaitForAPendingTakeover",
              "raise a throwable"),
          new DirectedCheck(
              "raced",
              "core.array.internal.io.ReadPolicyTest#aReadIsRepeatedIfAnOverlappingWriteStartsDuringIt",
              "the second disk"),
          new DirectedCheck(
              "logged",
              "core.array.SharedLostSectorsTest#aWriteRepairsALostSectorForAllNodes",
              "BadBlockLog"),
          new DirectedCheck(
              "others",
              "core.array.internal.peer.SharedDisksTest#aNodeThatHasNotWrittenDetectsAnOlderStateFromOtherNodesWrites",
              "raise a throwable"));

  static Optional<DirectedCheck> of(PlantedBug bug) {
    return Stream.concat(ALL.stream(), PlantedReAddBugs.CHECKS.stream())
        .filter(check -> bug.name().startsWith(check.id + ":"))
        .findFirst();
  }
}
