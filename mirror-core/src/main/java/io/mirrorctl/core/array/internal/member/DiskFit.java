package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.Superblock;

/** Checks whether the size and the sector size of a disk allow it to be a member. */
public final class DiskFit {
  private DiskFit() {}

  /** Refuses logical blocks that are smaller than a disk's sectors: Linux would enlarge them. */
  public static void checkLogicalBlockSize(BlockDevice disk, int bytes) throws ArrayException {
    if (!Superblock.isLogicalBlockSize(bytes)) {
      throw ArrayException.failed(
          "logical blocks of %d bytes: 512, 1024, 2048 or 4096 are possible".formatted(bytes));
    }
    int sector = disk.blockSizes().minimum();
    if (sector > LargestSector.MOST_BYTES) {
      throw ArrayException.failed(
          "%s has sectors of %d bytes, which md metadata does not support; use a disk with sectors of at most %d bytes"
              .formatted(disk.name(), sector, LargestSector.MOST_BYTES));
    }
    if (bytes != 0 && bytes < sector) {
      throw ArrayException.failed(
          "%s has sectors of %d bytes, so logical blocks of %d are too small; take %d"
              .formatted(disk.name(), sector, bytes, sector));
    }
  }

  /**
   * Refuses a disk by which the array's own blocks would become larger: its data may not survive
   * that.
   *
   * @param logicalBlockSize as the superblocks record it; 0 if they do not
   */
  public static void checkBlocks(BlockDevice device, int logicalBlockSize) throws ArrayException {
    int sector = device.blockSizes().minimum();
    if (logicalBlockSize != 0 && sector > logicalBlockSize) {
      throw ArrayException.failed(
          "%s has sectors of %d bytes, and the array's superblocks promise its clients blocks of %d; take a disk with sectors of at most %d"
              .formatted(device.name(), sector, logicalBlockSize, logicalBlockSize));
    }
  }

  /**
   * Whether a disk can be a member of an array of this size.
   *
   * @param unit bytes of the array's smallest request
   * @return sectors from where its data begins to its end
   */
  public static long checkRoom(BlockDevice device, long dataOffset, long sizeSectors, int unit)
      throws ArrayException {
    long step = unit / SectorRange.SECTOR_BYTES;
    long size = Math.ceilDiv(sizeSectors, step) * step;
    long room = device.sizeBytes() / SectorRange.SECTOR_BYTES - dataOffset;
    if (room < size) {
      throw ArrayException.failed(
          tooSmall(device, size, dataOffset, room) + "; take a larger disk");
    }
    int sector = device.blockSizes().minimum();
    if (dataOffset * SectorRange.SECTOR_BYTES % sector != 0) {
      throw ArrayException.failed(
          "%s has sectors of %d bytes, and the array's data begins inside one, at sector %d of 512; take a disk with smaller sectors"
              .formatted(device.name(), sector, dataOffset));
    }
    if (sector > unit) {
      throw ArrayException.failed(
          "%s has sectors of %d bytes, and the nodes of a clustered array write %d; take a disk with sectors of at most %d"
              .formatted(device.name(), sector, unit, unit));
    }
    return room;
  }

  public static String tooSmall(BlockDevice device, long size, long dataOffset, long room) {
    return "%s is too small: the array needs %d sectors behind sector %d, it has %d"
        .formatted(device.name(), size, dataOffset, Math.max(0, room));
  }
}
