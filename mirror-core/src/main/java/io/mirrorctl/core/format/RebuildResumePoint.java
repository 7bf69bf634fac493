package io.mirrorctl.core.format;

/**
 * The sector from which an interrupted full rebuild resumes. Below that sector, the member lacks
 * only the chunks that are dirty in the bitmap.
 *
 * <p>The field {@code recovery_offset} cannot hold this sector, because Linux and earlier releases
 * would skip the dirty chunks below it. It is stored in fields that they use only during a reshape,
 * so they ignore it and rebuild from {@code recovery_offset}. They preserve those fields, so the
 * value is bound to the event count and to the device. Any update by another program voids it.
 */
public final class RebuildResumePoint {
  private static final int MAGIC = 0x4D43_5250;

  private RebuildResumePoint() {}

  /** Returns the sector that a superblock records, or 0 if it records no valid one. */
  public static long of(Superblock superblock) {
    long sector = superblock.reshapePosition();
    boolean isValid =
        superblock.deltaDisks() == MAGIC
            && superblock.newChunk() == binding(superblock)
            && canHold(superblock, sector);
    return isValid ? sector : 0;
  }

  /**
   * Returns a copy of the superblock that records the sector. The copy records no sector if the
   * superblock does not describe a full rebuild that has yet to reach it.
   */
  public static Superblock set(Superblock superblock, long sector) {
    Superblock.Builder next = superblock.toBuilder();
    if (canHold(superblock, sector)) {
      next.reshapePosition(sector).deltaDisks(MAGIC).newChunk(binding(superblock));
    } else if (superblock.deltaDisks() == MAGIC) {
      next.reshapePosition(0).deltaDisks(0).newChunk(0);
    }
    return next.build();
  }

  private static boolean canHold(Superblock superblock, long sector) {
    return superblock.has(SuperblockFeature.BITMAP_OFFSET)
        && superblock.has(SuperblockFeature.RECOVERY_OFFSET)
        && !superblock.has(SuperblockFeature.RECOVERY_BITMAP)
        && !superblock.has(SuperblockFeature.REPLACEMENT)
        && Long.compareUnsigned(superblock.recoveryOffset(), sector) < 0
        && Long.compareUnsigned(sector, superblock.size()) < 0;
  }

  private static int binding(Superblock superblock) {
    return (int) (superblock.events() ^ superblock.deviceUuid().getLeastSignificantBits());
  }
}
