package io.mirrorctl.nbd.client;

import io.mirrorctl.net.ProtocolViolation;
import java.util.TreeMap;

/**
 * Tracks which bytes of a read have been received, because the chunks of a structured reply may
 * arrive in any order.
 *
 * <p>Memory use is bounded regardless of the input: the chunks received so far must never form more
 * than {@link #MAX_RANGES} disjoint ranges.
 */
final class ReadReplyChunkTracker {
  /** The maximum number of disjoint ranges in one read. Real servers stay far below this limit. */
  static final int MAX_RANGES = 4096;

  private final long length;

  /** Maps the start of each received range to its end. No two ranges overlap or are adjacent. */
  private final TreeMap<Long, Long> ranges = new TreeMap<>();

  ReadReplyChunkTracker(long length) {
    this.length = length;
  }

  /**
   * Records a received range.
   *
   * @param start the offset from the first byte of the read
   * @param size the length, at least one byte
   * @throws ProtocolViolation if the range is outside the read or overlaps an earlier range
   */
  void add(long start, long size) throws ProtocolViolation {
    if (start < 0 || size <= 0 || start > length || size > length - start) {
      throw new ProtocolViolation(
          "a reply chunk of %d bytes at offset %d is invalid for a read of %d bytes"
              .formatted(size, start, length));
    }
    long end = start + size;
    var before = ranges.floorEntry(start);
    var after = ranges.ceilingEntry(start);
    if ((before != null && before.getValue() > start) || (after != null && after.getKey() < end)) {
      throw new ProtocolViolation("two chunks of one read overlap at byte " + start);
    }
    long mergedStart = start;
    long mergedEnd = end;
    if (before != null && before.getValue() == start) {
      mergedStart = before.getKey();
    }
    if (after != null && after.getKey() == end) {
      mergedEnd = after.getValue();
      ranges.remove(after.getKey());
    }
    ranges.put(mergedStart, mergedEnd);
    if (ranges.size() > MAX_RANGES) {
      throw new ProtocolViolation(
          "the reply to a read is split into more than " + MAX_RANGES + " pieces");
    }
  }

  /** Returns whether every byte has been received. */
  boolean isComplete() {
    return ranges.size() == 1 && ranges.firstKey() == 0 && ranges.firstEntry().getValue() == length;
  }
}
