package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.BitmapPage;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Optional;
import java.util.UUID;

/**
 * Verifies that a disk is the member that an array expects. The verifier reads the disk's
 * superblock and bitmap without holding a lock, and writes nothing.
 *
 * <p>A member in use must have the latest event count and the latest {@link
 * RollbackDetectionCounter} of each slot. Older values show that the disk was restored from a
 * snapshot and therefore lacks writes. For a disk that is not in use, only the UUIDs matter,
 * because the disk is rebuilt when it returns.
 */
public final class MemberMetadataVerifier {
  private final MemberSetManager members;
  private final WriteIntentBitmap bitmap;
  private final int slot;
  private final boolean isShared;
  private final boolean isExclusive;

  /**
   * Creates the check.
   *
   * @param bitmap the bitmap of this node's slot
   * @param isShared whether other nodes can also write to the array
   * @param isExclusive whether this node is the only one that can write to the array
   */
  public MemberMetadataVerifier(
      MemberSetManager members,
      WriteIntentBitmap bitmap,
      int slot,
      boolean isShared,
      boolean isExclusive) {
    this.members = members;
    this.bitmap = bitmap;
    this.slot = slot;
    this.isShared = isShared;
    this.isExclusive = isExclusive;
  }

  /**
   * A description of how a disk differs from the expected member.
   *
   * @param description a human-readable description
   * @param isUsedElsewhere whether the disk is the member, but another process has the array in use
   * @param lacksOnlyPeerWrites whether only writes of other nodes are missing; the disk may then
   *     still be the member, if one of those nodes has lost access to it
   */
  record Mismatch(String description, boolean isUsedElsewhere, boolean lacksOnlyPeerWrites) {
    private static Mismatch olderState(boolean lacksOnlyPeerWrites) {
      return new Mismatch(
          "an older state of itself, as if restored from a snapshot", false, lacksOnlyPeerWrites);
    }
  }

  /**
   * Returns a description of how a disk differs from the expected member, or an empty result if the
   * disk is that member.
   *
   * @param checkAllSlots whether to also check the traces in other nodes' bitmap slots, if the
   *     array is clustered
   * @throws IOException if the disk's identity cannot be determined
   */
  Optional<Mismatch> findMismatch(BlockDevice disk, UUID uuid, boolean checkAllSlots)
      throws IOException {
    Optional<Mismatch> first = checkOnce(disk, uuid, checkAllSlots);
    // Check again, because the disk may just have been written.
    return first.isEmpty() ? first : checkOnce(disk, uuid, checkAllSlots);
  }

