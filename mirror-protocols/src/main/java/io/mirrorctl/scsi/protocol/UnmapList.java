package io.mirrorctl.scsi.protocol;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * The parameter list of an UNMAP command: block ranges that lie within the unit and may overlap.
 */
public record UnmapList(List<Range> ranges) {
  private static final int HEADER_BYTES = 8;
  private static final int DESCRIPTOR_BYTES = 16;

  /** A range of at least one block. */
  public record Range(long first, long count) {}

  public UnmapList {
    ranges = List.copyOf(ranges);
  }

  /**
   * Parses a parameter list. The whole list is refused if any part of it is invalid.
   *
   * @param list the list, from position 0 to the limit
   * @param blocks the number of blocks of the unit
   */
  public static UnmapList read(ByteBuffer list, long blocks) throws CheckCondition {
    if (list.limit() == 0) {
      return new UnmapList(List.of());
    }
    if (list.limit() < HEADER_BYTES) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    int descriptors = Short.toUnsignedInt(list.getShort(2)) / DESCRIPTOR_BYTES;
    if (HEADER_BYTES + descriptors * DESCRIPTOR_BYTES > list.limit()) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    if (descriptors > BlockLimits.MAX_UNMAP_DESCRIPTORS) {
      throw new CheckCondition(Sense.invalidParameterField(2));
    }
    List<Range> ranges = new ArrayList<>();
    long totalBlocks = 0;
    for (int at = HEADER_BYTES;
        at < HEADER_BYTES + descriptors * DESCRIPTOR_BYTES;
        at += DESCRIPTOR_BYTES) {
      long first = list.getLong(at);
      long count = Integer.toUnsignedLong(list.getInt(at + 8));
      if (first < 0 || first > blocks || count > blocks - first) {
        throw new CheckCondition(Sense.LBA_OUT_OF_RANGE);
      }
      totalBlocks += count;
      if (totalBlocks > BlockLimits.MAX_UNMAP_BLOCKS) {
        throw new CheckCondition(Sense.invalidParameterField(at + 8));
      }
      if (count > 0) {
        ranges.add(new Range(first, count));
      }
    }
    return new UnmapList(ranges);
  }

  /**
   * Returns the ranges of a list without checking that they lie within the unit. The result is
   * empty if the list is malformed.
   */
  public static UnmapList readUnchecked(ByteBuffer list) {
    try {
      return read(list, Long.MAX_VALUE);
    } catch (CheckCondition e) {
      return new UnmapList(List.of()); // The command will be refused.
    }
  }

  /**
   * Returns whether the list contains any block from {@code first}, inclusive, to {@code end},
   * exclusive.
   */
  public boolean overlaps(long first, long end) {
    return ranges.stream().anyMatch(one -> one.first() < end && first < one.first() + one.count());
  }

  /** Returns the total number of blocks. */
  public long blocks() {
    return ranges.stream().mapToLong(Range::count).sum();
  }

  /** An action on a range of blocks. */
  @FunctionalInterface
  public interface Action {
    void apply(long first, long count) throws IOException;
  }

  /**
   * Applies an action to {@code count} of the listed blocks, starting at position {@code from}. The
   * blocks are numbered consecutively across all ranges, in list order.
   */
  public void forEachInSlice(long from, long count, Action action) throws IOException {
    long start = 0;
    for (Range range : ranges) {
      long first = Math.max(from, start);
      long end = Math.min(from + count, start + range.count());
      if (first < end) {
        action.apply(range.first() + first - start, end - first);
      }
      start += range.count();
    }
  }
}
