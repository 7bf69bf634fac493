package io.mirrorctl.cli.command.disk;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Optional;

/**
 * The raw bytes of a version 1 superblock, whether valid or damaged, for diagnostic output.
 *
 * @param block the bytes, in little-endian order
 * @param deviceSectors the size of the device in sectors
 */
record RawSuperblock(ByteBuffer block, long deviceSectors) {
  private static final int AT_SUPER_OFFSET = 0x90;
  private static final int AT_SB_CSUM = 0xD8;
  private static final int AT_MAX_DEV = 0xDC;

  /** Reads the block at the given sector, or returns empty if it lies outside the device. */
  static Optional<RawSuperblock> read(BlockDevice device, long sector) throws IOException {
    int bytes = SuperblockCodec.BLOCK_BYTES;
    int block = device.blockSizes().minimum();
    long offset = sector * SectorRange.SECTOR_BYTES;
    if (offset < 0 || offset > device.sizeBytes() - bytes) {
      return Optional.empty();
    }
    long from = offset / block * block;
    long to = Math.ceilDiv(offset + bytes, (long) block) * block;
    byte[] copy = new byte[bytes];
    ByteBuffer read = AlignedBuffers.shared().acquire(Math.toIntExact(to - from));
    try {
      device.read(from, read);
      read.get((int) (offset - from), copy);
    } finally {
      AlignedBuffers.shared().release(read);
    }
    return Optional.of(
        new RawSuperblock(
            ByteBuffer.wrap(copy).order(ByteOrder.LITTLE_ENDIAN),
            device.sizeBytes() / SectorRange.SECTOR_BYTES));
  }

  /** Returns the checksum that is stored in the superblock. */
  int storedChecksum() {
    return block.getInt(AT_SB_CSUM);
  }

  /** Returns the checksum computed from the superblock's bytes. */
  int expectedChecksum() {
    return (int) SuperblockCodec.checksum(block, maxDev());
  }

  private int maxDev() {
    int maxDev = block.getInt(AT_MAX_DEV);
    return maxDev < 0 || maxDev > Superblock.MAX_DEV ? 0 : maxDev;
  }

  /**
   * Decodes a version 1 superblock despite a bad checksum. None of the returned fields is reliable.
   */
  Optional<Superblock> decodeIgnoringChecksum() {
    ByteBuffer copy =
        ByteBuffer.allocate(block.capacity())
            .order(ByteOrder.LITTLE_ENDIAN)
            .put(0, block, 0, block.capacity());
    copy.putInt(AT_MAX_DEV, maxDev());
    copy.putInt(AT_SB_CSUM, (int) SuperblockCodec.checksum(copy, maxDev()));
    return SuperblockCodec.decode(copy, copy.getLong(AT_SUPER_OFFSET), deviceSectors).examinable();
  }
}
