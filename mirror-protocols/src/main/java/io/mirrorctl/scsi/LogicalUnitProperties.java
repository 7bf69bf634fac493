package io.mirrorctl.scsi;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.BlockDevice;
import java.util.UUID;

/**
 * The fixed properties of a logical unit.
 *
 * @param identity distinguishes the unit from all other units, and is the same on every path
 * @param name the human-readable name of the unit's array
 * @param blockSize the logical block size in bytes, 512 or 4096
 * @param physicalBlockSize the unit in which the storage writes, a multiple of the block size
 * @param thin whether initiators can deallocate blocks
 * @param removable whether the medium can be ejected
 * @param readOnly whether writes are refused
 * @param atomic whether the device supports {@linkplain BlockDevice#writeAtomically atomic writes}
 */
public record LogicalUnitProperties(
    UUID identity,
    String name,
    int blockSize,
    int physicalBlockSize,
    boolean thin,
    boolean removable,
    boolean readOnly,
    boolean atomic) {
  static final int MAX_BLOCK_SIZE = 4096;

  public LogicalUnitProperties {
    checkArgument(
        blockSize == 512 || blockSize == MAX_BLOCK_SIZE,
        "unsupported block size of %s bytes",
        blockSize);
    checkArgument(
        Integer.bitCount(physicalBlockSize) == 1 && physicalBlockSize >= blockSize,
        "invalid physical block size of %s bytes",
        physicalBlockSize);
  }

  /** Creates the properties of a unit without atomic writes. */
  public LogicalUnitProperties(
      UUID identity,
      String name,
      int blockSize,
      int physicalBlockSize,
      boolean thin,
      boolean removable,
      boolean readOnly) {
    this(identity, name, blockSize, physicalBlockSize, thin, removable, readOnly, false);
  }
}
