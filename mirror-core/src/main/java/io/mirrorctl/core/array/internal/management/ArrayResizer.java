package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.array.internal.atomic.RedoAreaReservation;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Changes the size of an array. This node's bitmap always covers at least the size that the
 * superblocks record. The bitmap therefore grows before the superblocks are updated, and shrinks
 * only afterwards. After a crash, the array has either its old or its new size, and in either case
 * the bitmap covers the whole array. No node copies data during a resize.
 */
public final class ArrayResizer {
  private static final System.Logger LOG = System.getLogger(ArrayResizer.class.getName());

  private static final long MIN_SECTORS_WITH_CHECKSUMS =
      ChecksumArea.BLOCK_BYTES / SectorRange.SECTOR_BYTES;

  private final MemberSetManager members;
  private final ArrayAccessMode access;
  private final BitmapKind kind;
  private final MaxMemberSectorSize maxSectorSize;
  private final RangeLock rangeLock;
  private final ResyncThreadCoordinator resyncCoordinator;
  private final WriteIntentBitmap bitmap;
  private final BitmapSlotStorage storage;
  private final SuperblockWriter superblocks;
  private final ClusterPort cluster;
  private final ArrayChecksumManager checksums;
  private final RedoAreaReservation redo;
  private final Executor io;

  public ArrayResizer(
      ArrayAccessMode access,
      BitmapKind kind,
      MaxMemberSectorSize maxSectorSize,
      MemberSetManager members,
      RangeLock rangeLock,
      ResyncThreadCoordinator resyncCoordinator,
      WriteIntentBitmap bitmap,
      BitmapSlotStorage storage,
      SuperblockWriter superblocks,
      ClusterPort cluster,
      ArrayChecksumManager checksums,
      RedoAreaReservation redo,
      Executor io) {
    this.io = io;
    this.access = access;
    this.kind = kind;
    this.maxSectorSize = maxSectorSize;
    this.rangeLock = rangeLock;
    this.resyncCoordinator = resyncCoordinator;
    this.bitmap = bitmap;
    this.storage = storage;
    this.superblocks = superblocks;
    this.cluster = cluster;
    this.members = members;
    this.checksums = checksums;
    this.redo = redo;
  }

  /** Implements {@link Members#largestSize}. */
  public long maxSizeSectors() throws IOException {
    long room = smallestDisk().sectors();
    long largest = checksums.largestArray(room);
    if (checksums.isEnabled()) {
      long usual =
          ChecksumArea.defaultArrayBytes(room * SectorRange.SECTOR_BYTES, bitmap.header().slots())
              / SectorRange.SECTOR_BYTES;
      largest = Math.min(largest, Math.max(usual, members.current().sizeSectors()));
    }
    return alignSizeDown(largest);
  }

  /** A disk and the number of array sectors for which it has room. */
  private record DiskCapacity(MirrorLeg leg, long sectors) {}

  private DiskCapacity smallestDisk() throws IOException {
    DiskCapacity smallest = null;
    for (MirrorLeg leg : members.current().notFaulty()) {
      var room = new DiskCapacity(leg, leg.member().measureDataSectors());
      smallest = smallest == null || room.sectors < smallest.sectors ? room : smallest;
    }
    if (smallest == null) {
      throw ArrayException.failed("the array has no member left");
    }
    return smallest;
  }

  private long alignSizeDown(long sectors) {
    long step = Math.max(2, maxSectorSize.sectors());
    return sectors / step * step;
  }

  /** Sets the size, and leaves the bytes of any added space as they are. */
  public void resize(long sectors, boolean force, boolean assumeClean) throws IOException {
    access.checkWritable();
    if (checksums.subsystem().isEmpty() || sectors > members.current().sizeSectors()) {
      resizeNow(sectors, force, assumeClean);
    } else if (checkSize(members.current(), sectors, force).syncSizeSectors()
        != members.current().sizeSectors()) {
      checksums.shrinkArray(() -> resizeNow(sectors, force, assumeClean));
    }
  }

  private void resizeNow(long sectors, boolean force, boolean assumeClean) throws IOException {
    resyncCoordinator.runWhileNotCopying(() -> {
      MemberSet set = members.current();
      BitmapGeometry next = checkSize(set, sectors, force);
      if (sectors > set.sizeSectors()) {
        checksums.growArray(sectors, 0, () -> grow(set, next, assumeClean));
      } else if (sectors < set.sizeSectors()) {
        shrink(set, next);
      }
    });
  }

  /** Implements {@link Members#beginGrowth}. */
  public AddedSpaceZeroing beginGrowth(long sectors) throws IOException {
    access.checkWritable();
    long current = members.current().sizeSectors();
    if (sectors <= current) {
      throw ArrayException.failed(
          "another command changed the size of the array during the operation; try again");
    }
    return new AddedSpaceZeroing(current, checksums.neededSectors(), sectors, io);
  }

