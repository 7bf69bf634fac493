package io.mirrorctl.scsi.protocol;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/** What an UNMAP is about: ranges of blocks that lie inside the unit, and may overlap. */
public record UnmapList(List<Range> ranges) {
  private static final int HEADER = 8;
  private static final int DESCRIPTOR = 16;

  /** Blocks, one at least. */
  public record Range(long first, long count) {}

  public UnmapList {
    ranges = List.copyOf(ranges);
  }

  /**
   * Reads a parameter list, which is refused as a whole if any of it is wrong.
   *
   * @param list from position 0 to the limit
   * @param blocks of the unit
   */
  public static UnmapList read(ByteBuffer list, long blocks) throws CheckCondition {
    if (list.limit() == 0) {
      return new UnmapList(List.of());
    }
    if (list.limit() < HEADER) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    int descriptors = Short.toUnsignedInt(list.getShort(2)) / DESCRIPTOR;
    if (HEADER + descriptors * DESCRIPTOR > list.limit()) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    if (descriptors > BlockLimits.UNMAP_DESCRIPTORS) {
      throw new CheckCondition(Sense.inParameters(2));
    }
    List<Range> ranges = new ArrayList<>();
    long all = 0;
    for (int at = HEADER; at < HEADER + descriptors * DESCRIPTOR; at += DESCRIPTOR) {
      long first = list.getLong(at);
      long count = Integer.toUnsignedLong(list.getInt(at + 8));
      if (first < 0 || first > blocks || count > blocks - first) {
        throw new CheckCondition(Sense.LBA_OUT_OF_RANGE);
      }
      all += count;
      if (all > BlockLimits.UNMAPPED) {
        throw new CheckCondition(Sense.inParameters(at + 8));
      }
      if (count > 0) {
        ranges.add(new Range(first, count));
      }
    }
    return new UnmapList(ranges);
  }

  /** What a list names, inside the unit or not; nothing if it is malformed. */
  public static UnmapList named(ByteBuffer list) {
    try {
      return read(list, Long.MAX_VALUE);
    } catch (CheckCondition e) {
      return new UnmapList(List.of()); // its command is refused
    }
  }

  /** Whether it has one of the blocks from {@code first} on and before {@code end}. */
  public boolean overlaps(long first, long end) {
    return ranges.stream().anyMatch(one -> one.first() < end && first < one.first() + one.count());
  }

  /** Blocks in all. */
  public long blocks() {
    return ranges.stream().mapToLong(Range::count).sum();
  }

  /** What is done to a range of blocks. */
  @FunctionalInterface
  public interface Action {
    void on(long first, long count) throws IOException;
  }

  /** Goes through a part of the list, as if its ranges followed one another without gaps. */
  public void part(long from, long count, Action action) throws IOException {
    long start = 0;
    for (Range range : ranges) {
      long first = Math.max(from, start);
      long end = Math.min(from + count, start + range.count());
      if (first < end) {
        action.on(range.first() + first - start, end - first);
      }
      start += range.count();
    }
  }
}
