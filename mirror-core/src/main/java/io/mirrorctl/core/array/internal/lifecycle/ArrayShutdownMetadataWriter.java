package io.mirrorctl.core.array.internal.lifecycle;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.array.internal.atomic.RedoAreaReservation;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.DiskSizeCompatibilityChecker;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.BitmapReplacement;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * Performs this node's final metadata updates when it stops an array. These updates clear bitmap
 * bits and record in the superblocks whether the members are identical. They also apply any
 * requested change of the bitmap or the logical block size.
 */
public final class ArrayShutdownMetadataWriter {
  private final ArrayAccessMode access;
  private final BitmapKind kind;
  private final SectorSize sectorSize;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final RedoAreaReservation redo;
  private final ArrayChecksumManager checksums;
  private final MemberSetManager members;
  private final ClusterPort cluster;
  private final ArrayIoPath ioPath;
  private final SuperblockWriter superblocks;
  private volatile Optional<BitmapReplacement> nextBitmap = Optional.empty();
  private volatile Optional<SectorSize> nextSectorSize = Optional.empty();

  public ArrayShutdownMetadataWriter(
      ArrayAccessMode access,
      BitmapKind kind,
      SectorSize sectorSize,
      MemberSetManager members,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      SuperblockWriter superblocks,
      ClusterPort cluster,
      ArrayIoPath ioPath,
      RedoAreaReservation redo,
      ArrayChecksumManager checksums) {
    this.access = access;
    this.kind = kind;
    this.sectorSize = sectorSize;
    this.writes = writes;
    this.bitmap = bitmap;
    this.redo = redo;
    this.checksums = checksums;
    this.members = members;
    this.cluster = cluster;
    this.ioPath = ioPath;
    this.superblocks = superblocks;
  }

  /**
   * Schedules a switch to the given bitmap. The switch happens in the final metadata update when
   * the array stops.
   */
  public void changeBitmap(NextBitmap next) throws IOException {
    if (kind != BitmapKind.NONE && next.kind() != BitmapKind.NONE) {
      throw ArrayException.failed("the existing bitmap must be removed first");
    }
    nextBitmap = Optional.of(planBitmap(next));
  }

  /** Throws an exception if the array cannot use the given bitmap. */
  public void checkBitmap(NextBitmap next) throws IOException {
    BitmapReplacement _ = planBitmap(next);
  }

  /**
   * Schedules a change of the logical block size. The new block size is written to the superblocks
   * when the array stops. A value of 0 removes the recorded size.
   */
  public void changeLogicalBlockSize(int bytes) throws IOException {
    checkLogicalBlockSize(bytes);
    int memberBytes =
        members.current().notFaulty().stream()
            .mapToInt(ArrayShutdownMetadataWriter::sectorBytes)
            .reduce(SectorRange.SECTOR_BYTES, Math::max);
    // Clearing md's field reverts to the sector size of the members, but never increases the
    // array's sector size.
    nextSectorSize = Optional.of(SectorSize.of(bytes, Math.min(memberBytes, sectorSize.bytes())));
  }

  /** Implements {@link MirrorArray#changeSectorSizeAtStop}. */
  public void changeSectorSize(int bytes) throws IOException {
    checkSectorSize(bytes);
    nextSectorSize = Optional.of(SectorSize.of(usesMdField() ? bytes : 0, bytes));
  }

  /** Implements {@link MirrorArray#checkSectorSize}. */
  public void checkSectorSize(int bytes) throws IOException {
    access.checkWritable();
    members.current().checkDataComplete("change its sector size");
    if (bytes == 0 || !Superblock.isLogicalBlockSize(bytes)) {
      throw ArrayException.failed(
          "the sector size must be 512, 1024, 2048 or 4096 bytes, not " + bytes);
    }
    if (usesMdField() || kind == BitmapKind.CLUSTERED) {
      checkLogicalBlockSize(bytes);
    }
  }

  private boolean usesMdField() {
    return sectorSize.source() == SectorSize.Source.MD_FIELD;
  }

