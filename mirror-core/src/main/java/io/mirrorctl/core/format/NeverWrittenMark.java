package io.mirrorctl.core.format;

import static java.nio.charset.StandardCharsets.US_ASCII;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * The mark which proves that no program has written to an array since it was created on disks that
 * looked blank. It lets {@code attach --mkfs} format a new array without reading all of it. Only
 * the creation of an array sets the mark, and the loss of any part makes it void forever.
 *
 * <p>The mark has two parts, so that every possible writer removes one before it writes data:
 *
 * <ul>
 *   <li>Each bitmap slot holds a tag. A node removes the tag of its own slot with the bitmap update
 *       that precedes its first write, and therefore needs no agreement with other nodes. An
 *       earlier release overwrites the tag of its slot when it starts the array, even if it joins
 *       other nodes without updating the superblocks.
 *   <li>The superblock has the flag {@link Superblock#keepsNeverWrittenMark}. Linux preserves the
 *       tags, but clears this flag.
 * </ul>
 */
public final class NeverWrittenMark {
  private static final ByteBuffer TAG =
      ByteBuffer.wrap("MirBlank".getBytes(US_ASCII)).asReadOnlyBuffer();

  /** The distance of the tag from the end of the slot. The tag directly precedes the trace. */
  private static final int BYTES_BEFORE_END = TAG.capacity() + RollbackDetectionCounter.BYTES;

  private NeverWrittenMark() {}

  /** Returns whether a slot with this many chunks has room for the tag after its bits. */
  public static boolean hasRoom(long chunks) {
    long end = BitmapGeometry.HEADER_BYTES + Math.ceilDiv(chunks, Long.SIZE) * Long.BYTES;
    return Math.floorMod(-end, (long) BitmapGeometry.PAGE_BYTES) >= BYTES_BEFORE_END;
  }

  /**
   * Stores the tag in the last page of a slot that {@linkplain #hasRoom has room} for it.
   *
   * @param page the whole page, regardless of its position and limit
   */
  public static void encodeInto(ByteBuffer page) {
    page.duplicate()
        .clear()
        .put(BitmapGeometry.PAGE_BYTES - BYTES_BEFORE_END, TAG, 0, TAG.capacity());
  }

  /** Reads whether a disk has the superblock's flag and the tags of all slots. */
  public static boolean isOn(BlockDevice disk) throws IOException {
    MemberMetadata metadata = MemberMetadata.read(disk);
    if (!(metadata.superblock() instanceof SuperblockReadResult.Valid(Superblock superblock))
        || !superblock.keepsNeverWrittenMark()
        || metadata.bitmapArea().isEmpty()) {
      return false;
    }
    BitmapArea area = metadata.bitmapArea().get();
    if (!hasRoom(area.geometry().chunks())) {
      return false;
    }
    var reader = new AlignedReader(disk);
    for (int slot = 0; slot < area.slots(); slot++) {
      long end = area.slotOffsetBytes(slot) + area.geometry().strideBytes();
      if (!reader.read(end - BYTES_BEFORE_END, TAG.capacity()).equals(TAG)) {
        return false;
      }
    }
    return true;
  }
}
