package io.mirrorctl.scsi;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.BlockDevice;
import java.util.UUID;

/**
 * What a unit is, for as long as it exists.
 *
 * @param identity distinguishes it from all other units; the same through every path
 * @param name of its array, for people
 * @param blockSize bytes of a block, 512 or 4096
 * @param physicalBlockSize what its storage writes at once, a multiple of the block size
 * @param thin whether initiators can give blocks back
 * @param removable whether its medium can be ejected
 * @param readOnly whether writes are refused
 * @param atomic whether its device has {@linkplain BlockDevice#writeAtomically atomic writes}
 */
public record UnitShape(
    UUID identity,
    String name,
    int blockSize,
    int physicalBlockSize,
    boolean thin,
    boolean removable,
    boolean readOnly,
    boolean atomic) {
  static final int LARGEST_BLOCK = 4096;

  public UnitShape {
    checkArgument(blockSize == 512 || blockSize == LARGEST_BLOCK, "blocks of %s bytes", blockSize);
    checkArgument(
        Integer.bitCount(physicalBlockSize) == 1 && physicalBlockSize >= blockSize,
        "physical blocks of %s bytes",
        physicalBlockSize);
  }

  /** Without atomic writes. */
  public UnitShape(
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
