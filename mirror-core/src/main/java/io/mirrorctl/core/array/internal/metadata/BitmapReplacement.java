package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;

/**
 * The procedure that replaces the bitmap on the members when an array stops. To replace an existing
 * bitmap, the array must stop twice, because the old and the new bitmap would occupy the same
 * location. The old bitmap is removed the first time that the array stops, and the new one is
 * created the second time. The bitmap slots are written before the superblocks. The superblocks
 * determine which bitmap is in effect.
 */
public final class BitmapReplacement {
  private final NextBitmap next;
  private final BitmapGeometry geometry;

  private BitmapReplacement(NextBitmap next, BitmapGeometry geometry) {
    this.next = next;
    this.geometry = geometry;
  }

  /** Plans the change, and checks that all members have room for the new bitmap. */
  public static BitmapReplacement plan(NextBitmap next, MemberSet set) throws ArrayException {
    long sectors = set.sizeSectors();
    if (next.kind() == BitmapKind.NONE) {
      return new BitmapReplacement(next, new BitmapGeometry(sectors, MemberLayout.MAX_CHUNK_BYTES));
    }
    long chunk =
        next.chunkBytes() == 0 ? MemberLayout.defaultChunkBytes(sectors) : next.chunkBytes();
    BitmapReplacement change = new BitmapReplacement(next, new BitmapGeometry(sectors, chunk));
    while (next.chunkBytes() == 0
        && chunk < MemberLayout.MAX_CHUNK_BYTES
        && !set.legs().stream().allMatch(change::hasRoom)) {
      chunk *= 2;
      change = new BitmapReplacement(next, new BitmapGeometry(sectors, chunk));
    }
    for (MirrorLeg leg : set.legs()) {
      if (!change.hasRoom(leg)) {
        throw ArrayException.failed(
            "%s has no room before its data for a bitmap of %d slots with chunks of %d bytes; use larger chunks"
                .formatted(leg.member(), next.slots(), chunk));
      }
      if (!leg.member().badBlocks().isEmpty()
          && change.dropsBadBlockLog(leg.member().superblock())) {
        throw ArrayException.failed(
            "%s has a bad-block log in the space that the bitmap needs; replace that disk first"
                .formatted(leg.member()));
      }
    }
    return change;
  }

  BitmapKind kind() {
    return next.kind();
  }

  private BitmapArea area(Superblock superblock) {
    return new BitmapArea(
        superblock.superOffset() + MemberLayout.BITMAP_OFFSET, geometry, Math.max(1, next.slots()));
  }

  private boolean hasRoom(MirrorLeg leg) {
    Superblock superblock = leg.member().superblock();
    long claims =
        next.kind() == BitmapKind.CLUSTERED ? OwnershipClaimArea.sectors(next.slots()) : 0;
    return geometry.isSupported()
        && area(superblock).range().end() + claims <= superblock.dataOffset();
  }

  /**
   * Returns whether the member loses its bad-block log when the new bitmap is written. The log is
   * lost if the bitmap overlaps it. The log is also dropped for a clustered bitmap, because Linux
   * keeps no bad-block log on clustered arrays.
   */
  private boolean dropsBadBlockLog(Superblock superblock) {
    long log = superblock.superOffset() + superblock.bblogOffset();
    return superblock.bblogSize() > 0
        && (next.kind() == BitmapKind.CLUSTERED
            || area(superblock)
                .range()
                .overlaps(SectorRange.ofLength(log, superblock.bblogSize())));
  }

  /**
   * Writes the bitmap slots of a member. The next superblock write makes the member's superblock
   * refer to the new slots.
   *
   * @param clean whether all members are identical; if false, every bit of the first slot is set
   */
  void write(Member member, MemberSet set, boolean clean) throws IOException {
    Superblock superblock = member.superblock();
    if (next.kind() == BitmapKind.NONE) {
      return;
    }
    BlockDevice device = member.device();
    BitmapSlotInitializer.writeAll(
        device, area(superblock), header(superblock, set.events()), clean);
    Superblock.Builder updated = superblock.toBuilder().bitmapOffset(MemberLayout.BITMAP_OFFSET);
    if (dropsBadBlockLog(superblock)) {
      updated.bblogSize(0).bblogOffset(0);
    }
    member.superblock(updated.build());
    if (next.kind() == BitmapKind.CLUSTERED && OwnershipClaimArea.supportsDevice(device)) {
      OwnershipClaimArea.of(member.superblock(), area(superblock)).orElseThrow().clear(device);
    }
    device.flush();
  }

  private BitmapHeader header(Superblock superblock, long events) {
    boolean clustered = next.kind() == BitmapKind.CLUSTERED;
    return BitmapHeader.builder()
        .version(clustered ? BitmapHeader.VERSION_CLUSTERED : BitmapHeader.VERSION_INTERNAL)
        .uuid(superblock.setUuid())
        .events(events)
        .eventsCleared(events)
        .syncSize(geometry.syncSizeSectors())
        .chunksize(geometry.chunkBytes())
        .nodes(clustered ? next.slots() : 0)
        .clusterName(next.clusterName())
        .build();
  }
}
