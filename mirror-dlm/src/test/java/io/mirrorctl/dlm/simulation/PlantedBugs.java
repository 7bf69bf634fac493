package io.mirrorctl.dlm.simulation;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/**
 * Planted bugs that cause data loss or hangs. Each is a small change to the production source.
 * Names that consist of a letter and a number also appear in the comments of the tests that detect
 * those bugs.
 */
final class PlantedBugs {
  private PlantedBugs() {}

  static PlantedBug bug(String name, String what, String file, String right, String wrong) {
    return PlantedBug.of(name + ": " + what, file, right, wrong);
  }

  private static final List<PlantedBug> OF_THREADS =
      List.of(
          bug(
              "A1",
              "bits are cleared while a role is vacant",
              "core/array/internal/metadata/SlotStorage",
              "set.isComplete() && !members.isUnsettled()",
              "!members.isUnsettled()"),
          bug(
                  "A2",
                  "what is written while a member is away leaves no bit",
                  "core/array/internal/io/ArrayData",
                  "CountedWrite.start(range, note, bitmap, account);",
                  "CountedWrite.start(members.current().isComplete() ? range : new SectorRange(0, 0), note, bitmap, account);")
              .with(
                  "core/array/internal/io/ArrayData",
                  ".write(write.range(), durable",
                  ".write(range, durable"),
          bug(
              "A3",
              "a failed write ends as a good one",
              "core/array/internal/io/CountedWrite",
              "bits.endWrite(range, everywhere);",
              "bits.endWrite(range, true);"),
          bug(
              "A4",
              "a read goes to a member that is being filled",
              "core/array/internal/io/ReadSelection",
              "for (Leg leg : set.inSync()) { if (usable",
              "for (Leg leg : set.receiving()) { if (usable"),
          bug(
              "A7",
              "a dead node's bits are read from a member that is being filled",
              "core/array/internal/metadata/SlotStorage",
              "void load(int other, WriteIntentBitmap bitmap, boolean tracked) throws IOException { for (Leg leg : members.readable()) {",
              "void load(int other, WriteIntentBitmap bitmap, boolean tracked) throws IOException { for (Leg leg : members.current().receiving().reversed().stream().limit(1).filter(one -> !members.isCondemned(one.member())).toList()) {"),
          bug(
              "A8",
              "pages of slots other than 0 are not written",
              "core/array/internal/metadata/SlotStorage",
              "boolean single = pages.size() == 1;",
              "boolean single = pages.size() == 1; if (slot > 0) { return; }"),
          bug(
                  "A11",
                  "a receiver does not let go of what the sender waits for, and nobody puts it out",
                  "dlm/message/PerReceiverAckExchange",
                  "ResourceRequest.of(ownAck(), LockMode.NL).noting(note), ResourceRequest",
                  "ResourceRequest")
              .with("dlm/message/Watchdog", "stop(); scheduleCheck(wait);", "stop();")
              .hanging(),
          bug(
                  "A12",
                  "who waits for its turn to change something answers no messages",
                  "dlm/message/MessageSender",
                  "return !holds && !combinedRequestPending;",
                  "return !holds && !asks;")
              .hanging(),
          bug(
                  "A14",
                  "who waits for its turn to copy cannot be stopped",
                  "dlm/cluster/ResyncPermits",
                  "stopped = true; lock.cancel();",
                  "stopped = true;")
              .with("core/resync/SyncThread", "if (waiting != null) { waiting.interrupt(); }", "")
              .with("core/array/SharedRig", "work.orTimeout(GiveUp.SECONDS,", "work.orTimeout(10,"),
          bug(
              "T1",
              "a dead node's slot is cleared before its bits are durable elsewhere",
              "core/array/internal/peer/SharedArrayControl",
              "bitmap.rewriteAll(); storage.clear(slot, bitmap.header());",
              "storage.clear(slot, bitmap.header());"),
          bug(
              "T2",
              "the end of one node's window opens those of all",
              "core/array/internal/io/SuspendList",
              "windows.remove(slot);",
              "windows.clear();"),
          bug(
                  "T3",
                  "a first chunk that is dirty is taken for none",
                  "core/bitmap/WriteIntentBitmap",
                  "need((long) word * Long.SIZE + Long.numberOfTrailingZeros(left));",
                  "if (word + Long.numberOfTrailingZeros(left) > 0) { need((long) word * Long.SIZE + Long.numberOfTrailingZeros(left)); }")
              .hanging(),
          bug(
              "T4",
              "what a dead node wrote into a value block counts",
              "dlm/lock/GrantQueue",
              "queue.value = queue.value.invalid();",
              ""),
          bug(
              "T6",
              "a write that found no window is not counted as in flight",
              "core/array/internal/io/SuspendList",
              "inFlight.add(range);",
              ""),
          bug(
              "T7",
              "copying and a write of the same place overlap",
              "core/array/internal/sync/RangeCopy",
              "try (var _ = ranges.acquire(range)) { BadBlockLog",
              "try { BadBlockLog"),
          bug(
              "T8",
              "of several dirty slots only the first is read",
              "core/array/internal/assembly/Assembly",
              "loadSlot(candidate, slot, bitmap, false);",
              "loadSlot(candidate, slot, bitmap, false); break;"),
          bug(
              "T9",
              "who fills a member copies only what it wrote itself",
              "core/array/SyncWork",
              "if (slot != cluster.slot()) {",
              "if (slot == cluster.slot()) {"),
          bug(
              "R1",
              "a death counts before the lease is over",
              "dlm/member/DeathDetector",
              "return wait.plus(wait.dividedBy(CLOCK_DRIFT_DIVISOR)).minus(peers.leaseAge(member.id()));",
              "return Duration.ZERO;"),
          bug(
              "R2",
              "the lease counts from the answer of a renewal",
              "dlm/member/Lease",
              "renewed = sent;",
              "renewed = now();"),
          bug(
              "R3",
              "the set of members changes while I/O by the old one is in flight",
              "core/array/internal/membership/IoGate",
              "try { while (passes > 0) {",
              "try { while (passes > 99) {"),
          bug(
              "R4",
              "reads take turns among members that may differ",
              "core/array/internal/io/ReadSelection",
              "return byHash(set, unit, usable);",
              "return byHash(set, TURN.incrementAndGet(), usable);"),
          bug(
              "R5",
              "bits are cleared without a flush of the members",
              "core/bitmap/BitmapSweep",
              "storage.flushMembers();",
              ""),
          bug(
              "R7",
              "the lease is not asked when I/O is submitted",
              "dlm/cluster/LeaseGate",
              "while (held || ended != null || !isValid.getAsBoolean()) {",
              "while (held || ended != null) {"),
          bug(
              "R8",
              "overlapping writes of a node do not wait for each other",
              "core/array/internal/io/RangeLock",
              "while (mine.ahead > 0) {",
              "while (mine.ahead > 99) {"),
          bug(
              "R10",
              "the repair of a read error does not keep other nodes' writes away",
              "core/array/internal/io/ReadRepair",
              "permit.announce(List.of(ClusterPort.Window.of(range)));",
              ""),
          bug(
              "R11",
              "the last in-sync member is failed too",
              "core/array/internal/membership/MemberChanges",
              "if (leg.isInSync() && (isLast(member) || isProposedAsLast(member))) { cluster.allFailed(); return false; }",
              ""),
          bug(
                  "R12",
                  "a lock is changed though the nodes have changed since it was looked at",
                  "dlm/lock/LockCommitPlan",
                  "ops.add(member.viewCheck());",
                  "")
              .hanging(),
          bug(
                  "R13",
                  "a change that a dead node began is not ended",
                  "dlm/cluster/Takeover",
                  "changes.settleIfInterrupted(held);",
                  "")
              // The write hangs, so the test needs a timeout.
              .with(
                  "dlm/cluster/NodeDeathTest",
                  "first.write(CHUNK, 1, 4096); third.write(2",
                  "first.writing(CHUNK, 1).get(30, TimeUnit.SECONDS); third.write(2"),
          bug(
              "R14",
              "who does not answer a message is not put out",
              "dlm/message/Watchdog",
              "stop(); scheduleCheck(wait);",
              "stop();"),
          bug(
                  "R15",
                  "who comes in does not ask what is copied",
                  "dlm/cluster/ArrayJoin",
                  "if (!block.windows().isEmpty()) {",
                  "if (block.windows().size() > 99) {")
              // On a busy machine, a slow write must not be mistaken for a blocked one.
              .with("dlm/cluster/SharedWindowsTest", "write.get(200,", "write.get(60_000,"),
          bug(
                  "R17",
                  "a dead node's slot is free before anybody has its bits",
                  "dlm/cluster/Takeover",
                  "array.adopt(gone.getKey());",
                  "")
              .hanging(),
          bug(
              "R19",
              "a repeated write goes only to members that did not have it",
              "core/array/internal/io/MemberWrite",
              "done.clear();",
              ""),
          bug(
              "R24",
              "a flush does not reach every member",
              "core/array/internal/io/MemberWrites",
              "Durable.EVERYTHING, () -> {}, new LegIo.Flush()).runUntilAcknowledgeable();",
              "Durable.EVERYTHING, () -> {}, leg -> { if (leg.role() == 0) { leg.member().flush(); } }).runUntilAcknowledgeable();"),
          bug(
              "bit",
              "data is written before its bit is durable",
              "core/bitmap/ChunkWriteTracker",
              "if (!slot.isIdle() && slot.bits().areStable(first, last)) {",
              "if (first <= last) {"),
          bug(
              "page",
              "pages of the bitmap are written without being durable",
              "core/array/internal/metadata/SlotStorage",
              "single ? WriteOption.ONLY_DURABLE : WriteOption.NONE",
              "WriteOption.NONE"),
          bug(
              "loss",
              "a write is acknowledged before the loss of a member is recorded",
              "core/array/internal/io/MemberWrite",
              "while (outcome != Outcome.DONE) {",
              "while (outcome == Outcome.FAILED) {"),
          bug(
              "absent",
              "an array starts without members that are not at hand",
              "core/array/internal/assembly/MissingMembers",
              "if (alone && areAllRolesInSync()) {",
              "if (numbers != null) {"),
          bug(
              "window",
              "the others are not told what is copied",
              "dlm/cluster/ResyncPermits",
              "tell(new Resyncing(ResyncWindows.of(windows)));",
              ""),
          bug(
              "early",
              "members are filled while a dead node's bits are not known",
              "core/array/SyncWork",
              "boolean tooEarly = deaths < 0 && !recovering.isEmpty();",
              "boolean tooEarly = false;"),
          bug(
              "deaths",
              "a member is in sync though a node died while it was filled",
              "core/array/internal/sync/SyncPass",
              "&& cluster.deaths() == deaths;",
              ";"),
          bug(
              "dirty",
              "a member is in sync though chunks became dirty while it was filled",
              "core/array/internal/sync/SyncPass",
              "sameLegs(now) && bitmap.neededChunks() == 0",
              "sameLegs(now)"),
          bug(
              "copied",
              "a chunk whose copy failed counts as copied",
              "core/bitmap/CounterPage",
              "int next = (word & ~RESYNC) | (copied ? 0 : NEEDED);",
              "int next = word & ~RESYNC;"),
          bug(
              "source",
              "members are copied from another one than is read",
              "core/array/internal/sync/RangeCopy",
              "range.startBytes() / ReadSelection.UNIT_BYTES,",
              "range.startBytes() / ReadSelection.UNIT_BYTES + 5,"),
          bug(
              "settle",
              "the others are not told that the members have changed",
              "dlm/cluster/MemberChangeCoordinator",
              "var _ = held.send(new MetadataUpdated(told.events(), told.source()));",
              ""),
          bug(
              "events",
              "superblocks change and their events do not",
              "core/array/internal/membership/MemberChanges",
              "proposed = vacant.filledIn(next).withEvents(events);",
              "proposed = vacant.filledIn(next).withEvents(events - 1);"),
          bug(
              "result",
              "what was read counts though the lease is over",
              "core/block/LeasedDevice",
              "device.read(offset, into); } finally { requests.returned(request); } lease.await();",
              "device.read(offset, into); } finally { requests.returned(request); }"),
          bug(
              "late",
              "writes that came back too late are forgotten",
              "core/block/LeasedDevice",
              "lease.reportLateWrite(name(), SectorRange.coveringBytes(offset, length));",
              ""),
          bug(
                  "grant",
                  "a lock is granted beside one that excludes it",
                  "dlm/lock/GrantQueue",
                  ".allMatch(wanted::isCompatibleWith);",
                  ".limit(1).allMatch(wanted::isCompatibleWith);")
              .hanging(),
          bug(
              "back",
              "a disk is taken back while what it was sent before it failed is still out",
              "core/array/internal/member/MemberDevice",
              "if (!awaitDrained(detector::changes, DRAIN_TIMEOUT_NANOS) || isInDoubt()) { throw writesInFlightError(); }",
              ""),
          bug(
              "stopped",
              "a disk is taken back while a node that has stopped the array has writes out there",
              "dlm/cluster/ClusterArray",
              "awaitWrites(); Await.done(",
              "Await.done("),
          bug(
                  "path",
                  "a node leaves a disk to the others while writes of its own are out there",
                  "dlm/cluster/DiskPaths",
                  "if (!suspect && !array.receiving().contains(number)) {",
                  "if (false) {")
              .with(
                  "dlm/cluster/DiskPaths",
                  "if (array.withAbandonedWrites().contains(number) && array.canDoWithout(Set.of(number))) {",
                  "if (false) {"),
          bug(
              "kept",
              "a disk that a node had given up stays, and nobody waits for what is out there",
              "core/array/internal/peer/SharedArrayControl",
              "while (member.device().hasUnfinishedRequests() && !gate.isClosed()) {",
              "while (member == null) {"),
          bug(
                  "hung",
                  "a regroup waits for what hangs at a disk",
                  "core/array/internal/member/DiskWatchdog",
                  "device.leaveBehind();",
                  "")
              .with(
                  "core/array/internal/member/MemberDevice",
                  "lock.unlock(); } leaveBehind();",
                  "lock.unlock(); }"),
          bug(
                  "elsewhere",
                  "a read that takes long goes where another node may be writing",
                  "core/array/internal/io/ReadMemberSelector",
                  "set.inSync().size() > 1 && policy.dependsOnSettled() && isSettled(",
                  "set.inSync().size() > 1 && isSettled(")
              .with(
                  "core/array/internal/io/ReadMemberSelector",
                  "!policy.dependsOnSettled() || !leg.member().device().isLagging()",
                  "!leg.member().device().isLagging()"),
          bug(
              "R22",
              "a node that may read a range of a coherent array writes there too",
              "dlm/cluster/CoherentRange",
              "return held == LockMode.PW || held == mode;",
              "return held != LockMode.NL;"),
          bug(
              "update",
              "nodes update the same range of a coherent array at the same time",
              "dlm/cluster/ClientDevice",
              "boolean[] written = new boolean[1]; ordered( LockMode.PW,",
              "boolean[] written = new boolean[1]; ordered( LockMode.PR,"),
          bug(
              "lasting",
              "an update that is to be durable is not",
              "core/array/internal/io/AlignedRequests",
              "rewrite(offset, length, update, durability(options));",
              "rewrite(offset, length, update, WriteOption.NONE);"),
          bug(
                  "unknown",
                  "who comes after a death writes where the dead may have copied",
                  "dlm/cluster/ArrayJoin",
                  "seen.unknown().forEach(slot -> control.suspend(slot, List.of(EVERYTHING)));",
                  "")
              .with(
                  "dlm/cluster/NodeDeathTest",
                  "third.writing(0, 3); assertThatThrownBy(() -> write.get(300,",
                  "third.writing(0, 3); assertThatThrownBy(() -> write.get(60_000,"));

  static final List<PlantedBug> ALL =
      ImmutableList.<PlantedBug>builder()
          .addAll(OF_THREADS)
          .addAll(PlantedStartBugs.ALL)
          .addAll(PlantedRedoBugs.ALL)
          .addAll(PlantedStaleBugs.ALL)
          .addAll(PlantedReAddBugs.ALL)
          .addAll(PlantedDiskBugs.ALL)
          .addAll(PlantedChecksumBugs.ALL)
          .addAll(PlantedPathLossBugs.ALL)
          .build();
}
