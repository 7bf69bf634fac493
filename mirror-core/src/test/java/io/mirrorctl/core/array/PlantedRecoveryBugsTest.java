package io.mirrorctl.core.array;

import io.mirrorctl.core.Silent;
import io.mirrorctl.core.array.PlantedChecksumBugsTest.Sought;
import io.mirrorctl.planted.PlantedBug;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Bugs in the choice of a recovery source and in the damage log, with the tests that detect them.
 */
@Tag("slow")
@ExtendWith(Silent.class)
class PlantedRecoveryBugsTest {
  private static final String SIMULATION =
      "CorruptionSimulationTest#noCorruptionSpreadsAndNoWriteIsLost";

  static Stream<Sought> bugs() {
    return Stream.of(
        new Sought(
            PlantedBug.of(
                "source1: a resync ignores the last known checksum",
                "core/array/SourceChoice",
                ".or(() -> matching(copies, lastKnown))",
                ""),
            SIMULATION,
            "I15"),
        new Sought(
            PlantedBug.of(
                "source2: a re-add invalidates checksums",
                "core/bitmap/WriteIntentBitmap",
                "needDirtyChunks(true);",
                "needDirtyChunks(false);"),
            SIMULATION,
            "I15"),
        new Sought(
            PlantedBug.of(
                "source3: a returning member is never a source",
                "core/array/Verifier",
                "recovering = readRecovering(block);",
                "recovering = Map.of();"),
            SIMULATION,
            "I15"),
        new Sought(
            PlantedBug.of(
                "source4: a read repair is not verified",
                "core/array/ReadRepair",
                "&& isVerified(offset, into, unreadable)",
                ""),
            SIMULATION,
            "I15"),
        new Sought(
            PlantedBug.of(
                "source5: a read precedes the choice of the resync",
                "core/array/ArrayData",
                "guard.reconcile(offset, all);",
                ""),
            SIMULATION,
            "I15"),
        new Sought(
            PlantedBug.of(
                "source6: checksums beyond a dirty chunk are discarded unused",
                "core/array/SyncPass",
                "copy.reconcile(kept, rest);",
                ""),
            SIMULATION,
            "I15"),
        new Sought(
            PlantedBug.of(
                "source7: a partial write discards a checksum unused",
                "core/array/ClientGuard",
                "if (kept.isPresent()) {",
                "if (false) {"),
            SIMULATION,
            "I15"),
        new Sought(
            PlantedBug.of(
                "source8: checksums remain valid after a crash",
                "core/array/Assembly",
                "loadSlot(candidate, slot, bitmap, false);",
                "loadSlot(candidate, slot, bitmap, true);"),
            "RecoverySourceTest#afterARestartAReturningCopyIsListedButDoesNotWin",
            "I15"),
        new Sought(
            PlantedBug.of(
                "source9: a majority is ignored",
                "core/array/SourceChoice",
                "return majority(copies)",
                "return Optional.<Leg>empty()"),
            "RecoverySourceTest#aMajorityBeatsADiskThatLostAFlushedWrite",
            "I15"),
        new Sought(
            PlantedBug.of(
                "source10: a takeover restores the old copy",
                "core/array/Reconciler",
                "isShared || !equalizes",
                "!equalizes"),
            "RecoverySourceTest#aTakeoverKeepsTheCopyThatSurvivorsRead",
            "I10"),
        new Sought(
            PlantedBug.of(
                "source11: a read returns an incomplete write",
                "core/array/ClientGuard",
                "!ranges.isFree(range)",
                "false"),
            "RecoverySourceTest#aReadWaitsForAWriteThatOnlyOneMemberHas",
            "I10"),
        new Sought(
            PlantedBug.of(
                "source12: uncertain sectors are not listed",
                "core/array/DamageLog",
                "r.uncertain().with(sectors)",
                "r.uncertain()"),
            "RecoverySourceTest#aResyncKeepsTheMatchingCopyAndArchivesTheOther",
            "uncertain sectors"),
        new Sought(
            PlantedBug.of(
                "source13: damaged blocks get new checksums",
                "core/array/Scrubbing",
                ".forEach(common::drop)",
                ""),
            "RecoverySourceTest#damageSurvivesCrashesAndNewDisksUntilItIsRewritten",
            "damaged sectors"),
        new Sought(
            PlantedBug.of(
                "source14: a save overwrites the changes of another node",
                "core/array/DamageLog",
                "refresh(); Set<",
                "Set<"),
            "RecoverySourceTest#aTakeoverKeepsTheCopyThatSurvivorsRead",
            "both changes"),
        new Sought(
            PlantedBug.of(
                "source15: one member is believed about a hole",
                "core/array/VerifiedExtents",
                "isData || isConfirmed",
                "true || isConfirmed"),
            "RecoverySourceTest#onlyConfirmedHolesAreReported",
            "a false hole"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void itsTestFindsTheBug(Sought sought) throws Exception {
    sought.bug().assertFoundBy("core.array." + sought.test(), sought.complaint());
  }
}
