package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Plants checksum bugs in the product's source, one at a time, and verifies that the designated
 * test detects each.
 */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class PlantedChecksumBugsTest {
  private static final String UNTRUE = "I13: among";
  private static final String ACCUSED = "I14:";

  /**
   * A planted bug and the test that must detect it.
   *
   * @param test a test in this package, as {@code Class#method}
   * @param complaint a part of the failure message that the test must produce
   */
  record Sought(PlantedBug bug, String test, String complaint) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  private static PlantedBug bug(String name, String what, String file, String right, String wrong) {
    return PlantedBug.of(name + ": " + what, "core/" + file, right, wrong);
  }

  static Stream<Sought> ofOneNode() {
    return Stream.of(
        new Sought(
            bug(
                "C1",
                "marks go out after the flush",
                "array/internal/metadata/SlotStorage",
                "beforeFlush.run(); writes.flushReceivers();",
                "writes.flushReceivers(); beforeFlush.run();"),
            "internal.integrity.ChecksumCrashTest#whileAWriteIsSweptAndItsPageStored",
            UNTRUE),
        new Sought(
            bug(
                "C2",
                "a needed chunk marks only pages that were noted",
                "array/internal/sync/SyncPass",
                "checksums.forget(geometry.chunkRange(chunk));",
                ""),
            "internal.integrity.ChecksumSchedulesTest#aWriteThatFailsOnAllMembersLeavesNoOldValue",
            UNTRUE),
        new Sought(
            bug(
                "C3",
                "the note is made after the write is counted out",
                "array/internal/io/CountedWrite",
                "note.run();",
                "end(true); note.run();"),
            "internal.integrity.ChecksumSchedulesTest#sweepsThatComeBeforeTheNoteOfAWriteLeaveItsBit",
            UNTRUE),
        new Sought(
            bug(
                "C4",
                "a mark goes though a note has come since",
                "checksum/ChecksumTable",
                "&& draft.from.changes() == draft.changes",
                ""),
            "internal.integrity.ChecksumSchedulesTest#aWriteWhileItsPageIsFlushedKeepsTheMark",
            UNTRUE),
        new Sought(
            bug(
                "C5",
                "a mark goes without a flush of its page",
                "array/internal/integrity/ChecksumWriter",
                "writes.flushReceivers(); if (mayStore()",
                "if (mayStore()"),
            "internal.integrity.ChecksumCrashTest#whileAWriteIsSweptAndItsPageStored",
            UNTRUE),
        new Sought(
            bug(
                "C6",
                "pages are made and written while a role is vacant",
                "array/internal/integrity/ChecksumWriter",
                "&& slotStorage.clearableAtEvents().isPresent()",
                ""),
            "internal.integrity.ChecksumSchedulesTest#noValueIsMadeWhileAMemberIsAway",
            "disk1"),
        new Sought(
            bug(
                "C7",
                "a page is put together from one member's copy",
                "array/internal/integrity/ChecksumStorage",
                ".limit(areEqual ? 1 : copies.size())",
                ".limit(1)"),
            "internal.integrity.ChecksumSchedulesTest#aPageIsNotPutTogetherFromADiskThatDroppedWrites",
            "expected"),
        new Sought(
            bug(
                "C8",
                "a part of a block leaves the old value",
                "checksum/ChecksumTable",
                "own.invalidate(index, index + 1);",
                ""),
            "internal.integrity.ChecksumCrashTest#afterPartsOfBlocksAndTrims",
            "I1"),
        new Sought(
            bug(
                "C11",
                "the sign comes back without all marks",
                "array/internal/integrity/ArrayChecksums",
                "on.table().forget(SectorRange.coveringBytes(0, area.arrayBytes()));",
                "on.keeper().load(cluster.slot());"),
            "internal.integrity.ChecksumsTest#offStaysOffAndOnAgainTrustsNoOldPage",
            "Mismatch"),
        new Sought(
            bug(
                    "C12",
                    "a mismatch is judged without the range",
                    "array/internal/integrity/ChecksumRequests",
                    "rangeHeld ? null : ranges.acquire(blocks)",
                    "offset >= 0 ? null : ranges.acquire(blocks)")
                .with(
                    "core/array/internal/integrity/ClientGuard", "!ranges.isFree(range)", "false"),
            "internal.integrity.ChecksumSchedulesTest#aReadThatSeesAWriteBeforeItsNoteWaitsForIt",
            ACCUSED),
        new Sought(
            bug(
                    "C13",
                    "a disk filled from a wrong half makes that right",
                    "checksum/ChecksumTable",
                    "before.get(block) == NONE &&",
                    "")
                .with("core/array/Scrubbing", ".forEach(common::drop)", ""),
            "internal.integrity.ChecksumSchedulesTest#aDiskThatIsFilledFromAWrongHalfDoesNotMakeItRight",
            "size"),
        new Sought(
            bug(
                "C16",
                "a member that is filled gets no pages",
                "array/internal/integrity/ChecksumWriter",
                "storage.writePages(first, pages, Leg::isRecovering);",
                ""),
            "internal.integrity.ChecksumSchedulesTest#aMemberThatReturnsGetsThePageThatItMissed",
            UNTRUE),
        new Sought(
            bug(
                "C19",
                "the source of a copy is not verified",
                "array/internal/sync/RangeCopy",
                "kept.isEmpty() ? BlockChecksums.EMPTY : kept.get().lookup().expected(range);",
                "BlockChecksums.EMPTY;"),
            "internal.integrity.WrongDataTest#aNewDiskIsFilledFromTheRightOneAndGetsTheChecksums",
            "expected"),
        new Sought(
            bug(
                "C20",
                "the sign on one member is enough",
                "array/internal/assembly/AssemblyPlan",
                ".allMatch(place -> place.candidate().superblock().keepsChecksums());",
                ".anyMatch(place -> place.candidate().superblock().keepsChecksums());"),
            "internal.integrity.ChecksumsTest#writesByAnotherProgramInvalidateChecksumsWithoutMismatches",
            "size"));
  }

  static Stream<Sought> ofSeveralNodes() {
    return Stream.of(
        new Sought(
            bug(
                "C9",
                "a dead slot's marks are cleared, and not adopted",
                "array/internal/integrity/ArrayChecksums",
                "on.keeper().load(slot); on.keeper().replace(List.of(slot));",
                "on.keeper().replace(List.of(slot));"),
            "internal.integrity.SharedChecksumsTest#theMarksOfADeadNodeAreTakenOver",
            UNTRUE),
        new Sought(
            bug(
                "C10",
                "marks are read before bits, and once",
                "array/internal/integrity/PeerWrites",
                "bound.addAll(dirtyIn(slot, range)); bound.addAll(markedIn(slot, range));",
                "bound.addAll(markedIn(slot, range)); bound.addAll(dirtyIn(slot, range));"),
            "internal.integrity.SharedChecksumsTest#aSweepBetweenTheReadsOfASlotHidesNoWrite",
            ACCUSED),
        new Sought(
            bug(
                "C14",
                "a node keeps notes past its turn",
                "array/internal/integrity/ChecksumMaintenance",
                "kept.table().forgetNotes();",
                ""),
            "internal.integrity.SharedChecksumsTest#aNodeKeepsNoPartOfAPageForItsNextTurn",
            UNTRUE),
        new Sought(
            bug(
                "C15",
                "a mismatch is judged beside a takeover",
                "array/internal/integrity/PeerWrites",
                "cluster.exclusively(() -> collect(range, written));",
                "collect(range, written);"),
            "internal.integrity.SharedChecksumsTest#aTakeoverBetweenTheReadsOfTwoSlotsHidesNoWrite",
            ACCUSED),
        new Sought(
            bug(
                "C17",
                "a member that is filled gets no marks",
                "array/internal/integrity/ChecksumWriter",
                "storage.writeMarks(table.area(), slot, marks, Leg::isRecovering, false);",
                ""),
            "internal.integrity.SharedChecksumsTest#aMemberThatIsFilledGetsTheMarksOfAllSlots",
            UNTRUE),
        new Sought(
            bug(
                "C18",
                "marks are not all written again after a change of members",
                "array/internal/integrity/ChecksumWriter",
                "durable || !now.equals(marksWritten);",
                "durable;"),
            "internal.integrity.SharedChecksumsTest#aNodeWritesAllItsMarksAgainAfterAChangeOfMembers",
            UNTRUE));
  }

  @ParameterizedTest
  @MethodSource({"ofOneNode", "ofSeveralNodes"})
  void itsTestFindsTheBug(Sought sought) throws Exception {
    sought.bug().assertFoundBy("core.array." + sought.test(), sought.complaint());
  }
}
