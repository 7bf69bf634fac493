package io.mirrorctl.cluster.simulation;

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

  static PlantedBug bug(
      String name, String what, String file, String original, String replacement) {
    return PlantedBug.of(name + ": " + what, file, original, replacement);
  }

  private static final List<PlantedBug> GENERAL =
      List.of(
          bug(
              "A1",
              "bits are cleared while a role is vacant",
              "core/array/internal/metadata/BitmapSlotStorage",
              "set.isComplete() && !members.hasPendingFailures()",
              "!members.hasPendingFailures()"),
          bug(
                  "A2",
                  "a write to a degraded array sets no bit in the bitmap",
                  "core/array/internal/io/ArrayIoPath",
                  "BitmapTrackedWrite.start(range, recordChecksums, bitmap, writeState);",
                  "BitmapTrackedWrite.start(members.current().isComplete() ? range : new SectorRange(0, 0), recordChecksums, bitmap, writeState);")
              .with(
                  "core/array/internal/io/ArrayIoPath",
                  ".newWrite(write.range(), durable",
                  ".newWrite(range, durable"),
          bug(
              "A3",
              "the bitmap treats a failed write as successful",
              "core/array/internal/io/BitmapTrackedWrite",
              "bitmap.endWrite(range, reachedAllMembers);",
              "bitmap.endWrite(range, true);"),
          bug(
              "A4",
              "a read is sent to a member that is being rebuilt",
              "core/array/internal/io/ReadBalancingStrategy",
              "for (MirrorLeg leg : set.inSync()) { if (usable",
              "for (MirrorLeg leg : set.writable()) { if (usable"),
          bug(
              "A7",
              "a dead node's bitmap is read from a member that is being rebuilt",
              "core/array/internal/metadata/BitmapSlotStorage",
              "void load(int otherSlot, WriteIntentBitmap bitmap, boolean tracked) throws IOException { for (MirrorLeg leg : members.readable()) {",
              "void load(int otherSlot, WriteIntentBitmap bitmap, boolean tracked) throws IOException { for (MirrorLeg leg : members.current().writable().reversed().stream().limit(1).filter(one -> !members.isFailing(one.member())).toList()) {"),
          bug(
              "A8",
              "pages of slots other than 0 are not written",
              "core/array/internal/metadata/BitmapSlotStorage",
              "boolean single = pages.size() == 1;",
              "boolean single = pages.size() == 1; if (slot > 0) { return; }"),
          bug(
                  "A11",
                  "a receiver keeps its acknowledgement lock, and the watchdog does not eject it",
                  "dlm/message/PerReceiverAckExchange",
                  "ResourceRequest.of(ackResource(), LockMode.NL).noting(note), ResourceRequest",
                  "ResourceRequest")
              .with(
                  "dlm/message/SlowReceiverWatchdog",
                  "stop(); scheduleCheck(currentWaitId);",
                  "stop();")
              .withShortTimeout(),
          bug(
                  "A12",
                  "a node that waits for the token does not respond to messages",
                  "dlm/message/MessageSender",
                  "return !holdsToken && !combinedRequestPending;",
                  "return !holdsToken && !awaitingToken;")
              .withShortTimeout(),
          bug(
                  "A14",
                  "a node that waits for the resync lock cannot be stopped",
                  "cluster/ClusterResyncPermitIssuer",
                  "stopped = true; lock.cancel();",
                  "stopped = true;")
              .with(
                  "core/resync/SyncThread",
                  "if (permitWaiter != null) { permitWaiter.interrupt(); }",
                  "")
              .with(
                  "core/array/ClusteredArrayRig",
                  "work.orTimeout(TestTimeout.SECONDS,",
                  "work.orTimeout(10,"),
          bug(
              "T1",
              "a dead node's slot is cleared before its bits are durable elsewhere",
              "core/array/internal/peer/PeerRequestHandler",
              "bitmap.rewriteAll(); storage.clear(slot, bitmap.header());",
              "storage.clear(slot, bitmap.header());"),
          bug(
              "T2",
              "closing one node's resync window closes the windows of all nodes",
              "core/array/internal/io/SuspendedWriteRanges",
              "windows.remove(slot);",
              "windows.clear();"),
          bug(
                  "T3",
                  "the dirty bit of the first chunk is ignored",
                  "core/bitmap/WriteIntentBitmap",
                  "markChunkNeeded((long) word * Long.SIZE + Long.numberOfTrailingZeros(remaining));",
                  "if (word + Long.numberOfTrailingZeros(remaining) > 0) { markChunkNeeded((long) word * Long.SIZE + Long.numberOfTrailingZeros(remaining)); }")
              .withShortTimeout(),
          bug(
              "T4",
              "a value block that a dead node wrote is not invalidated",
              "dlm/lock/LockGrantRules",
              "queue.value = queue.value.invalid();",
              ""),
          bug(
              "T6",
              "a write outside all resync windows is not counted as in flight",
              "core/array/internal/io/SuspendedWriteRanges",
              "inFlight.add(range);",
              ""),
          bug(
              "T7",
              "a resync copies a range concurrently with a write to it",
              "core/array/internal/sync/ResyncRangeCopier",
              "try (var _ = rangeLock.acquire(range)) { BadBlockLog",
              "try { BadBlockLog"),
          bug(
              "T8",
              "of several dirty slots only the first is read",
              "core/array/internal/assembly/AssembledArrayState",
              "loadSlot(candidate, slot, bitmap, false);",
              "loadSlot(candidate, slot, bitmap, false); break;"),
          bug(
              "T9",
              "a rebuild ignores the bitmaps of the other nodes",
              "core/array/SyncWork",
              "if (slot != cluster.slot()) {",
              "if (slot == cluster.slot()) {"),
          bug(
              "R1",
              "a node is declared dead before its lease has expired",
              "dlm/member/DeathDetector",
              "return wait.plus(wait.dividedBy(CLOCK_DRIFT_DIVISOR)).minus(peers.leaseAge(member.id()));",
              "return Duration.ZERO;"),
          bug(
              "R2",
              "the lease is timed from the reply to a renewal instead of the request",
              "dlm/member/Lease",
              "lastRenewal = sent;",
              "lastRenewal = now();"),
          bug(
              "R3",
              "the member set changes while I/O to the old set is in flight",
              "core/array/internal/membership/MemberIoQuiesceGate",
              "try { while (inFlight > 0) {",
              "try { while (inFlight > 99) {"),
          bug(
              "R4",
              "reads alternate between members that may differ",
              "core/array/internal/io/ReadBalancingStrategy",
              "return byHash(set, unit, usable);",
              "return byHash(set, ROUND_ROBIN_COUNTER.incrementAndGet(), usable);"),
          bug(
              "R5",
              "bits are cleared without a flush of the members",
              "core/bitmap/IdleBitmapBitCleaner",
              "storage.flushMembers();",
              ""),
          bug(
              "R7",
              "the lease is not checked when I/O is submitted",
              "cluster/IoLeaseGate",
              "while (paused || endReason != null || !isValid.getAsBoolean()) {",
              "while (paused || endReason != null) {"),
          bug(
              "R8",
              "overlapping writes of a node do not wait for each other",
              "core/array/internal/io/RangeLock",
              "while (request.blockerCount > 0) {",
              "while (request.blockerCount > 99) {"),
          bug(
              "R10",
              "a read repair does not suspend the writes of other nodes",
              "core/array/internal/io/ReadRepair",
              "permit.announce(List.of(ClusterPort.Window.of(range)));",
              ""),
          bug(
              "R11",
              "the last in-sync member is failed too",
              "core/array/internal/membership/MemberSetManager",
              "if (leg.isInSync() && (isLastInSync(member) || isLastInProposal(member))) { cluster.allFailed(); return false; }",
              ""),
          bug(
                  "R12",
                  "a lock change is committed without checking that the view is unchanged",
                  "dlm/lock/LockCommitPlan",
                  "ops.add(lockspace.viewCheck());",
                  "")
              .withShortTimeout(),
          bug(
                  "R13",
                  "a takeover does not complete a member change that the dead node began",
                  "cluster/DeadNodeTakeover",
                  "changes.recoverInterruptedChange(held);",
                  "")
              // The write hangs, so the test needs a timeout.
              .with(
                  "cluster/NodeDeathTest",
                  "first.write(CHUNK, 1, 4096); third.write(2",
                  "first.writing(CHUNK, 1).get(30, TimeUnit.SECONDS); third.write(2"),
          bug(
              "R14",
              "a node that does not respond to a message is not ejected",
              "dlm/message/SlowReceiverWatchdog",
              "stop(); scheduleCheck(currentWaitId);",
              "stop();"),
          bug(
                  "R15",
                  "a joining node ignores the active resync windows",
                  "cluster/ClusteredArrayJoiner",
                  "if (!block.windows().isEmpty()) {",
                  "if (block.windows().size() > 99) {")
              // On a busy machine, a slow write must not be mistaken for a blocked one.
              .with("cluster/SharedResyncWindowsTest", "write.get(200,", "write.get(60_000,"),
          bug(
                  "R17",
                  "a takeover frees a dead node's slot without adopting its bitmap",
                  "cluster/DeadNodeTakeover",
                  "array.adopt(departed.getKey());",
                  "")
              .withShortTimeout(),
          bug(
              "R19",
              "a repeated write goes only to members that did not have it",
              "core/array/internal/io/MirroredWriteOperation",
              "completedMembers.clear();",
              ""),
          bug(
              "R24",
              "a flush does not reach every member",
              "core/array/internal/io/MemberWriteDispatcher",
              "Durability.ALL_WRITES, () -> {}, new ParallelMemberIo.Flush())",
              "Durability.ALL_WRITES, () -> {}, leg -> { if (leg.role() == 0) { leg.member().flush(); } })"),
          bug(
              "bit",
              "data is written before its bit is durable",
              "core/bitmap/ChunkWriteTracker",
              "if (!slot.isIdle() && slot.bits().areStable(first, last)) {",
              "if (first <= last) {"),
          bug(
              "page",
              "pages of the bitmap are written without being durable",
              "core/array/internal/metadata/BitmapSlotStorage",
              "single ? WriteOption.ONLY_DURABLE : WriteOption.NONE",
              "WriteOption.NONE"),
          bug(
              "loss",
              "a write is acknowledged before the loss of a member is recorded",
              "core/array/internal/io/MirroredWriteOperation",
              "while (outcome != Outcome.DONE) {",
              "while (outcome == Outcome.FAILED) {"),
          bug(
              "absent",
              "an array starts although some of its members are unreachable",
              "core/array/internal/assembly/StartRules",
              "if (evidence.alone() && areAllRolesInSync(disks, freshest)) {",
              "if (numbers != null) {"),
          bug(
              "window",
              "the other nodes are not notified of a resync window",
              "cluster/ClusterResyncPermitIssuer",
              "broadcast(new Resyncing(ResyncWindows.of(windows)));",
              ""),
          bug(
              "early",
              "a rebuild starts before a dead node's bitmap is known",
              "core/array/SyncWork",
              "boolean tooEarly = deaths < 0 && !recovering.isEmpty();",
              "boolean tooEarly = false;"),
          bug(
              "deaths",
              "a member is marked in sync although a node died during its rebuild",
              "core/array/internal/sync/SyncCopyPass",
              "&& cluster.deaths() == initialDeaths;",
              ";"),
          bug(
              "dirty",
              "a member is marked in sync although chunks became dirty during its rebuild",
              "core/array/internal/sync/SyncCopyPass",
              "hasSameLegs(current) && bitmap.neededChunks() == 0",
              "hasSameLegs(current)"),
          bug(
              "copied",
              "a chunk whose copy failed counts as copied",
              "core/bitmap/ChunkCounterPage",
              "int next = (word & ~RESYNC) | (copied ? 0 : NEEDED);",
              "int next = word & ~RESYNC;"),
          bug(
              "source",
              "a resync copies from a different member than the one that serves reads",
              "core/array/internal/sync/ResyncRangeCopier",
              "range.startBytes() / ReadBalancingStrategy.UNIT_BYTES,",
              "range.startBytes() / ReadBalancingStrategy.UNIT_BYTES + 5,"),
          bug(
              "settle",
              "the other nodes are not notified of a member change",
              "cluster/MemberChangeCoordinator",
              "var _ = held.send(new MetadataUpdated(latest.events(), latest.source()));",
              ""),
          bug(
              "events",
              "superblocks change without an increase of the event count",
              "core/array/internal/membership/MemberSetManager",
              "proposed = spareAssigner.withSparesAssigned(next).withEvents(events);",
              "proposed = spareAssigner.withSparesAssigned(next).withEvents(events - 1);"),
          bug(
              "result",
              "the result of a read is used although the lease has expired",
              "core/block/LeasedDevice",
              "device.read(offset, into); } finally { requests.onCompleted(request); } lease.await();",
              "device.read(offset, into); } finally { requests.onCompleted(request); }"),
          bug(
              "late",
              "writes that complete after the lease has expired are not reported",
              "core/block/LeasedDevice",
              "lease.reportLateWrite(name(), SectorRange.coveringBytes(offset, length));",
              ""),
          bug(
                  "grant",
                  "a lock is granted although an incompatible lock is held",
                  "dlm/lock/LockGrantRules",
                  ".allMatch(wanted::isCompatibleWith);",
                  ".limit(1).allMatch(wanted::isCompatibleWith);")
              .withShortTimeout(),
          bug(
              "back",
              "a disk is re-added while requests from before its failure are in flight",
              "core/array/internal/member/AbandonableDevice",
              "if (!awaitDrained(detector::mutationsInFlight, DRAIN_TIMEOUT_NANOS) || hasWritesInDoubt()) { throw writesInFlightError(); }",
              ""),
          bug(
              "stopped",
              "a disk is re-added while a node that stopped the array has writes in flight",
              "cluster/ClusterArray",
              "awaitWrites(); Await.uninterruptibly(",
              "Await.uninterruptibly("),
          bug(
                  "path",
                  "a node leaves a disk to other nodes while its own writes are in flight",
                  "cluster/DiskPathFailureCheck",
                  "if (!suspect && !array.receiving().contains(number)) {",
                  "if (false) {")
              .with(
                  "cluster/DiskPathFailureCheck",
                  "if (array.withAbandonedWrites().contains(number) && array.canDoWithout(Set.of(number))) {",
                  "if (false) {"),
          bug(
              "kept",
              "a node keeps a disk it had abandoned without draining its requests",
              "core/array/internal/peer/PeerRequestHandler",
              "while (member.device().hasUnfinishedRequests() && !gate.isClosed()) {",
              "while (member == null) {"),
          bug(
                  "hung",
                  "a regroup waits for requests that hang on a disk",
                  "core/array/internal/member/DiskWatchdog",
                  "device.excludeFromDrain();",
                  "")
              .with(
                  "core/array/internal/member/AbandonableDevice",
                  "lock.unlock(); } excludeFromDrain();",
                  "lock.unlock(); }"),
          bug(
                  "elsewhere",
                  "a slow read switches members where another node may be writing",
                  "core/array/internal/io/ReadMemberSelector",
                  "set.inSync().size() > 1 && policy.needsIdenticalCheck() && areCopiesIdentical(",
                  "set.inSync().size() > 1 && areCopiesIdentical(")
              .with(
                  "core/array/internal/io/ReadMemberSelector",
                  "!policy.needsIdenticalCheck() || !leg.member().device().isLagging()",
                  "!leg.member().device().isLagging()"),
          bug(
              "R22",
              "a node writes to a coherent range while it holds only a read lock",
              "cluster/ClusterRangeLock",
              "return heldMode == LockMode.PW || heldMode == mode;",
              "return heldMode != LockMode.NL;"),
          bug(
              "update",
              "nodes update the same range of a coherent array at the same time",
              "cluster/ClusterArrayDevice",
              "boolean[] written = new boolean[1]; runWithRangeLocks( LockMode.PW,",
              "boolean[] written = new boolean[1]; runWithRangeLocks( LockMode.PR,"),
          bug(
              "lasting",
              "an update ignores the request for durability",
              "core/array/internal/io/SectorAlignmentAdapter",
              "rewrite(offset, length, update, true, durability(options));",
              "rewrite(offset, length, update, true, WriteOption.NONE);"),
          bug(
                  "unknown",
                  "a node that joins after a death writes where the dead node may have copied",
                  "cluster/ClusteredArrayJoiner",
                  "snapshot.unknown().forEach(slot -> control.suspend(slot, List.of(ALL_SECTORS)));",
                  "")
              .with(
                  "cluster/NodeDeathTest",
                  "third.writing(0, 3); assertThatThrownBy(() -> write.get(300,",
                  "third.writing(0, 3); assertThatThrownBy(() -> write.get(60_000,"));

  static final List<PlantedBug> ALL =
      ImmutableList.<PlantedBug>builder()
          .addAll(GENERAL)
          .addAll(PlantedStartBugs.ALL)
          .addAll(PlantedRedoBugs.ALL)
          .addAll(PlantedStaleBugs.ALL)
          .addAll(PlantedReAddBugs.ALL)
          .addAll(PlantedDiskBugs.ALL)
          .addAll(PlantedChecksumBugs.ALL)
          .addAll(PlantedPathLossBugs.ALL)
          .build();
}
