package io.mirrorctl.core.array.internal.member;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.SectorRange;

/**
 * The largest sector size, in bytes, among an array's members. The length of every write to the
 * members is a multiple of this size. The size increases when a disk with larger sectors is added.
 *
 * <p>Threading: any thread. The size does not change while a thread holds a range lock. A thread
 * that aligned a request before acquiring the range lock must check the alignment again.
 */
public final class MaxMemberSectorSize {
  /**
   * The largest supported sector size of a member. Linux md writes its metadata in blocks of this
   * size.
   */
  public static final int MAX_BYTES = 4096;

  private volatile int bytes;

  public MaxMemberSectorSize(int bytes) {
    this.bytes = bytes;
  }

  public int bytes() {
    return bytes;
  }

  /** Returns the size in units of 512 bytes. */
  public long sectors() {
    return Math.max(1, bytes / SectorRange.SECTOR_BYTES);
  }

  /**
   * Increases the sector size. The caller must ensure that no range of the array is locked and that
   * no data is being copied.
   */
  public void increaseTo(int next) {
    checkArgument(
        next >= bytes && next <= MAX_BYTES,
        "cannot change the largest sector size from %s to %s bytes",
        bytes,
        next);
    bytes = next;
  }
}
