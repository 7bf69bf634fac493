package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.internal.integrity.PlantedChecksumBugsTest.BugCase;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Bugs in the rules of docs/protocols/sole-writer.md, each with the schedule that detects it. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedSoleWriterBugsTest {
  private static final String CHECKSUMS = "core/array/internal/integrity/SoleWriterChecksums";
  private static final String FINDER = "core/array/internal/integrity/PeerWrittenBlockFinder";

  static Stream<BugCase> bugs() {
    return Stream.of(
        new BugCase(
            PlantedBug.of(
                "sole-W1a: a node yields during a write",
                "core/array/internal/io/SuspendedWriteRanges",
                "inFlight.stream().allMatch(SectorRange::isEmpty);",
                "true;"),
            "aNodeWithAWriteInFlightDoesNotYield",
            "yielded during a write"),
        new BugCase(
            PlantedBug.of(
                "sole-W1b: a node that has yielded changes data",
                "core/array/internal/io/SuspendedWriteRanges",
                "reclaim.isPresent() && !range.isEmpty()",
                "false"),
            "everyChangeOfDataEndsThePeriodButACheckDoesNot",
            "the period after"),
        new BugCase(
            PlantedBug.of(
                "sole-N1: a write that spans two periods records a note",
                CHECKSUMS,
                "period == null || period != current",
                "period == null || current == null"),
            "aWriteThatOutlastsItsPeriodLeavesNoNote",
            "I13"),
        new BugCase(
            PlantedBug.of(
                "sole-N2a: a note is computed from the client's buffer",
                "core/array/internal/integrity/ChecksumIoInterceptor",
                "write.bytes().pin(); // The members",
                "// The members"),
            "aNoteDescribesWhatTheMembersReceive",
            "I13"),
        new BugCase(
            PlantedBug.of(
                "sole-N2b: a piece that is being overwritten completes its block",
                CHECKSUMS,
                "forgetPieces(range);",
                ""),
            "aPieceInFlightKeepsItsBlockStale",
            "the block is stale"),
        new BugCase(
            PlantedBug.of(
                "sole-N2c: pieces survive a resync",
                "core/array/internal/integrity/ArrayChecksumManager",
                "active.soleWriter().forgetPieces(range)",
                "{}"),
            "piecesAreForgottenWhenAResyncDiscardsChecksums",
            "I14"),
        new BugCase(
            PlantedBug.of(
                "sole-N3a: notes survive the end of their period",
                CHECKSUMS,
                "current = null; table.invalidateUnstored();",
                "current = null;"),
            "theEndOfAPeriodVoidsItsNotes",
            "I13"),
        new BugCase(
            PlantedBug.of(
                "sole-N3b: values that were computed earlier enter a period",
                CHECKSUMS,
                "beginPeriod() { table.invalidateUnstored();",
                "beginPeriod() {"),
            "aValueThatWasComputedBeforeThePeriodProvesNothing",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "sole-N4: a reply omits blocks with notes",
                "core/checksum/ChecksumTable",
                "(updates.isStale(index) || updates.has(index)));",
                "updates.isStale(index));"),
            "anotherNodesCheckDoesNotJudgeANotedBlockByItsOldValue",
            "the acknowledged write"),
        new BugCase(
            PlantedBug.of(
                "sole-R1: local reads continue after the period", CHECKSUMS, "current = null;", ""),
            "noReadIsLocalAfterThePeriod",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "sole-R2a: a sole writer's block is not stale during its write",
                CHECKSUMS,
                "table.invalidateUntilWritten(range);",
                ""),
            "aReadBesideAnOwnWriteGoesToTheHashedMemberWithoutALock",
            "I10"),
        new BugCase(
            PlantedBug.of(
                    "sole-R2b: a chunk that awaits its resync is read locally",
                    CHECKSUMS,
                    "|| bitmap.hasUntrackedWrites(blocks)",
                    "")
                .with(CHECKSUMS, "lookup.retainValid(blocks, values)", "values"),
            "aChunkThatThisNodeMustResyncIsNotReadLocally",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "sole-R3a: a sole writer ignores the bits of other slots",
                FINDER,
                "dirtyIn(slot, all)",
                "List.<SectorRange>of()"),
            "aChunkThatAThirdNodeMustResyncIsNotReadLocally",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "sole-R3b: a sole writer ignores the marks of other slots",
                FINDER,
                "pages.or(storage.readMarks(slot));",
                ""),
            "aPageThatAnotherNodeHasMarkedIsExcludedUntilItIsStored",
            "I10"),
        new BugCase(
            PlantedBug.of(
                    "sole-R3c: a sole writer reads the marks of a slot before its bits",
                    FINDER,
                    "pages.or(storage.readMarks(slot));",
                    "")
                .with(
                    FINDER,
                    "dirtyIn(slot, all)",
                    "pages.or(storage.readMarks(slot)); dirtyIn(slot, all)"),
            "aSweepBetweenTheReadsOfASlotHidesNoWrite",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "sole-R4a: a sole writer trusts pages that it cached earlier",
                CHECKSUMS,
                "readCache.evict(released);",
                ""),
            "valuesThatWereCachedBeforeThePeriodAreNotUsed",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "sole-R4b: a page that changed while it was loaded is trusted",
                "core/checksum/ReadChecksumCache",
                "evictions == evictionsBefore",
                "true"),
            "aPageThatChangesWhileItIsLoadedIsNotUsed",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "sole-R5a: a block without a value is read locally",
                CHECKSUMS,
                "valid.isComplete() &&",
                ""),
            "copiesThatDifferWithoutAValueAreNotReadLocally",
            "I10"),
        new BugCase(
            PlantedBug.of(
                "sole-R5b: local data is not compared with its checksum",
                "core/array/internal/integrity/SoleWriterReadProof",
                "!values.contradicts(offset, data)",
                "true"),
            "aCorruptLocalCopyIsRepairedAndNotReturned",
            "I14"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsSchedule(BugCase bugCase) throws Exception {
    bugCase
        .bug()
        .assertFoundBy(
            "core.array.internal.integrity.SoleWriterChecksumsTest#" + bugCase.test(),
            bugCase.expectedMessage());
  }
}
