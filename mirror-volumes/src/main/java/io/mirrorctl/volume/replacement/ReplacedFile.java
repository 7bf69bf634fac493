package io.mirrorctl.volume.replacement;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeSizes;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * What a file holds that has left its volume.
 *
 * @param own the file's superblock
 * @param unfinished whether the file is blank, or holds only the part that a rebuild has copied
 */
record ReplacedFile(VolumeFile file, SuperblockReadResult own, boolean unfinished) {
  private static final int COMPARED_BYTES = 1 << 20;

  static ReplacedFile read(VolumeFile file, ArrayStatus status, PoolInventory pools)
      throws IOException {
    SuperblockReadResult own = pools.readSuperblock(file);
    boolean unfinished =
        (own instanceof SuperblockReadResult.Valid(Superblock superblock) && superblock.isActive())
            ? isPartlyRebuilt(superblock)
            : pools.call(file.pool(), pool -> isBlank(pool, file, status));
    return new ReplacedFile(file, own, unfinished);
  }

  /** A member that was catching up from the bitmap has a whole copy, although an old one. */
  private static boolean isPartlyRebuilt(Superblock superblock) {
    return superblock.has(SuperblockFeature.RECOVERY_OFFSET)
        && !superblock.has(SuperblockFeature.RECOVERY_BITMAP)
        && Long.compareUnsigned(superblock.recoveryOffset(), superblock.size()) < 0;
  }

  /** The lack of a superblock proves nothing, because a member's may have been erased. */
  private static boolean isBlank(Pool pool, VolumeFile file, ArrayStatus status)
      throws IOException {
    long bytes = status.sizeSectors() * SectorRange.SECTOR_BYTES;
    long offset = VolumeSizes.ofFile(bytes, status.slots()).headBytes();
    try (BlockDevice device = pool.open(file.fileName(), new DeviceAccess.ReadOnly())) {
      long end = Math.min(offset + bytes, device.sizeBytes());
      while (offset < end) {
        for (BlockDevice.Extent extent : device.extents(offset, end - offset)) {
          if (!extent.zero()) {
            return false;
          }
          offset += extent.length();
        }
      }
      return true;
    }
  }

  /** Returns the superblock, if it is intact and gives the file a role. */
  Optional<Superblock> asMember() {
    return own instanceof SuperblockReadResult.Valid(Superblock superblock) && superblock.isActive()
        ? Optional.of(superblock)
        : Optional.empty();
  }

  /** Returns whether the file stayed in sync while its replacement was being rebuilt. */
  boolean wasMoved() {
    return !unfinished && asMember().filter(one -> one.holders(one.role()).count() > 1).isPresent();
  }

  /** Returns whether a former member and its array differ in the blocks with the given sectors. */
  boolean differsIn(BadBlockLog sectors, MirrorArray array, Pool pool) throws IOException {
    Superblock superblock = asMember().orElseThrow();
    long dataOffset = superblock.dataOffset() * SectorRange.SECTOR_BYTES;
    BadBlockLog blocks =
        sectors
            .alignedTo(ChecksumArea.BLOCK_BYTES / SectorRange.SECTOR_BYTES)
            .intersection(BadBlockLog.of(new SectorRange(0, superblock.size())));
    try (BlockDevice device = pool.open(file.fileName(), new DeviceAccess.ReadOnly())) {
      for (SectorRange range : blocks.ranges()) {
        for (long done = 0; done < range.lengthBytes(); done += COMPARED_BYTES) {
          int length = (int) Math.min(COMPARED_BYTES, range.lengthBytes() - done);
          ByteBuffer former = ByteBuffer.allocate(length);
          ByteBuffer current = ByteBuffer.allocate(length);
          device.read(dataOffset + range.startBytes() + done, former);
          array.maintenanceDevice().read(range.startBytes() + done, current);
          if (!former.flip().equals(current.flip())) {
            return true;
          }
        }
      }
      return false;
    }
  }
}
