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
 * Bugs in the verified reads and checksum changes of shared arrays, each with the schedule that
 * detects it.
 */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedSharedReadBugsTest {
  static Stream<BugCase> bugs() {
    return Stream.of(
        new BugCase(
            PlantedBug.of(
                "SR1: the replies of other nodes are ignored",
                "core/array/internal/integrity/PeerWrittenBlockFinder",
                "rangesOf(first, reply)",
                "List.<SectorRange>of()"),
            "internal.integrity.ClusteredReadVerifierTest#aWriteThatOneDiskLostIsNotUndone",
            "the acknowledged write"),
        new BugCase(
            PlantedBug.of(
                "SR2: a block becomes stale only after its write",
                "core/array/internal/integrity/ChecksumIoInterceptor",
                "subsystem.table().invalidate(range); return () -> {};",
                "return () -> subsystem.table().invalidate(range);"),
            "internal.integrity.ClusteredReadVerifierTest#aWriteInFlightIsReportedAsWritten",
            "the acknowledged write"),
        new BugCase(
            PlantedBug.of(
                "SR3: a dead node is assumed to have written nothing",
                "core/array/internal/integrity/PeerWrittenBlockFinder",
                ".orElse(possiblyWritten);",
                ".orElse(List.of());"),
            "internal.integrity.ClusteredReadVerifierTest#aDeadWriterDoesNotCountAsHavingWrittenNothing",
            "the acknowledged write"),
        new BugCase(
            PlantedBug.of(
                "SR4: a takeover does not invalidate the dead node's marked checksum pages",
                "core/array/internal/integrity/ChecksumWriter",
                "table.markUnknown(storage.readMarks(slot));",
                "storage.readMarks(slot).stream().forEach(page -> table.scheduleRewrite(page, true));"),
            "internal.integrity.ClusteredReadVerifierTest#adoptedPagesAreUnknown",
            "the acknowledged write"),
        new BugCase(
            PlantedBug.of(
                "SR5: computing checksums keeps the old value for a block whose copies differ",
                "core/checksum/ChecksumTable",
                "values.add(valueOf(block, updates, newest));",
                "values.add(valueOf(block, updates, newest) == NONE ? newest.value(block) : valueOf(block, updates, newest));"),
            "internal.integrity.ClusteredReadVerifierTest#noChecksumIsComputedForDifferingCopies",
            "the acknowledged write"),
        new BugCase(
            PlantedBug.of(
                "SR6: the writer's own checksum is stored",
                "core/array/internal/integrity/ChecksumIoInterceptor",
                "invalidateBeforeWrite(subsystem, SectorRange.coveringBytes(offset, data.remaining()))",
                "recordAfterWrite(subsystem, BlockChecksums.of(subsystem.table().kind(), offset, data))"),
            "internal.integrity.ClusteredReadVerifierTest#theChecksumOfAnEarlierWriterDoesNotDecide",
            "the acknowledged write"),
        new BugCase(
            PlantedBug.of(
                "SR7: storing a checksum page loses track of a concurrent write",
                "core/checksum/ChecksumTable",
                "updates.nextStale(0) < 0 && draft.source.changeCount() == draft.changes",
                "true"),
            "internal.integrity.ClusteredReadVerifierTest#aWriteWhileItsPageIsStoredStaysStale",
            "the acknowledged write"),
        new BugCase(
            PlantedBug.of(
                "SR8: a write that is in flight when checksums start is not reported",
                "core/array/internal/integrity/ArrayChecksumManager",
                "rangeLock.rangesInUse().forEach(active.table()::invalidate);",
                ""),
            "internal.integrity.SharedChecksumChangesTest#aWriteThatBeganBeforeTheSwitchIsMarked",
            "I13"),
        new BugCase(
            PlantedBug.of(
                "SR9: a comparison repairs without a window",
                "core/array/internal/integrity/ChecksumReadVerifier",
                "damaged.union(resolveShared(subsystem, blocks, offset, data))",
                "damaged.union(correct(subsystem, blocks, offset, data))"),
            "internal.integrity.ClusteredReadVerifierTest#corruptionBesideWrittenBlocksIsRepairedInsideAWindow",
            "writes were suspended"),
        new BugCase(
            PlantedBug.of(
                "SR10: copies that were read before the resync window opened are used for a repair",
                "core/array/internal/integrity/ChecksumReadVerifier",
                "permit.announce(List.of(ClusterPort.Window.of(disputed)));",
                "var early = subsystem.verifier().read(disputed); permit.announce(List.of(ClusterPort.Window.of(disputed))); subsystem.verifier().repair(early, subsystem.verifier().evaluate(early));"),
            "internal.integrity.ClusteredReadVerifierTest#aBlockThatIsRewrittenBeforeTheWindowIsReadAgain",
            "I14"),
        new BugCase(
            PlantedBug.of(
                "SR11: a node resumes I/O before it enables checksum marks for its writes",
                "core/array/internal/integrity/ArrayChecksumManager",
                "active.coverage().recordPeerMarksFrom(0); subsystem = Optional.of(active);",
                ""),
            "internal.integrity.SharedChecksumChangesTest#disablingAndEnablingChecksumsAppliesToAllNodes",
            "I13"),
        new BugCase(
            PlantedBug.of(
                "SR12: a grow copies the checksum marks before I/O is suspended",
                "core/array/internal/integrity/ArrayChecksumManager",
                "move.copyPages();",
                "move.copyPages(); move.beforeResize(members.current());"),
            "internal.integrity.SharedChecksumChangesTest#marksThatAreSetJustBeforeTheHoldAreMoved",
            "I13"),
        new BugCase(
            PlantedBug.of(
                "SR13: delayed marks are written to the old area",
                "core/array/internal/integrity/ChecksumStorage",
                "!closed && into.equals(area());",
                "!closed;"),
            "internal.integrity.SharedChecksumChangesTest#delayedMarksDoNotOverwriteTheNewDataArea",
            "client data"),
        new BugCase(
            PlantedBug.of(
                "SR14: an outdated hint takes a cluster lock",
                "core/array/internal/integrity/ClusteredReadVerifier",
                "MAX_COMPARISONS = 2;",
                "MAX_COMPARISONS = 0;"),
            "internal.integrity.ClusteredReadVerifierTest#anOutdatedHintCausesOneComparisonAndNoLock",
            "locks taken"),
        new BugCase(
            PlantedBug.of(
                "SR15: a reply omits adopted bits",
                "core/array/internal/integrity/ChecksumLookup",
                "var _ = retainValid(range, valid);",
                ""),
            "internal.integrity.ClusteredReadVerifierTest#bitsThatAThirdNodeHasAdoptedCountAsWritten",
            "the acknowledged write"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsSchedule(BugCase bugCase) throws Exception {
    bugCase.bug().assertFoundBy("core.array." + bugCase.test(), bugCase.expectedMessage());
  }
}
