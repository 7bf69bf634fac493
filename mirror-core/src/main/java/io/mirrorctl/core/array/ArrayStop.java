package io.mirrorctl.core.array;

import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;

/**
 * The last changes that this node makes to an array: bits are cleared, the superblocks say whether
 * the members are equal, and the array gets another bitmap or logical blocks of another size if
 * that was asked for.
 */
final class ArrayStop {
  private final ArrayParts parts;
  private final ArrayRedo redo;
  private final Checksums checksums;
  private final MemberChanges members;
  private final ClusterPort cluster;
  private final ArrayData data;
  private final Superblocks superblocks;
  private volatile Optional<BitmapChange> change = Optional.empty();
  private volatile OptionalInt logicalBlockSize = OptionalInt.empty();

  ArrayStop(ArrayParts parts, ArrayData data, ArrayRedo redo, Checksums checksums) {
    this.parts = parts;
    this.redo = redo;
    this.checksums = checksums;
    this.members = parts.members();
    this.cluster = parts.cluster();
    this.data = data;
    this.superblocks = parts.superblocks();
  }

  /** With the last change the array gets this bitmap. */
  void changeBitmap(NextBitmap next) throws IOException {
    if (parts.kind() != BitmapKind.NONE && next.kind() != BitmapKind.NONE) {
      throw ArrayException.failed("the bitmap it has goes first");
    }
    change = Optional.of(planBitmap(next));
  }

  /** Throws if the array could not have this bitmap. */
  void checkBitmap(NextBitmap next) throws IOException {
    BitmapChange _ = planBitmap(next);
  }

  /** With the last change the superblocks record this, 0 for nothing. */
  void changeLogicalBlockSize(int bytes) throws IOException {
    checkLogicalBlockSize(bytes);
    logicalBlockSize = OptionalInt.of(bytes);
  }

  /** Throws if the array could not have blocks of this size. */
  void checkLogicalBlockSize(int bytes) throws IOException {
    parts.checkWritable();
    for (Leg leg : members.current().notFaulty()) {
      ArrayCreation.checkLogicalBlockSize(leg.member().device(), bytes);
    }
  }

  private BitmapChange planBitmap(NextBitmap next) throws IOException {
    parts.checkWritable();
    checksums.checkNone();
    MemberSet set = members.current();
    if (parts.bitmap().neededChunks() > 0 || !set.recovering().isEmpty()) {
      throw ArrayException.failed(
          "data is being copied between its members; wait until it is done");
    }
    if (next.kind() == BitmapKind.CLUSTERED) {
      redo.checkNone(); // each slot needs a place there
    }
    return BitmapChange.plan(next, set);
  }

  /** To be called when no client is left. */
  void run() throws IOException {
    members.vacant().end();
    data.refuseWrites();
    redo.tidy();
    checksums.work().stop();
    parts.writes().flushReceivers();
    members.awaitSettled();
    parts.bitmap().flushClean();
    if (cluster.isShared()) {
      members.change(this::asLastLeft, () -> !cluster.otherSlots().isEmpty());
    } else {
      ArrayStart.leaveTraceWithoutBitmap(parts);
      members.change(this::asLast);
    }
  }

  private MemberSet asLast(MemberSet set) {
    superblocks.resyncOffset(offsetAtStop());
    change.ifPresent(superblocks::changeBitmap);
    logicalBlockSize.ifPresent(superblocks::logicalBlockSize);
    return set;
  }

  /** A node that joins after this change says again that the array may be written. */
  private MemberSet asLastLeft(MemberSet set) {
    MemberSet last = asLast(set);
    if (cluster.deaths() < 0) {
      superblocks.resyncOffset(0);
    }
    return last;
  }

  /** Clean, or from where a resync has to begin. */
  private long offsetAtStop() {
    if (parts.writes().isDoubtful()) {
      return 0;
    }
    OptionalLong needed = parts.bitmap().nextNeeded(0);
    return switch (parts.kind()) {
      case CLUSTERED ->
          parts.bitmap().dirtyChunks() == 0 && members.current().isComplete()
              ? Superblock.MAX_SECTOR
              : 0;
      case INTERNAL -> needed.isEmpty() ? Superblock.MAX_SECTOR : 0;
      case NONE ->
          needed.isEmpty()
              ? Superblock.MAX_SECTOR
              : parts.bitmap().geometry().chunkRange(needed.getAsLong()).start();
    };
  }
}