  private static int sectorBytes(MirrorLeg leg) {
    return leg.member().device().blockSizes().minimum();
  }

  /**
   * Rejects members whose sectors are larger than the array's sectors. On a member with larger
   * sectors, writes would need read-modify-write, which is safe only on a single node.
   */
  private void checkNoSectorEmulation(MemberSet set) throws ArrayException {
    int bytes = sectorSize.bytes();
    for (MirrorLeg leg : set.legs()) {
      if (sectorBytes(leg) > bytes) {
        throw ArrayException.refused(
            "the array has %1$d-byte sectors, which a cluster cannot serve from the %2$d-byte sectors of %3$s; replace such disks with disks that have %1$d-byte sectors, or copy the files to a new clustered array"
                .formatted(bytes, sectorBytes(leg), leg.member().disk()));
      }
    }
  }

  /** Throws an exception if the array cannot use the given logical block size. */
  public void checkLogicalBlockSize(int bytes) throws IOException {
    access.checkWritable();
    for (MirrorLeg leg : members.current().notFaulty()) {
      DiskSizeCompatibilityChecker.checkLogicalBlockSize(leg.member().device(), bytes);
    }
  }

  private BitmapReplacement planBitmap(NextBitmap next) throws IOException {
    access.checkWritable();
    checksums.checkDisabled();
    MemberSet set = members.current();
    if (bitmap.neededChunks() > 0 || !set.recovering().isEmpty()) {
      throw ArrayException.failed(
          "data is being copied between the array's members; wait until the copy has finished");
    }
    if (next.kind() == BitmapKind.CLUSTERED) {
      redo.checkNotReserved(); // Each slot needs its own space in the redo area.
      checkNoSectorEmulation(set);
    }
    return BitmapReplacement.plan(next, set);
  }

  /** Performs the last metadata updates. Must be called after all clients have finished. */
  void run() throws IOException {
    members.spareAssigner().stop();
    ioPath.refuseWrites();
    redo.zeroIfLastUser();
    checksums.updater().stop();
    checksums.damage().close();
    writes.flushWritableMembers();
    members.awaitFailuresRecorded();
    bitmap.flushClean();
    if (cluster.isShared()) {
      members.change(this::prepareFinalSharedUpdate, () -> !cluster.otherSlots().isEmpty());
    } else {
      ArrayStartupMetadataWriter.bumpEventsIfNoBitmap(kind, members);
      members.change(this::prepareFinalUpdate);
    }
  }

  private MemberSet prepareFinalUpdate(MemberSet set) {
    superblocks.resyncOffset(resyncOffsetAtStop());
    nextBitmap.ifPresent(superblocks::changeBitmap);
    nextSectorSize.ifPresent(superblocks::sectorSize);
    return set;
  }

  /**
   * Prepares the final superblock update for a shared array. Only the last node to leave the array
   * performs this update. A node that joins afterwards marks the array as dirty again.
   */
  private MemberSet prepareFinalSharedUpdate(MemberSet set) {
    MemberSet last = prepareFinalUpdate(set);
    if (cluster.deaths() < 0) {
      superblocks.resyncOffset(0);
    }
    return last;
  }

  /**
   * Returns the sector at which the next resync must start, or {@code Superblock.MAX_SECTOR} if the
   * array is clean.
   */
  private long resyncOffsetAtStop() {
    if (writes.isDurabilityInDoubt()) {
      return 0;
    }
    OptionalLong needed = bitmap.nextNeeded(0);
    return switch (kind) {
      case CLUSTERED ->
          bitmap.dirtyChunks() == 0 && members.current().isComplete() ? Superblock.MAX_SECTOR : 0;
      case INTERNAL -> needed.isEmpty() ? Superblock.MAX_SECTOR : 0;
      case NONE ->
          needed.isEmpty()
              ? Superblock.MAX_SECTOR
              : bitmap.geometry().chunkRange(needed.getAsLong()).start();
    };
  }
}
