package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.internal.integrity.PlantedChecksumBugsTest.BugCase;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Bugs in the choice of a recovery source and in the damage log, with the tests that detect them.
 */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedRecoveryBugsTest {
  private static final String SIMULATION =
      "internal.integrity.CorruptionSimulationTest#noCorruptionSpreadsAndNoWriteIsLost";

  static Stream<BugCase> bugs() {
    return Stream.of(
        new BugCase(
            PlantedBug.of(
                "repair-P1: a repair decides a tie",
                "core/array/internal/integrity/DifferenceResolver",
                "return proven;",
                "return proven.or(() -> copies.keySet().stream().findFirst());"),
            "internal.integrity.RepairTest#eachBlockIsRepairedFromItsMajorityAndATieStays",
            "P1"),
        new BugCase(
            PlantedBug.of(
                "repair-P2: a repair gives a damaged block a new checksum",
                "core/array/internal/integrity/DifferenceResolver",
                "&& !isDamaged(block, candidates, checksum)",
                ""),
            "internal.integrity.RepairTest#aMajorityDoesNotDecideADamagedBlockThatHasLostItsChecksum",
            "P2"),
        new BugCase(
            PlantedBug.of(
                "source1: a resync ignores the last known checksum",
                "core/array/internal/integrity/RepairSourceSelector",
                ".or(() -> findMatching(copies, lastKnown))",
                ""),
            SIMULATION,
            "I15"),
        new BugCase(
            PlantedBug.of(
                "source2: a re-add invalidates checksums",
                "core/bitmap/WriteIntentBitmap",
                "markDirtyChunksNeeded(true);",
                "markDirtyChunksNeeded(false);"),
            SIMULATION,
            "I15"),
        new BugCase(
            PlantedBug.of(
                "source3: a returning member is never a source",
                "core/array/internal/integrity/ChecksumVerifier",
                "recovering = readRecovering(block);",
                "recovering = Map.of();"),
            SIMULATION,
            "I15"),
        new BugCase(
            PlantedBug.of(
                "source4: a read repair is not verified",
                "core/array/internal/io/ReadRepair",
                "&& verifyRepairData(offset, into, unreadable)",
                ""),
            SIMULATION,
            "I15"),
        new BugCase(
            PlantedBug.of(
                "source5: a read is served before the resync has chosen the correct copy",
                "core/array/internal/io/ArrayIoPath",
                "resyncHook.reconcile(offset, all);",
                ""),
            SIMULATION,
            "read]"),
        new BugCase(
            PlantedBug.of(
                "source6: checksums beyond a dirty chunk are discarded unused",
                "core/array/internal/sync/SyncCopyPass",
                "copier.reconcile(subsystem, rest);",
                ""),
            SIMULATION,
            "I15"),
        new BugCase(
            PlantedBug.of(
                "source7: a partial write discards a checksum unused",
                "core/array/internal/integrity/ChecksumReadVerifier",
                "if (!cluster.isShared() && !expected(subsystem, block).isEmpty()) {",
                "if (false) {"),
            SIMULATION,
            "I15"),
        new BugCase(
            PlantedBug.of(
                "source8: checksums remain valid after a crash",
                "core/array/internal/assembly/AssembledArrayState",
                "loadSlot(candidate, slot, bitmap, false);",
                "loadSlot(candidate, slot, bitmap, true);"),
            "internal.integrity.RecoverySourceTest#afterARestartAReturningCopyIsListedButDoesNotWin",
            "I15"),
        new BugCase(
            PlantedBug.of(
                "source9: a majority is ignored",
                "core/array/internal/integrity/RepairSourceSelector",
                "return majority(copies)",
                "return Optional.<MirrorLeg>empty()"),
            "internal.integrity.RecoverySourceTest#aMajorityBeatsADiskThatLostAFlushedWrite",
            "I15"),
        new BugCase(
            PlantedBug.of(
                "source10: a takeover restores the old copy",
                "core/array/internal/integrity/MemberCopyReconciler",
                "isShared || !equalizes",
                "!equalizes"),
            "internal.integrity.RecoverySourceTest#aTakeoverKeepsTheCopyThatSurvivorsRead",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "source11: a read returns an incomplete write",
                "core/array/internal/integrity/OnDemandBlockReconciler",
                "!rangeLock.isFree(range)",
                "false"),
            "internal.integrity.RecoverySourceTest#aReadWaitsForAWriteThatOnlyOneMemberHas",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "source12: uncertain sectors are not listed",
                "core/array/internal/integrity/DamageLog",
                "r.uncertain().union(sectors)",
                "r.uncertain()"),
            "internal.integrity.RecoverySourceTest#aResyncKeepsTheMatchingCopyAndArchivesTheOther",
            "uncertain sectors"),
        new BugCase(
            PlantedBug.of(
                "source13: damaged blocks get new checksums",
                "core/array/Scrubbing",
                ".forEach(common::clear)",
                ""),
            "internal.integrity.RecoverySourceTest#damageSurvivesCrashesAndNewDisksUntilItIsRewritten",
            "damaged sectors"),
        new BugCase(
            PlantedBug.of(
                "source14: a save overwrites the changes of another node",
                "core/array/internal/integrity/DamageLog",
                "refresh(); Set<",
                "Set<"),
            "internal.integrity.RecoverySourceTest#aTakeoverKeepsTheCopyThatSurvivorsRead",
            "both changes"),
        new BugCase(
            PlantedBug.of(
                "source15: a hole is reported on the evidence of a single member",
                "core/array/internal/integrity/HoleVerifyingExtentReader",
                "isData || isConfirmed",
                "true || isConfirmed"),
            "internal.integrity.RecoverySourceTest#onlyConfirmedHolesAreReported",
            "a false hole"),
        new BugCase(
            PlantedBug.of(
                "source16: a large hole is reported on the evidence of a single member",
                "core/array/internal/integrity/HoleVerifyingExtentReader",
                "legs.size() < 2",
                "legs.isEmpty()"),
            "internal.integrity.ReportedHolesTest#dataThatOneMemberHasLostIsNoHole",
            "a false hole"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsTest(BugCase bugCase) throws Exception {
    bugCase.bug().assertFoundBy("core.array." + bugCase.test(), bugCase.expectedMessage());
  }
}