  /**
   * Zeroes more of the added space, and changes the size if none remains.
   *
   * @return the number of bytes that remain to be zeroed
   */
  public long continueGrowth(AddedSpaceZeroing zeroing) throws IOException {
    var remaining = new AtomicLong();
    resyncCoordinator.runWhileNotCopying(() -> {
      // Acquiring the lock completes any grow that a dead node had begun.
      cluster.exclusively(() -> {});
      MemberSet set = members.current();
      long used = checksums.neededSectors();
      zeroing.checkUnchanged(set.sizeSectors(), used);
      long sectors = zeroing.targetSectors();
      BitmapGeometry next = checkSize(set, sectors, false);
      remaining.set(zeroing.step(set));
      if (remaining.get() == 0) {
        // A missing member has no zeroes, so the bitmap must cover the space when it returns.
        checksums.growArray(
            sectors, Math.min(used, sectors), () -> grow(set, next, set.isComplete()));
      }
    });
    return remaining.get();
  }

  /** Implements {@link Members#growZeroed}. */
  public void growZeroed(long sectors) throws IOException {
    access.checkWritable();
    resyncCoordinator.runWhileNotCopying(() -> {
      // Acquiring the lock completes any grow that a dead node had begun.
      cluster.exclusively(() -> {});
      MemberSet set = members.current();
      if (sectors > set.sizeSectors()) {
        BitmapGeometry next = checkSize(set, sectors, false);
        checksums.growArray(sectors, sectors, () -> grow(set, next, true));
      }
    });
  }

  /** Implements {@link Members#checkGrowZeroed}. */
  public void checkGrowZeroed(long sectors) throws IOException {
    access.checkWritable();
    MemberSet set = members.current();
    if (sectors <= set.sizeSectors()) {
      return;
    }
    set.checkDataComplete("be resized");
    if (set.writable().size() < set.raidDisks()) {
      throw ArrayException.failed(
          "%s cannot grow while a member is missing, because that member could not be re-added automatically afterwards; try again when it has been re-added or replaced"
              .formatted(access.name()));
    }
    redo.checkNotReserved();
    try {
      checkBitmapFits(set, new BitmapGeometry(sectors, bitmap.geometry().chunkBytes()));
    } catch (ArrayException e) {
      // The usual advice is to change the bitmap, which a volume does not allow.
      throw ArrayException.failed(
              "%s cannot grow that far, because its bitmap would not fit; choose a smaller --size, or create a larger volume and copy the data to it"
                  .formatted(access.name()))
          .exceeding(ArrayException.Limit.SIZE);
    }
    cluster.checkSize(sectors);
  }

  /**
   * Rejects a size that the array cannot have, and otherwise returns the bitmap geometry for that
   * size.
   */
  public BitmapGeometry checkSize(MemberSet set, long sectors, boolean force) throws IOException {
    set.checkDataComplete("be resized");
    DiskCapacity smallest = smallestDisk();
    long largest = alignSizeDown(checksums.largestArray(smallest.sectors()));
    redo.checkNotReserved();
    if (sectors > largest) {
      throw ArrayException.failed(
          "the array cannot be resized to %d sectors: %s"
              .formatted(sectors, capacityAdvice(smallest.leg(), largest)));
    }
    if (sectors < set.sizeSectors() && !force) {
      throw ArrayException.refused(
          "shrinking the array from %s to %s loses all data beyond the new end; shrink the file system or partitions on it first, and only then repeat the command with --force; a GPT must be repaired with sgdisk -e afterwards"
              .formatted(
                  formatSize(set.sizeSectors() * SectorRange.SECTOR_BYTES),
                  formatSize(sectors * SectorRange.SECTOR_BYTES)));
    }
    if (sectors < (checksums.subsystem().isEmpty() ? 1 : MIN_SECTORS_WITH_CHECKSUMS)) {
      throw ArrayException.failed("a size of %d sectors is too small".formatted(sectors));
    }
    BitmapGeometry next = new BitmapGeometry(sectors, bitmap.geometry().chunkBytes());
    checkBitmapFits(set, next);
    cluster.checkSize(sectors);
    return next;
  }

  private String capacityAdvice(MirrorLeg smallest, long largest) {
    String disk = smallest.member().disk();
    return smallest.state() instanceof MemberState.Spare
        ? "%1$s, a spare, has room for %2$d; mirrorctl remove %3$s %1$s removes it"
            .formatted(disk, largest, access.name())
        : "%1$s has room for %2$d; mirrorctl replace %3$s %1$s --with DISK replaces it with a larger disk"
            .formatted(disk, largest, access.name());
  }

