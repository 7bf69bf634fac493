package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.Superblock;

/** Checks whether the size and the sector size of a disk allow it to be a member. */
public final class DiskSizeCompatibilityChecker {
  private DiskSizeCompatibilityChecker() {}

  /**
   * Rejects a logical block size that is invalid or smaller than the disk's sectors. Linux behaves
   * differently: it increases a logical block size that is too small.
   */
  public static void checkLogicalBlockSize(BlockDevice disk, int bytes) throws ArrayException {
    if (!Superblock.isLogicalBlockSize(bytes)) {
      throw ArrayException.failed(
          "invalid logical block size of %d bytes: the size must be 512, 1024, 2048 or 4096"
              .formatted(bytes));
    }
    int sector = disk.blockSizes().minimum();
    if (sector > MaxMemberSectorSize.MAX_BYTES) {
      throw ArrayException.failed(
          "%s has sectors of %d bytes, which md metadata does not support; use a disk with sectors of at most %d bytes"
              .formatted(disk.name(), sector, MaxMemberSectorSize.MAX_BYTES));
    }
    if (bytes != 0 && bytes < sector) {
      throw ArrayException.failed(
          "%s has sectors of %d bytes, so logical blocks of %d are too small; use %d"
              .formatted(disk.name(), sector, bytes, sector));
    }
  }

  /**
   * Rejects a disk that would increase the array's logical block size, because the data on the
   * array may become unusable.
   *
   * @param logicalBlockSize the size that the superblocks record, or 0 if they record none
   */
  public static void checkSectorSize(BlockDevice device, int logicalBlockSize)
      throws ArrayException {
    int sector = device.blockSizes().minimum();
    if (logicalBlockSize != 0 && sector > logicalBlockSize) {
      throw ArrayException.failed(
          ("%s has sectors of %d bytes, but the array's superblocks specify logical"
                  + " blocks of %d bytes; use a disk with sectors of at most %d bytes")
              .formatted(device.name(), sector, logicalBlockSize, logicalBlockSize));
    }
  }

  /**
   * Checks that a disk can be a member of an array of the given size.
   *
   * @param unit the size in bytes of the array's smallest request
   * @return the number of sectors from the data offset to the end of the disk
   */
  public static long checkCapacity(BlockDevice device, long dataOffset, long sizeSectors, int unit)
      throws ArrayException {
    long step = unit / SectorRange.SECTOR_BYTES;
    long size = Math.ceilDiv(sizeSectors, step) * step;
    long room = device.sizeBytes() / SectorRange.SECTOR_BYTES - dataOffset;
    if (room < size) {
      throw ArrayException.failed(
          tooSmallMessage(device, size, dataOffset, room) + "; use a larger disk");
    }
    int sector = device.blockSizes().minimum();
    if (dataOffset * SectorRange.SECTOR_BYTES % sector != 0) {
      throw ArrayException.failed(
          ("%s has sectors of %d bytes, but the array's data offset (%d in 512-byte"
                  + " sectors) is not aligned to them; use a disk with smaller sectors")
              .formatted(device.name(), sector, dataOffset));
    }
    if (sector > unit) {
      throw ArrayException.failed(
          ("%s has sectors of %d bytes, but the nodes of a clustered array write in"
                  + " units of %d bytes; use a disk with sectors of at most %d bytes")
              .formatted(device.name(), sector, unit, unit));
    }
    return room;
  }

  public static String tooSmallMessage(BlockDevice device, long size, long dataOffset, long room) {
    return "%s is too small: the array needs %d sectors after sector %d, but the disk has %d"
        .formatted(device.name(), size, dataOffset, Math.max(0, room));
  }
}
