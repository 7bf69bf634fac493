package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Plants checksum bugs in the product's source, one at a time, and verifies that the designated
 * test detects each.
 */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedChecksumBugsTest {
  private static final String STALE_CHECKSUM = "I13: among";
  private static final String FALSE_MISMATCH = "I14:";

  /**
   * A planted bug and the test that must detect it.
   *
   * @param test a test in this package, as {@code Class#method}
   * @param expectedMessage a part of the failure message that the test must produce
   */
  record BugCase(PlantedBug bug, String test, String expectedMessage) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  private static PlantedBug bug(
      String name, String description, String file, String original, String replacement) {
    return PlantedBug.of(name + ": " + description, "core/" + file, original, replacement);
  }

  static Stream<BugCase> ofOneNode() {
    return Stream.of(
        new BugCase(
            bug(
                "C28",
                "a written checksum page stays listed as omitted",
                "array/internal/integrity/OmittedPages",
                "listed.set(first + i - index, omits);",
                "listed.set(first + i - index);"),
            "internal.integrity.OmittedPagesTest#pagesThatAllMembersHaveLostAreRecomputed",
            "are damaged"),
        new BugCase(
            bug(
                "C29",
                "a rebuild leaves an old page in the place of an omitted one",
                "array/internal/integrity/OmittedPages",
                "skippable.and(blank);",
                "skippable = blank;"),
            "internal.integrity.OmittedPagesTest#aRebuildOmitsThePagesAndErasesOldOnes",
            "are damaged"),
        new BugCase(
            bug(
                "C26",
                "a conversion gives a damaged block a valid checksum",
                "array/internal/integrity/BackgroundChecksumUpdater",
                "&& !wrong.contains(block)",
                ""),
            "internal.integrity.ChecksumConversionTest#aConversionMayBeInterruptedBeforeEachWrite",
            "unresolved blocks"),
        new BugCase(
            bug(
                "C27",
                "one of two different matching copies counts as proven",
                "array/internal/integrity/RepairSourceSelector",
                ".distinct().count() > 1",
                ".count() < 0"),
            "internal.integrity.ChecksumConversionTest#twoDifferentMatchingCopiesRepairNothing",
            "first wrong byte"),
        new BugCase(
            bug(
                "C1",
                "checksum marks are written after the flush instead of before it",
                "array/internal/metadata/BitmapSlotStorage",
                "preFlushTask.run(); writes.flushWritableMembers();",
                "writes.flushWritableMembers(); preFlushTask.run();"),
            "internal.integrity.ChecksumCrashTest#sweepingAndStoringAPageAreCrashSafe",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C2",
                "a resync does not invalidate the checksums of a dirty chunk",
                "array/internal/sync/SyncCopyPass",
                "checksums.discardChecksums(geometry.chunkRange(chunk));",
                ""),
            "internal.integrity.ChecksumSchedulesTest#aWriteThatFailsOnAllMembersLeavesNoStaleChecksum",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C3",
                "a write is marked complete in the bitmap before its checksum is recorded",
                "array/internal/io/BitmapTrackedWrite",
                "recordChecksums.run();",
                "end(true); recordChecksums.run();"),
            "internal.integrity.ChecksumSchedulesTest#aSweepKeepsTheBitOfAWriteWhoseChecksumIsNotYetRecorded",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C4",
                "a checksum mark is cleared although its page has changed again",
                "checksum/ChecksumTable",
                "&& draft.source.changeCount() == draft.changes",
                ""),
            "internal.integrity.ChecksumSchedulesTest#aWriteWhileItsPageIsFlushedKeepsTheMark",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C5",
                "a checksum mark is cleared before its page is flushed",
                "array/internal/integrity/ChecksumWriter",
                "writes.flushWritableMembers(); List<ChecksumTable.Draft> retained",
                "List<ChecksumTable.Draft> retained"),
            "internal.integrity.ChecksumCrashTest#sweepingAndStoringAPageAreCrashSafe",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C6",
                "checksum pages are computed and stored while the array is degraded",
                "array/internal/integrity/ChecksumWriter",
                "&& slotStorage.clearableAtEvents().isPresent()",
                ""),
            "internal.integrity.ChecksumSchedulesTest#noChecksumIsComputedWhileTheArrayIsDegraded",
            "disk1"),
        new BugCase(
            bug(
                "C7",
                "a checksum page is built from only one member's copy",
                "array/internal/integrity/ChecksumStorage",
                ".limit(areEqual ? 1 : copies.size())",
                ".limit(1)"),
            "internal.integrity.ChecksumSchedulesTest#aPageIsNotBuiltFromADiskThatDroppedWrites",
            "expected"),
        new BugCase(
            bug(
                "C8",
                "a partial write to a block keeps the old checksum",
                "checksum/ChecksumTable",
                "updates.invalidate(index, index + 1);",
                ""),
            "internal.integrity.ChecksumCrashTest#partialWritesAndTrimsAreCrashSafe",
            "I1"),
        new BugCase(
            bug(
                "C11",
                "checksums are re-enabled without invalidating the old pages",
                "array/internal/integrity/ArrayChecksumManager",
                "active.table().markUnknown(SectorRange.coveringBytes(0, area.arrayBytes()));",
                "active.writer().loadMarks(cluster.slot());"),
            "internal.integrity.ChecksumsTest#checksumsStayDisabledAndReEnablingTrustsNoOldPage",
            "Mismatch"),
        new BugCase(
            bug(
                    "C12",
                    "a mismatch is evaluated without holding the range lock",
                    "array/internal/integrity/ChecksumReadVerifier",
                    "rangeHeld ? null : rangeLock.acquire(blocks)",
                    "offset >= 0 ? null : rangeLock.acquire(blocks)")
                .with(
                    "core/array/internal/integrity/OnDemandBlockReconciler",
                    "!rangeLock.isFree(range)",
                    "false"),
            "internal.integrity.ChecksumSchedulesTest#aReadWaitsUntilAConcurrentWriteHasRecordedItsChecksum",
            "are damaged"),
        new BugCase(
            bug(
                    "C13",
                    "a rebuild from a corrupt copy gives the corrupt data a valid checksum",
                    "checksum/ChecksumTable",
                    "before.get(block) == NONE &&",
                    "")
                .with("core/array/Scrubbing", ".forEach(common::clear)", ""),
            "internal.integrity.ChecksumSchedulesTest#aRebuildFromACorruptCopyDoesNotHideTheCorruption",
            "size"),
        new BugCase(
            bug(
                "C16",
                "a member that is being rebuilt receives no checksum pages",
                "array/internal/integrity/ChecksumWriter",
                "storage.writePages(first, pages, MirrorLeg::isRecovering);",
                ""),
            "internal.integrity.ChecksumSchedulesTest#aMemberThatReturnsGetsThePageThatItMissed",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C19",
                "the source of a copy is not verified",
                "array/internal/sync/ResyncRangeCopier",
                "subsystem.isEmpty() ? BlockChecksums.EMPTY : subsystem.get().lookup().expected(range);",
                "BlockChecksums.EMPTY;"),
            "internal.integrity.ChecksumMismatchTest#aNewDiskIsRebuiltFromTheCorrectCopyAndGetsTheChecksums",
            "expected"),
        new BugCase(
            bug(
                "C20",
                "checksums are trusted although only one superblock has them enabled",
                "array/internal/assembly/AssemblyPlan",
                ".allMatch(placement -> placement.candidate().superblock().keepsChecksums());",
                ".anyMatch(placement -> placement.candidate().superblock().keepsChecksums());"),
            "internal.integrity.ChecksumsTest#writesByAnotherProgramInvalidateChecksumsWithoutMismatches",
            "size"));
  }

  static Stream<BugCase> ofSeveralNodes() {
    return Stream.of(
        new BugCase(
            bug(
                "C9",
                "a dead node's checksum marks are cleared instead of adopted",
                "array/internal/integrity/ArrayChecksumManager",
                "active.writer().loadMarks(slot); active.writer().clearAdoptedMarks(List.of(slot));",
                "active.writer().clearAdoptedMarks(List.of(slot));"),
            "internal.integrity.SharedChecksumsTest#theMarksOfADeadNodeAreTakenOver",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C10",
                "another node's checksum marks are read before its bitmap",
                "array/internal/integrity/PeerWrittenBlockFinder",
                "possiblyWritten.addAll(dirtyIn(slot, range)); possiblyWritten.addAll(markedIn(slot, range));",
                "possiblyWritten.addAll(markedIn(slot, range)); possiblyWritten.addAll(dirtyIn(slot, range));"),
            "internal.integrity.SharedChecksumsTest#aSweepBetweenTheReadsOfASlotHidesNoWrite",
            FALSE_MISMATCH),
        new BugCase(
            bug(
                "C14",
                "a node keeps its pending checksums after its maintenance turn ends",
                "array/internal/integrity/BackgroundChecksumUpdater",
                "subsystem.soleWriter().discardUnprotectedNotes();",
                ""),
            "internal.integrity.SharedChecksumsTest#aNodeDiscardsAPartlyComputedPageAfterItsTurn",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C15",
                "a mismatch is evaluated concurrently with a takeover",
                "array/internal/integrity/PeerWrittenBlockFinder",
                "cluster.exclusively(() -> collect(range, written));",
                "collect(range, written);"),
            "internal.integrity.SharedChecksumsTest#aTakeoverBetweenTheReadsOfTwoSlotsHidesNoWrite",
            FALSE_MISMATCH),
        new BugCase(
            bug(
                "C17",
                "a member that is being rebuilt receives no checksum marks",
                "array/internal/integrity/ChecksumWriter",
                "storage.writeMarks(table.area(), slot, marks, MirrorLeg::isRecovering, false);",
                ""),
            "internal.integrity.SharedChecksumsTest#aRebuiltMemberGetsTheMarksOfAllSlots",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C18",
                "checksum marks are not all rewritten after a member change",
                "array/internal/integrity/ChecksumWriter",
                "durable || !now.equals(marksEpoch);",
                "durable;"),
            "internal.integrity.SharedChecksumsTest#aNodeWritesAllItsMarksAgainAfterAChangeOfMembers",
            STALE_CHECKSUM),
        new BugCase(
            bug(
                "C23",
                "a rebuild copies from a member that does not serve the reads",
                "array/internal/sync/ResyncRangeCopier",
                "return policy.choose(set,",
                "return ReadBalancingStrategy.LOCAL.choose(set,"),
            "internal.integrity.RebuildBeforeResyncTest#readsStayStableUntilTheOtherNodeHasResynced",
            "I10:"));
  }

  @ParameterizedTest
  @MethodSource({"ofOneNode", "ofSeveralNodes"})
  void eachBugIsDetectedByItsTest(BugCase bugCase) throws Exception {
    bugCase.bug().assertFoundBy("core.array." + bugCase.test(), bugCase.expectedMessage());
  }
}
