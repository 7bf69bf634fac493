package io.mirrorctl.core.array.internal.member;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.SectorRange;

/**
 * Bytes in the largest sector of an array's members: whatever is written to them is a multiple of
 * it. It rises when a disk with larger sectors comes in.
 *
 * <p>Threading: any thread. The holder of a range of the array sees the same value until it
 * releases the range; what was cut to whole sectors earlier has to be checked again.
 */
public final class LargestSector {
  /** No member has larger ones: Linux md writes its metadata in blocks of so many bytes. */
  public static final int MOST_BYTES = 4096;

  private volatile int bytes;

  public LargestSector(int bytes) {
    this.bytes = bytes;
  }

  public int bytes() {
    return bytes;
  }

  /** The same in units of 512 bytes. */
  public long sectors() {
    return Math.max(1, bytes / SectorRange.SECTOR_BYTES);
  }

  /** To be called while nobody has a range of the array, nor copies. */
  public void riseTo(int next) {
    checkArgument(next >= bytes && next <= MOST_BYTES, "from %s to %s bytes", bytes, next);
    bytes = next;
  }
}
