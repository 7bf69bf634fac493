package io.mirrorctl.core.array;

import io.mirrorctl.core.block.SectorRange;

/**
 * A range of disk sectors that a write might have reached after the writing node was declared dead.
 *
 * @param disk the name of the disk on the writing node
 * @param sectors the sectors of the disk
 */
public record LateWriteRange(String disk, SectorRange sectors) {
  /** All sectors of all disks. */
  public static final LateWriteRange EVERYTHING =
      new LateWriteRange("", new SectorRange(0, Long.MAX_VALUE / SectorRange.SECTOR_BYTES));
}
