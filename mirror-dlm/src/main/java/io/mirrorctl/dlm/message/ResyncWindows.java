package io.mirrorctl.dlm.message;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;

/**
 * The complete list of ranges that one node is resyncing (docs/protocols/array.md, Copying). Each
 * list replaces the previous list from the same node.
 *
 * @param ranges one or two non-overlapping ranges of 1 to 2^32 - 1 sectors each, with the most
 *     recently announced range last
 * @param mask the parts of the last range that are being resynced, with one bit for each
 *     {@linkplain #granuleSectors granule}, numbered from 0; empty if the whole range is being
 *     resynced
 */
public record ResyncWindows(List<SectorRange> ranges, Bits256 mask) {
  /** The maximum number of ranges per node. */
  public static final int MAX_RANGES = 2;

  /** The maximum length of a range, in sectors. */
  public static final long MAX_SECTORS = 0xFFFF_FFFFL;

  public ResyncWindows {
    ranges = List.copyOf(ranges);
    checkArgument(
        !ranges.isEmpty() && ranges.size() <= MAX_RANGES,
        "a node resyncs one or two windows, not %s",
        ranges.size());
    for (SectorRange range : ranges) {
      checkArgument(
          !range.isEmpty() && range.length() <= MAX_SECTORS,
          "window %s must be 1 to %s sectors long",
          range,
          MAX_SECTORS);
    }
    checkArgument(
        ranges.size() < MAX_RANGES || !ranges.get(0).overlaps(ranges.get(1)),
        "windows %s overlap",
        ranges);
    SectorRange last = ranges.getLast();
    checkArgument(
        mask.last() < Math.ceilDiv(last.length(), granuleSectors(last.length())),
        "mask %s reaches beyond window %s",
        mask,
        last);
  }

  /**
   * Creates the announcement for the given resync windows. There are at most two windows. A bit
   * mask shows which parts of the most recent window will be copied. One mask bit covers a fixed
   * range (a granule), so each part is widened to whole granules. The older window needs no mask,
   * because an earlier announcement already described it.
   */
  public static ResyncWindows of(List<Window> windows) {
    Window last = windows.getLast();
    List<SectorRange> ranges = windows.stream().map(Window::range).toList();
    return new ResyncWindows(ranges, last.parts().size() == 1 ? Bits256.NONE : mask(last));
  }

  private static Bits256 mask(Window window) {
    SectorRange range = window.range();
    long granule = granuleSectors(range.length());
    IntStream granules =
        window.parts().stream()
            .flatMapToInt(part ->
                IntStream.rangeClosed(
                    (int) ((part.start() - range.start()) / granule),
                    (int) ((part.end() - 1 - range.start()) / granule)));
    return Bits256.of(granules.distinct().toArray());
  }

  /** Creates an announcement that covers the given ranges completely. */
  public static ResyncWindows of(SectorRange... ranges) {
    return new ResyncWindows(List.of(ranges), Bits256.NONE);
  }

  /**
   * Returns how many sectors each mask bit covers in a range of the given length. The result is the
   * smallest power of two that lets 256 bits cover the whole range.
   */
  public static long granuleSectors(long rangeSectors) {
    long least = Math.ceilDiv(rangeSectors, (long) Bits256.SIZE);
    long power = Long.highestOneBit(least);
    return power == least ? power : power << 1;
  }

  /**
   * Returns the parts of the last range that are being resynced, according to the mask. The parts
   * are in ascending order, and adjacent parts are merged.
   */
  public List<SectorRange> lastParts() {
    SectorRange last = ranges.getLast();
    if (mask.isEmpty()) {
      return List.of(last);
    }
    long granule = granuleSectors(last.length());
    var parts = new ArrayList<SectorRange>();
    for (int bit : mask.stream().toArray()) {
      long start = last.start() + bit * granule;
      boolean adjoins = !parts.isEmpty() && parts.getLast().end() == start;
      long from = adjoins ? parts.removeLast().start() : start;
      parts.add(new SectorRange(from, Math.min(start + granule, last.end())));
    }
    return List.copyOf(parts);
  }
}
