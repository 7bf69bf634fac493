package io.mirrorctl.core.format;

import com.google.common.collect.ImmutableSet;
import java.util.Arrays;

/**
 * The bits of a superblock's {@code feature_map}; see the kernel's md_p.h. Linux defines all except
 * {@link #DEMOTED} and {@link #INCOMPLETE}.
 */
public enum SuperblockFeature {
  /** {@code bitmap_offset} points to a write-intent bitmap on this device. */
  BITMAP_OFFSET(0x1),
  /** This device is being rebuilt, and {@code recovery_offset} records the progress. */
  RECOVERY_OFFSET(0x2),
  /** The array is being reshaped. */
  RESHAPE_ACTIVE(0x4),
  /** The bad-block log of this device is not empty. */
  BAD_BLOCKS(0x8),
  /** This device will replace the active device that has the same role. */
  REPLACEMENT(0x10),
  /** The reshape runs from the end to the start. */
  RESHAPE_BACKWARDS(0x20),
  /**
   * After a reshape, the data offset must be adjusted by the superblock field {@code new_offset}.
   */
  NEW_OFFSET(0x40),
  /** This device was re-added, so its rebuild copies only the chunks that the bitmap marks. */
  RECOVERY_BITMAP(0x80),
  /** Several hosts can use the array concurrently. */
  CLUSTERED(0x100),
  /** The array has a write journal (RAID 4, 5 and 6). */
  JOURNAL(0x200),
  /** The array has a partial parity log (RAID 5). */
  PPL(0x400),
  /** The array has more than one partial parity log. */
  MULTIPLE_PPLS(0x800),
  /** The superblock field {@code layout} is valid for a RAID 0 array. */
  RAID0_LAYOUT(0x1000),
  /**
   * Another site has taken over the volume, so it serves no client. Linux and release 0.6 do not
   * know this bit, and therefore refuse the member.
   */
  DEMOTED(0x2000_0000),
  /**
   * A rollback has not finished, so the data may be a mixture of two states. Linux and earlier
   * releases do not know this bit, and therefore refuse the member.
   */
  INCOMPLETE(0x4000_0000);

  /**
   * The mask of all known features. An array must not be assembled if it has a feature bit outside
   * this mask.
   */
  public static final int KNOWN =
      Arrays.stream(values()).mapToInt(SuperblockFeature::mask).reduce(0, (a, b) -> a | b);

  private final int mask;

  SuperblockFeature(int mask) {
    this.mask = mask;
  }

  /** Returns this feature's bit in the {@code feature_map}. */
  public int mask() {
    return mask;
  }

  /** Returns whether this feature's bit is set in the map. */
  public boolean isIn(int featureMap) {
    return (featureMap & mask) != 0;
  }

  /** Returns the known features in the map, in the order of their bits. */
  public static ImmutableSet<SuperblockFeature> in(int featureMap) {
    return Arrays.stream(values())
        .filter(feature -> feature.isIn(featureMap))
        .collect(ImmutableSet.toImmutableSet());
  }
}