  private void checkBitmapFits(MemberSet set, BitmapGeometry next) throws ArrayException {
    if (!next.isSupported()) {
      throw ArrayException.failed(
          "a bitmap of %d chunks is not supported; %s"
              .formatted(next.chunks(), chunkSizeAdvice(next)));
    }
    if (kind == BitmapKind.NONE || next.strideBytes() == bitmap.geometry().strideBytes()) {
      return;
    }
    for (MirrorLeg leg : set.legs()) {
      Superblock superblock = leg.member().superblock();
      BitmapArea area = BitmapSlotStorage.area(superblock, next, 1);
      long limit =
          superblock.bblogSize() > 0
                  && superblock.superOffset() + superblock.bblogOffset() > area.startSector()
              ? superblock.superOffset() + superblock.bblogOffset()
              : superblock.dataOffset();
      if (kind == BitmapKind.CLUSTERED || area.range().end() > limit) {
        throw ArrayException.failed(
            "the bitmap of %d chunks does not fit before the data of %s; %s"
                .formatted(next.chunks(), leg.member().disk(), chunkSizeAdvice(next)));
      }
    }
  }

  /**
   * Returns advice on switching to a larger bitmap chunk size. The advice names the smallest chunk
   * size that lets the resized bitmap fit into the existing bitmap space.
   */
  private String chunkSizeAdvice(BitmapGeometry next) {
    long current = members.current().sizeSectors();
    long chunk = next.chunkBytes();
    BitmapGeometry larger;
    do {
      chunk *= 2;
      larger = new BitmapGeometry(next.syncSizeSectors(), chunk);
    } while (!larger.isSupported()
        || larger.strideBytes() > new BitmapGeometry(current, chunk).strideBytes());
    if (chunk > MemberLayout.MAX_CHUNK_BYTES) {
      return "no bitmap has chunks that are large enough; mirrorctl grow %s --bitmap none removes the bitmap"
          .formatted(access.name());
    }
    String change =
        "mirrorctl grow %s --bitmap %s --bitmap-chunk %s"
            .formatted(
                access.name(),
                kind == BitmapKind.CLUSTERED ? "clustered" : "internal",
                formatSize(chunk));
    return "increase its chunk size first (now %s): %s"
        .formatted(
            formatSize(next.chunkBytes()),
            checksums.isEnabled()
                ? "mirrorctl grow %s --checksums off; %s; mirrorctl grow %s --checksums on"
                    .formatted(access.name(), change, access.name())
                : change);
  }

  private static String formatSize(long bytes) {
    return bytes % (1 << 20) == 0 ? (bytes >> 20) + "M" : (bytes >> 10) + "K";
  }

  private void grow(MemberSet set, BitmapGeometry next, boolean assumeClean) throws IOException {
    boolean grown = false;
    try {
      storage.setGeometry(next);
      bitmap.resize(next, assumeClean);
      commitSize(set, next);
      grown = true;
    } finally {
      if (!grown) {
        restoreBitmapSize();
      }
    }
  }

  /**
   * Shrinks the bitmap back to the array's size after an attempt to grow the array has failed.
   * Shrinking the bitmap fails only if the array is being stopped. That failure is harmless,
   * because the next node that assembles the array takes the size from the superblocks.
   */
  private void restoreBitmapSize() {
    var current =
        new BitmapGeometry(members.current().sizeSectors(), bitmap.geometry().chunkBytes());
    try {
      bitmap.resize(current, true);
      storage.setGeometry(current);
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot undo the resize of the bitmap: {0}", e.getMessage());
    }
  }

  /**
   * Waits until no write is in flight beyond the new end of the array, and then shrinks the array.
   * After the shrink, writes that were still queued can no longer modify the range beyond the new
   * end.
   */
  private void shrink(MemberSet set, BitmapGeometry next) throws IOException {
    try (var _ = rangeLock.acquire(new SectorRange(next.syncSizeSectors(), Long.MAX_VALUE))) {
      commitSize(set, next);
      bitmap.resize(next, true);
      storage.setGeometry(next);
    }
  }

  /**
   * Records the new size in the superblocks. Before writing, this method checks again that the
   * array can be resized. Another node may have changed the array since the earlier check, for
   * example by finishing the work of a dead node.
   */
  private void commitSize(MemberSet before, BitmapGeometry next) throws IOException {
    long sectors = next.syncSizeSectors();
    members.change(current -> {
      current.checkDataComplete("be resized");
      boolean covered = bitmap.geometry().syncSizeSectors() >= sectors;
      if (current.sizeSectors() != before.sizeSectors() || !covered) {
        throw ArrayException.failed(
            "another node changed the size of the array during the operation; try again");
      }
      if (checksums.isEnabled()
          && superblocks
              .resizeListener(current, current.withSize(sectors))
              .filter(SuperblockWriter.ResizeListener::movesChecksums)
              .isEmpty()) {
        throw ArrayException.failed(
            "another node changed the checksum settings during the operation; try again");
      }
      redo.checkNotReserved(); // Check again, because a redo area may have been reserved in the
      // meantime.
      return current.withSize(sectors);
    });
  }
}