  private Optional<Mismatch> checkOnce(BlockDevice disk, UUID uuid, boolean checkAllSlots)
      throws IOException {
    MemberSet set = members.current();
    UUID array = set.legs().getFirst().member().superblock().setUuid();
    Optional<MirrorLeg> activeLeg =
        set.legs().stream()
            .filter(leg -> leg.receivesWrites() && leg.member().uuid().equals(uuid))
            .findFirst();
    // Take the expected superblock before reading the disk, because it may change meanwhile.
    Optional<Superblock> expected = activeLeg.map(leg -> leg.member().superblock());
    SuperblockReadResult read;
    try {
      read = MemberMetadata.readSuperblock(disk);
      if (read instanceof SuperblockReadResult.Corrupt) {
        // Another node may just have been writing the superblock.
        read = MemberMetadata.readSuperblock(disk);
      }
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.MEDIUM && hasBitmapOf(array, disk, uuid, set)) {
        return Optional.empty(); // A bad sector does not mean that the disk is a different one.
      }
      throw e;
    }
    Optional<Superblock> own =
        read.examinable().filter(s -> s.setUuid().equals(array) && s.deviceUuid().equals(uuid));
    if (own.isEmpty()) {
      return Optional.of(new Mismatch(MemberIdentityCheck.describe(read, set), false, false));
    }
    if (activeLeg.isEmpty()) {
      return Optional.empty();
    }
    if (isExclusive && activeLeg.get().member().isOlderThan(own.get())) {
      return Optional.of(
          new Mismatch(
              "changes by another node or program that has used the array in the meantime",
              true,
              false));
    }
    if (own.get().events() < expected.get().events()
        || hasOlderRebuildOffset(own.get(), expected.get())) {
      return Optional.of(Mismatch.olderState(false));
    }
    return activeLeg.get().isInSync()
        ? findOutdatedSlot(disk, own.get(), activeLeg.get().member(), checkAllSlots)
            .map(outdatedSlot -> Mismatch.olderState(outdatedSlot != slot))
        : Optional.empty();
  }

  private static boolean hasOlderRebuildOffset(Superblock found, Superblock expected) {
    // Compare offsets only at the same event count, because the rebuild may otherwise have
    // restarted from the beginning.
    return found.events() == expected.events()
        && found.has(SuperblockFeature.RECOVERY_OFFSET)
        && expected.has(SuperblockFeature.RECOVERY_OFFSET)
        && found.recoveryOffset() < expected.recoveryOffset();
  }

  /** Returns whether the disk has the array's bitmap next to its superblock. */
  private static boolean hasBitmapOf(UUID array, BlockDevice disk, UUID uuid, MemberSet set)
      throws IOException {
    Optional<Superblock> own =
        set.legs().stream()
            .map(leg -> leg.member().superblock())
            .filter(superblock -> superblock.deviceUuid().equals(uuid))
            .filter(superblock -> superblock.has(SuperblockFeature.BITMAP_OFFSET))
            .findFirst();
    if (own.isEmpty() || disk.blockSizes().minimum() > BitmapPage.BYTES) {
      return false;
    }
    long sector = own.get().superOffset() + own.get().bitmapOffset();
    ByteBuffer page = readPage(disk::read, sector * SectorRange.SECTOR_BYTES);
    return BitmapHeaderCodec.decode(page) instanceof BitmapHeaderReadResult.Valid valid
        && valid.header().uuid().equals(array);
  }

  /**
   * Returns the number of a bitmap slot in which this disk has an outdated rollback detection
   * counter (trace). A counter is outdated if it is lower than the value that all members should
   * have.
   */
  private Optional<Integer> findOutdatedSlot(
      BlockDevice disk, Superblock found, Member member, boolean checkAllSlots) throws IOException {
    BitmapGeometry geometry = bitmap.geometry();
    if (!found.has(SuperblockFeature.BITMAP_OFFSET)
        || !RollbackDetectionCounter.hasRoom(geometry.chunks())
        || disk.blockSizes().minimum() > BitmapPage.BYTES) {
      return Optional.empty();
    }
    RollbackDetectionCounter lastWritten = bitmap.trace();
    // Read the other members' traces before this disk's, because a node writes its next trace only
    // after the previous trace has reached all members.
    long[] minCounter =
        checkAllSlots && isShared
            ? readMinCounters(member, geometry)
            : new long[bitmap.header().slots()];
    minCounter[slot] = Math.max(minCounter[slot], lastWritten.number());
    Optional<Integer> outdatedSlot = Optional.empty();
    for (int other = 0; other < minCounter.length && outdatedSlot.isEmpty(); other++) {
      if (minCounter[other] > 0
          && isCounterOutdated(disk, found, geometry, other, minCounter[other], lastWritten)) {
        outdatedSlot = Optional.of(other);
      }
    }
    return outdatedSlot.filter(_ ->
        // Ignore a member that is being excluded, because it is already known to have missed bitmap
        // pages.
        !members.isFailing(member) && bitmap.geometry().equals(geometry));
  }

  private boolean isCounterOutdated(
      BlockDevice disk,
      Superblock found,
      BitmapGeometry geometry,
      int checkedSlot,
      long minCounter,
      RollbackDetectionCounter lastWritten)
      throws IOException {
    RollbackDetectionCounter onDisk;
    try {
      onDisk = readTrace(disk::read, found, geometry, checkedSlot);
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.MEDIUM) {
        return false; // A bad sector does not mean that the disk is a different one.
      }
      throw e;
    }
    return (onDisk.isKnown() || (checkedSlot == slot && lastWritten.isKnown()))
        && onDisk.number() < minCounter;
  }

  /**
   * Returns, for each bitmap slot, the lowest rollback detection counter that an up-to-date member
   * can have. The value is 0 for a slot that has no counter. The counters are read from another
   * member that is currently responsive.
   */
  private long[] readMinCounters(Member excluded, BitmapGeometry geometry) {
    long[] minCounter = new long[bitmap.header().slots()];
    for (MirrorLeg leg : members.readable()) {
      Member member = leg.member();
      if (member != excluded
          && member.device().isResponsive()
          && member.device().blockSizes().minimum() <= BitmapPage.BYTES) {
        try {
          for (int slotIndex = 0; slotIndex < minCounter.length; slotIndex++) {
            minCounter[slotIndex] =
                readTrace(timedReader(member), member.superblock(), geometry, slotIndex).before();
          }
          return minCounter;
        } catch (IOException e) {
          Arrays.fill(minCounter, 0); // The next member may respond.
        }
      }
    }
    return minCounter;
  }

  private interface DiskReader {
    void run(long offset, ByteBuffer into) throws IOException;
  }

  private static DiskReader timedReader(Member member) {
    return (offset, into) -> member.device().read(offset, into, true);
  }

  private static RollbackDetectionCounter readTrace(
      DiskReader read, Superblock superblock, BitmapGeometry geometry, int slot)
      throws IOException {
    long last =
        BitmapSlotStorage.area(superblock, geometry, slot + 1)
            .pageOffsetBytes(slot, geometry.pages() - 1);
    return RollbackDetectionCounter.ofPage(readPage(read, last));
  }

  private static ByteBuffer readPage(DiskReader read, long offset) throws IOException {
    ByteBuffer page = ByteBuffer.allocate(BitmapPage.BYTES);
    read.run(offset, page);
    return page.clear();
  }
}
