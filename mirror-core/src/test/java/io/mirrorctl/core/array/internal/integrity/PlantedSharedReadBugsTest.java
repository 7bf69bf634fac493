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
                "core/array/internal/integrity/PeerWrites",
                "rangesOf(first, reply)",
                "List.<SectorRange>of()"),
            "internal.integrity.SharedReadsTest#aWriteThatOneDiskLostIsNotUndone",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR2: a block becomes stale only after its write",
                "core/array/internal/integrity/ChecksumRequests",
                "kept.table().invalidate(range); return () -> {};",
                "return () -> kept.table().invalidate(range);"),
            "internal.integrity.SharedReadsTest#aWriteInFlightIsReportedAsWritten",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR3: a dead node counts as having written nothing",
                "core/array/internal/integrity/PeerWrites",
                ".orElse(bound);",
                ".orElse(List.of());"),
            "internal.integrity.SharedReadsTest#aDeadWriterDoesNotCountAsHavingWrittenNothing",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR4: a takeover leaves pages known",
                "core/array/internal/integrity/ChecksumWriter",
                "table.forget(storage.readMarks(slot));",
                "storage.readMarks(slot).stream().forEach(page -> table.rewrite(page, true));"),
            "internal.integrity.SharedReadsTest#adoptedPagesAreUnknown",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR5: filling keeps the old value of differing copies",
                "core/checksum/ChecksumTable",
                "values.add(valueOf(block, own, newest));",
                "values.add(valueOf(block, own, newest) == NONE ? newest.value(block) : valueOf(block, own, newest));"),
            "internal.integrity.SharedReadsTest#fillingGivesDifferingCopiesNoValue",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR6: the writer's own checksum is stored",
                "core/array/internal/integrity/ChecksumRequests",
                "marking(kept, SectorRange.coveringBytes(offset, data.remaining()))",
                "noting(kept, BlockChecksums.of(offset, data))"),
            "internal.integrity.SharedReadsTest#theChecksumOfAnEarlierWriterDoesNotDecide",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR7: storing a page forgets a write that came meanwhile",
                "core/checksum/ChecksumTable",
                "own.nextStale(0) < 0 && draft.from.changes() == draft.changes",
                "true"),
            "internal.integrity.SharedReadsTest#aWriteWhileItsPageIsStoredStaysStale",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR8: a write that is in flight when checksums start is not reported",
                "core/array/internal/integrity/ArrayChecksums",
                "ranges.inUse().forEach(on.table()::invalidate);",
                ""),
            "internal.integrity.SharedChecksumChangesTest#aWriteThatBeganBeforeTheSwitchIsMarked",
            "I13"),
        new Sought(
            PlantedBug.of(
                "SR9: a comparison repairs without a window",
                "core/array/internal/integrity/ChecksumRequests",
                "resolveDisputed(kept, disputed.get(), offset, data);",
                "kept.verifier().correct(disputed.get(), offset, data);"),
            "internal.integrity.SharedReadsTest#corruptionBesideWrittenBlocksIsRepairedInsideAWindow",
            "writes were suspended"),
        new Sought(
            PlantedBug.of(
                "SR10: copies that were read before the window are judged",
                "core/array/internal/integrity/ChecksumRequests",
                "permit.announce(List.of(ClusterPort.Window.of(disputed)));",
                "var early = kept.verifier().read(disputed); permit.announce(List.of(ClusterPort.Window.of(disputed))); kept.verifier().mend(early, kept.verifier().judge(early));"),
            "internal.integrity.SharedReadsTest#aBlockThatIsRewrittenBeforeTheWindowIsReadAgain",
            "I14"),
        new Sought(
            PlantedBug.of(
                "SR11: a node resumes before it marks its writes",
                "core/array/internal/integrity/ArrayChecksums",
                "on.coverage().markedByPeer(0); kept = Optional.of(on);",
                ""),
            "internal.integrity.SharedChecksumChangesTest#allNodesFollowOffAndOn",
            "I13"),
        new Sought(
            PlantedBug.of(
                "SR12: a grow copies the marks before I/O is held",
                "core/array/internal/integrity/ArrayChecksums",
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
                "core/array/internal/integrity/SharedReads",
                "COMPARISONS = 2;",
                "COMPARISONS = 0;"),
            "internal.integrity.SharedReadsTest#anOutdatedHintCausesOneComparisonAndNoLock",
            "locks taken"),
        new Sought(
            PlantedBug.of(
                "SR15: a reply omits adopted bits",
                "core/array/internal/integrity/ChecksumLookup",
                "var _ = retainValid(range, valid);",
                ""),
            "internal.integrity.SharedReadsTest#bitsThatAThirdNodeHasAdoptedCountAsWritten",
            "the acknowledged write"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void itsScheduleDetectsTheBug(Sought sought) throws Exception {
    sought.bug().assertFoundBy("core.array." + sought.test(), sought.complaint());
  }
}
