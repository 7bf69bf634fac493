package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.SectorRange;
import java.util.Optional;

/**
 * The properties of an array that mirrorctl stores in the superblock's {@code new_layout} field.
 *
 * <p>Linux and mdadm use {@code new_layout} only while {@link SuperblockFeature#RESHAPE_ACTIVE} is
 * set. Outside a reshape, Linux, mdadm and earlier releases of mirrorctl preserve {@code
 * new_layout} and copy it to new members. The properties cannot be stored in the superblock's
 * padding, because Linux rejects a member whose padding is not zero.
 *
 * @param sectorBytes the sector size that clients see, or 0 if {@link Superblock#logicalBlockSize}
 *     defines it
 * @param sectorSizeUncertain whether the array may have been used with another sector size, and the
 *     operator has not confirmed the current size yet
 * @param expectsChecksums whether checksums are enabled; unlike {@link Superblock#keepsChecksums},
 *     this flag survives a superblock update by Linux
 */
public record SuperblockExtension(
    int sectorBytes, boolean sectorSizeUncertain, boolean expectsChecksums) {
  private static final int MAGIC = 0x4D43_0000;
  private static final int MAGIC_MASK = 0xFFFF_0000;
  private static final int SECTORS_MASK = 0xFF;
  private static final int UNCERTAIN = 1 << 8;
  private static final int CHECKSUMS = 1 << 9;

  public SuperblockExtension {
    checkArgument(
        Superblock.isLogicalBlockSize(sectorBytes), "invalid sector size %s", sectorBytes);
  }

  /**
   * Returns the extension of a superblock, or empty if {@code new_layout} does not hold a valid
   * extension.
   */
  public static Optional<SuperblockExtension> of(Superblock superblock) {
    int field = superblock.newLayout();
    int bytes = (field & SECTORS_MASK) * SectorRange.SECTOR_BYTES;
    if (superblock.has(SuperblockFeature.RESHAPE_ACTIVE)
        || (field & MAGIC_MASK) != MAGIC
        || !Superblock.isLogicalBlockSize(bytes)) {
      return Optional.empty();
    }
    return Optional.of(
        new SuperblockExtension(bytes, (field & UNCERTAIN) != 0, (field & CHECKSUMS) != 0));
  }

  /** Returns the value of {@code new_layout} that stores this extension. */
  public int encode() {
    return MAGIC
        | (sectorBytes / SectorRange.SECTOR_BYTES)
        | (sectorSizeUncertain ? UNCERTAIN : 0)
        | (expectsChecksums ? CHECKSUMS : 0);
  }
}
