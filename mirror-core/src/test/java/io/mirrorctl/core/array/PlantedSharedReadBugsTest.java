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
 * Bugs in the verified reads and checksum changes of shared arrays, each with the schedule that
 * detects it.
 */
@Tag("slow")
@ExtendWith(Silent.class)
class PlantedSharedReadBugsTest {
  static Stream<Sought> bugs() {
    return Stream.of(
        new Sought(
            PlantedBug.of(
                "SR1: the replies of other nodes are ignored",
                "core/array/PeerWrites",
                "rangesOf(first, reply)",
                "List.<SectorRange>of()"),
            "SharedReadsTest#aWriteThatOneDiskLostIsNotUndone",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR2: a block becomes stale only after its write",
                "core/array/ChecksumRequests",
                "kept.table().invalidate(range); return () -> {};",
                "return () -> kept.table().invalidate(range);"),
            "SharedReadsTest#aWriteInFlightIsReportedAsWritten",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR3: a dead node counts as having written nothing",
                "core/array/PeerWrites",
                ".orElse(bound);",
                ".orElse(List.of());"),
            "SharedReadsTest#aDeadWriterDoesNotCountAsHavingWrittenNothing",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR4: a takeover leaves pages known",
                "core/array/ChecksumKeeper",
                "table.forget(storage.readMarks(slot));",
                "storage.readMarks(slot).stream().forEach(page -> table.rewrite(page, true));"),
            "SharedReadsTest#adoptedPagesAreUnknown",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR5: filling keeps the old value of differing copies",
                "core/checksum/ChecksumTable",
                "values.add(valueOf(block, own, newest));",
                "values.add(valueOf(block, own, newest) == NONE ? newest.value(block) : valueOf(block, own, newest));"),
            "SharedReadsTest#fillingGivesDifferingCopiesNoValue",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR6: the writer's own checksum is stored",
                "core/array/ChecksumRequests",
                "marking(kept, SectorRange.coveringBytes(offset, data.remaining()))",
                "noting(kept, BlockValues.of(offset, data))"),
            "SharedReadsTest#theChecksumOfAnEarlierWriterDoesNotDecide",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR7: storing a page forgets a write that came meanwhile",
                "core/checksum/ChecksumTable",
                "own.nextStale(0) < 0 && draft.from.changes() == draft.changes",
                "true"),
            "SharedReadsTest#aWriteWhileItsPageIsStoredStaysStale",
            "the acknowledged write"),
        new Sought(
            PlantedBug.of(
                "SR8: a write that is in flight when checksums start is not reported",
                "core/array/ArrayChecksums",
                "ranges.inUse().forEach(on.table()::invalidate);",
                ""),
            "SharedChecksumChangesTest#aWriteThatBeganBeforeTheSwitchIsMarked",
            "I13"),
        new Sought(
            PlantedBug.of(
                "SR9: a comparison repairs without a window",
                "core/array/ChecksumRequests",
                "decide(kept, disputed.get(), offset, data);",
                "kept.verifier().correct(disputed.get(), offset, data);"),
            "SharedReadsTest#corruptionBesideWrittenBlocksIsRepairedInsideAWindow",
            "writes were suspended"),
        new Sought(
            PlantedBug.of(
                "SR10: copies that were read before the window are judged",
                "core/array/ChecksumRequests",
                "permit.announce(List.of(ClusterPort.Window.of(disputed)));",
                "var early = kept.verifier().read(disputed); permit.announce(List.of(ClusterPort.Window.of(disputed))); kept.verifier().mend(early, kept.verifier().judge(early));"),
            "SharedReadsTest#aBlockThatIsRewrittenBeforeTheWindowIsReadAgain",
            "I14"),
        new Sought(
            PlantedBug.of(
                "SR11: a node resumes before it marks its writes",
                "core/array/ArrayChecksums",
                "on.coverage().markedByPeer(0); kept = Optional.of(on);",
                ""),
            "SharedChecksumChangesTest#allNodesFollowOffAndOn",
            "I13"),
        new Sought(
            PlantedBug.of(
                "SR12: a grow copies the marks before I/O is held",
                "core/array/ArrayChecksums",
                "move.copyPages();",
                "move.copyPages(); move.resizing(members.current());"),
            "SharedChecksumChangesTest#marksThatAreSetJustBeforeTheHoldAreMoved",
            "I13"),
        new Sought(
            PlantedBug.of(
                "SR13: delayed marks are written to the old area",
                "core/array/ChecksumStorage",
                "!closed && into.equals(area());",
                "!closed;"),
            "SharedChecksumChangesTest#delayedMarksDoNotLandInWhatHasBecomeData",
            "client data"),
        new Sought(
            PlantedBug.of(
                "SR14: an outdated hint takes a cluster lock",
                "core/array/SharedReads",
                "COMPARISONS = 2;",
                "COMPARISONS = 0;"),
            "SharedReadsTest#anOutdatedHintCausesOneComparisonAndNoLock",
            "locks taken"),
        new Sought(
            PlantedBug.of(
                "SR15: a reply omits adopted bits",
                "core/array/ChecksumLookup",
                "var _ = counting(range, valid);",
                ""),
            "SharedReadsTest#bitsThatAThirdNodeHasAdoptedCountAsWritten",
            "the acknowledged write"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void itsScheduleDetectsTheBug(Sought sought) throws Exception {
    sought.bug().assertFoundBy("core.array." + sought.test(), sought.complaint());
  }
}
