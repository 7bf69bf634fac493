package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.base.Preconditions.checkElementIndex;

import io.mirrorctl.core.block.SectorRange;

/**
 * The location of a write-intent bitmap's slots on a member. The location is the same on every
 * member of an array.
 *
 * @param startSector the device sector of slot 0
 * @param geometry the geometry of each slot
 * @param slots the number of slots, which is one unless the array is clustered
 */
public record BitmapArea(long startSector, BitmapGeometry geometry, int slots) {

  public BitmapArea {
    checkArgument(
        startSector >= 0 && slots > 0,
        "invalid bitmap area of %s slots at sector %s",
        slots,
        startSector);
  }

  /**
   * Returns the byte offset on the device at which a slot begins. The slot's header is at this
   * offset.
   */
  public long slotOffsetBytes(int slot) {
    checkElementIndex(slot, slots, "slot");
    return startSector * SectorRange.SECTOR_BYTES + slot * geometry.strideBytes();
  }

  /**
   * Returns the byte offset on the device at which the given 4096-byte page of a slot begins. Page
   * 0 begins with the header.
   */
  public long pageOffsetBytes(int slot, long page) {
    checkArgument(
        page >= 0 && page < geometry.pages(),
        "page %s of %s is out of range",
        page,
        geometry.pages());
    return slotOffsetBytes(slot) + page * BitmapGeometry.PAGE_BYTES;
  }

  /** Returns the device sectors of one slot. */
  public SectorRange slotRange(int slot) {
    return SectorRange.ofLength(
        slotOffsetBytes(slot) / SectorRange.SECTOR_BYTES,
        geometry.strideBytes() / SectorRange.SECTOR_BYTES);
  }

  /** Returns the device sectors of all slots. */
  public SectorRange range() {
    return SectorRange.ofLength(
        startSector, slots * (geometry.strideBytes() / SectorRange.SECTOR_BYTES));
  }
}
