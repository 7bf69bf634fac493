package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.internal.integrity.PlantedChecksumBugsTest.Sought;
import io.mirrorctl.planted.PlantedBug;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Bugs in the verified reads and checksum changes of shared arrays, each with the schedule that
 * detects it.
 */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class PlantedSharedReadBugsTest {
  static Stream<Sought> bugs() {
    return Stream.of(
        new Sought(
            PlantedBug.of(
                "SR1: the replies of other nodes are ignored",
                "core/array/internal/integrity/PeerWrittenBlockFinder",
                "rangesOf(first, reply)",
                "List.<SectorRange>of()"),
            "internal.integrity.ClusteredReadVerifierTest#aWriteThatOneDiskLostIsNotUndone",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR2: a block becomes stale only after its write",
                "core/array/internal/integrity/ChecksumIoInterceptor",
                "kept.table().invalidate(range); return () -> {};",
                "return () -> kept.table().invalidate(range);"),
            "internal.integrity.ClusteredReadVerifierTest#aWriteInFlightIsReportedAsWritten",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR3: a dead node is assumed to have written nothing",
                "core/array/internal/integrity/PeerWrittenBlockFinder",
                ".orElse(bound);",
                ".orElse(List.of());"),
            "internal.integrity.ClusteredReadVerifierTest#aDeadWriterDoesNotCountAsHavingWrittenNothing",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR4: a takeover does not invalidate the dead node's marked checksum pages",
                "core/array/internal/integrity/ChecksumWriter",
                "table.forget(storage.readMarks(slot));",
                "storage.readMarks(slot).stream().forEach(page -> table.rewrite(page, true));"),
            "internal.integrity.ClusteredReadVerifierTest#adoptedPagesAreUnknown",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR5: computing checksums keeps the old value for a block whose copies differ",
                "core/checksum/ChecksumTable",
                "values.add(valueOf(block, own, newest));",
                "values.add(valueOf(block, own, newest) == NONE ? newest.value(block) : valueOf(block, own, newest));"),
            "internal.integrity.ClusteredReadVerifierTest#fillingGivesDifferingCopiesNoValue",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR6: the writer's own checksum is stored",
                "core/array/internal/integrity/ChecksumIoInterceptor",
                "marking(kept, SectorRange.coveringBytes(offset, data.remaining()))",
                "noting(kept, BlockChecksums.of(offset, data))"),
            "internal.integrity.ClusteredReadVerifierTest#theChecksumOfAnEarlierWriterDoesNotDecide",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR7: storing a checksum page loses track of a concurrent write",
                "core/checksum/ChecksumTable",
                "own.nextStale(0) < 0 && draft.from.changes() == draft.changes",
                "true"),
            "internal.integrity.ClusteredReadVerifierTest#aWriteWhileItsPageIsStoredStaysStale",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR8: a write that is in flight when checksums start is not reported",
                "core/array/internal/integrity/ArrayChecksumManager",
                "ranges.inUse().forEach(on.table()::invalidate);",
                ""),
            "internal.integrity.SharedChecksumChangesTest#aWriteThatBeganBeforeTheSwitchIsMarked",
            "I13"),
        new Sought(
            PlantedBug.of(
                "SR9: a comparison repairs without a window",
                "core/array/internal/integrity/ChecksumIoInterceptor",
                "resolveDisputed(kept, disputed.get(), offset, data);",
                "kept.verifier().correct(disputed.get(), offset, data);"),
            "internal.integrity.ClusteredReadVerifierTest#corruptionBesideWrittenBlocksIsRepairedInsideAWindow",
            "writes were suspended"),
        new Sought(
            PlantedBug.of(
                "SR10: copies that were read before the resync window opened are used for a repair",
                "core/array/internal/integrity/ChecksumIoInterceptor",
                "permit.announce(List.of(ClusterPort.Window.of(disputed)));",
                "var early = kept.verifier().read(disputed); permit.announce(List.of(ClusterPort.Window.of(disputed))); kept.verifier().repair(early, kept.verifier().evaluate(early));"),
            "internal.integrity.ClusteredReadVerifierTest#aBlockThatIsRewrittenBeforeTheWindowIsReadAgain",
            "I14"),
        new Sought(
            PlantedBug.of(
                "SR11: a node resumes I/O before it enables checksum marks for its writes",
                "core/array/internal/integrity/ArrayChecksumManager",
                "on.coverage().markedByPeer(0); kept = Optional.of(on);",
                ""),
            "internal.integrity.SharedChecksumChangesTest#allNodesFollowOffAndOn",
            "I13"),
        new Sought(
            PlantedBug.of(
                "SR12: a grow copies the checksum marks before I/O is suspended",
                "core/array/internal/integrity/ArrayChecksumManager",
                "move.copyPages();",
                "move.copyPages(); move.resizing(members.current());"),
            "internal.integrity.SharedChecksumChangesTest#marksThatAreSetJustBeforeTheHoldAreMoved",
            "I13"),
        new Sought(
            PlantedBug.of(
                "SR13: delayed marks are written to the old area",
                "core/array/internal/integrity/ChecksumStorage",
                "!closed && into.equals(area());",
                "!closed;"),
            "internal.integrity.SharedChecksumChangesTest#delayedMarksDoNotLandInWhatHasBecomeData",
            "client data"),
        new Sought(
            PlantedBug.of(
                "SR14: an outdated hint takes a cluster lock",
                "core/array/internal/integrity/ClusteredReadVerifier",
                "COMPARISONS = 2;",
                "COMPARISONS = 0;"),
            "internal.integrity.ClusteredReadVerifierTest#anOutdatedHintCausesOneComparisonAndNoLock",
            "locks taken"),
        new Sought(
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
  void itsScheduleDetectsTheBug(Sought sought) throws Exception {
    sought.bug().assertFoundBy("core.array." + sought.test(), sought.complaint());
  }
}
