package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

/**
 * The layout of the redo area; see docs/reference/formats.md. The redo area is a journal that holds
 * an array's atomic writes until they are written in place. The area is at the end of the array's
 * data, because existing members have no free space before the data. Clients see only the data that
 * precedes the redo area.
 *
 * @param start the area's first byte in the array, which is also the size that clients see
 * @param slots the number of journal slots, one for each node that can use the array concurrently.
 *     If nodes shared a slot, they would need a lock, and a dead node would keep that lock until
 *     its lease expired
 * @param maxWriteBytes the maximum size of one write
 */
public record RedoArea(long start, int slots, int maxWriteBytes) {
  /**
   * The block size of the redo area. Everything in the area is aligned to this size. The area's
   * label occupies one block, and so does the header that precedes the data of each write.
   */
  public static final int BLOCK_BYTES = 4096;

  /** The upper limit for the size of an atomic write. */
  static final int MAX_WRITE_BYTES = 32 << 20;

  public RedoArea {
    checkArgument(
        start > 0
            && start % BLOCK_BYTES == 0
            && slots > 0
            && maxWriteBytes > 0
            && maxWriteBytes <= MAX_WRITE_BYTES
            && maxWriteBytes % BLOCK_BYTES == 0,
        "invalid redo area: %s slots of %s bytes at %s",
        slots,
        maxWriteBytes,
        start);
  }

  /**
   * Returns the start of a redo area at the end of an array. The result is less than 1 if the array
   * is too small.
   */
  public static long startOffsetFor(long arrayBytes, int slots, int maxWriteBytes) {
    return labelOffsetFor(arrayBytes) - slots * slotBytes(maxWriteBytes);
  }

  /**
   * Returns the offset at which an array of the given size stores the label of its redo area, if
   * the array has a redo area.
   */
  public static long labelOffsetFor(long arrayBytes) {
    return (arrayBytes & -BLOCK_BYTES) - BLOCK_BYTES;
  }

  private static long slotBytes(int maxWriteBytes) {
    return (long) BLOCK_BYTES + maxWriteBytes;
  }

  /** Returns the offset of the label. */
  public long labelOffset() {
    return start + slots * slotBytes(maxWriteBytes);
  }

  /** Returns the offset of the area's end. */
  public long end() {
    return labelOffset() + BLOCK_BYTES;
  }

  /**
   * Returns the offset of a journal slot. The slot begins with a {@link RedoEntry}. The entry's
   * data starts {@link #BLOCK_BYTES} bytes after the start of the slot.
   */
  public long slotOffset(int number) {
    checkArgument(number >= 0 && number < slots, "the redo area has no slot %s", number);
    return start + number * slotBytes(maxWriteBytes);
  }
}
