package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import io.mirrorctl.core.block.SectorRange;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.stream.Stream;

/**
 * The list of a member's sectors that are unreadable and must not be served from that member.
 *
 * <p>On disk, each entry has 64 bits, {@code start << 10 | length}, in units of {@code 1 <<
 * bblog_shift} sectors. The list ends with an entry of all ones or at the end of the log.
 *
 * @param ranges non-empty, non-adjacent ranges of device sectors, including the data offset, in
 *     ascending order
 */
public record BadBlockLog(ImmutableList<SectorRange> ranges) {
  /** A log without bad sectors. */
  public static final BadBlockLog EMPTY = new BadBlockLog(ImmutableList.of());

  /** The maximum length of one entry, in units of 2 to the power of {@code bblog_shift} sectors. */
  static final int MAX_ENTRY_UNITS = 512;

  private static final int LENGTH_BITS = 10;
  private static final long LENGTH_MASK = (1L << LENGTH_BITS) - 1;
  private static final int MAX_SHIFT = 53;
  private static final long END_MARKER = -1L;

  public BadBlockLog {
    long from = 0;
    for (SectorRange range : ranges) {
      checkArgument(
          !range.isEmpty() && range.start() >= from, "bad blocks not in order at %s", range);
      from = range.end() + 1;
    }
  }

  /** Returns a log that contains one range. */
  public static BadBlockLog of(SectorRange range) {
    return range.isEmpty() ? EMPTY : new BadBlockLog(ImmutableList.of(range));
  }

  /** Returns a log of the given ranges, which may overlap and be in any order. */
  public static BadBlockLog of(Iterable<SectorRange> ranges) {
    RangeSet<Long> set = TreeRangeSet.create();
    ranges.forEach(range -> set.add(toRange(range)));
    return of(set);
  }

  private static BadBlockLog of(RangeSet<Long> set) {
    return new BadBlockLog(
        set.asRanges().stream()
            .map(range -> new SectorRange(range.lowerEndpoint(), range.upperEndpoint()))
            .collect(ImmutableList.toImmutableList()));
  }

  private static Range<Long> toRange(SectorRange range) {
    return Range.closedOpen(range.start(), range.end());
  }

  private RangeSet<Long> toSet() {
    RangeSet<Long> set = TreeRangeSet.create();
    ranges.forEach(range -> set.add(toRange(range)));
    return set;
  }

  public boolean isEmpty() {
    return ranges.isEmpty();
  }

  /** Returns whether any of the given device sectors is bad. */
  public boolean overlaps(SectorRange sectors) {
    return ranges.stream().anyMatch(sectors::overlaps);
  }

  /** Returns the union of this log and another log. */
  public BadBlockLog union(BadBlockLog other) {
    if (other.isEmpty()) {
      return this;
    }
    RangeSet<Long> set = toSet();
    set.addAll(other.toSet());
    return of(set);
  }

  /**
   * Returns a copy of this log without the given device sectors. Use this method after those
   * sectors have been rewritten.
   */
  public BadBlockLog without(SectorRange sectors) {
    RangeSet<Long> set = toSet();
    set.remove(toRange(sectors));
    return of(set);
  }

  /** Returns the sectors that are in this log but not in the other log. */
  public BadBlockLog without(BadBlockLog other) {
    if (isEmpty() || other.isEmpty()) {
      return this;
    }
    RangeSet<Long> set = toSet();
    set.removeAll(other.toSet());
    return of(set);
  }

  /** Returns the intersection of this log and another log. */
  public BadBlockLog intersection(BadBlockLog other) {
    return other.isEmpty() ? EMPTY : without(without(other));
  }

  /**
   * Splits this log's ranges at the range boundaries of the other logs. Each resulting part lies
   * either completely inside or completely outside each of the other logs.
   */
  public List<SectorRange> splitBy(Collection<BadBlockLog> others) {
    List<BadBlockLog> parts = List.of(this);
    for (BadBlockLog other : others) {
      if (!other.isEmpty()) {
        parts =
            parts.stream()
                .flatMap(part -> Stream.of(part.intersection(other), part.without(other)))
                .toList();
      }
    }
    return parts.stream().flatMap(part -> part.ranges().stream()).toList();
  }

  /** Returns the same ranges, rounded outwards to multiples of the given number of sectors. */
  public BadBlockLog alignedTo(long sectors) {
    return of(
        ranges.stream()
            .map(range ->
                new SectorRange(
                    range.start() / sectors * sectors,
                    Math.ceilDiv(range.end(), sectors) * sectors))
            .toList());
  }

  /** Returns the same ranges, shifted by the given number of sectors. */
  public BadBlockLog shifted(long sectors) {
    return new BadBlockLog(
        ranges.stream()
            .map(range -> new SectorRange(range.start() + sectors, range.end() + sectors))
            .collect(ImmutableList.toImmutableList()));
  }

  /** Returns the number of bad sectors. */
  public long sectors() {
    return ranges.stream().mapToLong(SectorRange::length).sum();
  }

  /**
   * Decodes a log.
   *
   * @param bytes the whole log, starting at the buffer's position; the buffer is not changed
   * @param shift the superblock's {@code bblog_shift}
   * @param deviceSectors the size of the device
   */
  public static BadBlockLogReadResult decode(ByteBuffer bytes, int shift, long deviceSectors) {
    if (shift < 0 || shift > MAX_SHIFT) {
      return new BadBlockLogReadResult.Corrupt(
          "bblog_shift", "0.." + MAX_SHIFT, Integer.toString(shift));
    }
    ByteBuffer b = bytes.slice().order(ByteOrder.LITTLE_ENDIAN);
    long deviceUnits = deviceSectors >>> shift;
    List<SectorRange> found = new ArrayList<>();
    for (int at = 0; at + Long.BYTES <= b.limit(); at += Long.BYTES) {
      long entry = b.getLong(at);
      if (entry == END_MARKER) {
        break;
      }
      long start = entry >>> LENGTH_BITS;
      long length = entry & LENGTH_MASK;
      if (length == 0) {
        return corrupt(at, "a length of at least 1", "%s+%s".formatted(start, length));
      }
      if (start >= deviceUnits || length > deviceUnits - start) {
        return corrupt(
            at, "a range within the device", "%s+%s, shift %s".formatted(start, length, shift));
      }
      found.add(SectorRange.ofLength(start << shift, length << shift));
    }
    return new BadBlockLogReadResult.Valid(of(found));
  }

  private static BadBlockLogReadResult corrupt(int at, String expected, String found) {
    return new BadBlockLogReadResult.Corrupt("bad block entry " + at / Long.BYTES, expected, found);
  }

  /** Returns whether the encoded form of this log fits into the given number of sectors. */
  public boolean fits(int shift, int bblogSectors) {
    return entryCount(shift) <= (long) bblogSectors * SectorRange.SECTOR_BYTES / Long.BYTES;
  }

  private long entryCount(int shift) {
    return ranges.stream()
        .mapToLong(r -> Math.ceilDiv(toUnits(r, shift).length(), MAX_ENTRY_UNITS))
        .sum();
  }

  /**
   * Converts a range from sectors to the block size that the log uses on disk. The range is rounded
   * outwards, because listing a good sector as bad is safe, whereas omitting a bad sector is not.
   */
  private static SectorRange toUnits(SectorRange range, int shift) {
    return new SectorRange(range.start() >>> shift, ((range.end() - 1) >>> shift) + 1);
  }

  /**
   * Encodes this log in little-endian byte order, and fills the unused space with 0xFF bytes.
   *
   * @throws IllegalArgumentException if the log does not {@linkplain #fits fit}
   */
  public ByteBuffer encode(int shift, int bblogSectors) {
    checkArgument(shift >= 0 && shift <= MAX_SHIFT, "invalid bblog_shift %s", shift);
    checkArgument(
        fits(shift, bblogSectors),
        "%s bad blocks do not fit into a log of %s sectors",
        entryCount(shift),
        bblogSectors);
    ByteBuffer b =
        ByteBuffer.allocate(bblogSectors * SectorRange.SECTOR_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    for (SectorRange range : ranges) {
      SectorRange units = toUnits(range, shift);
      for (long start = units.start(); start < units.end(); start += MAX_ENTRY_UNITS) {
        b.putLong((start << LENGTH_BITS) | Math.min(MAX_ENTRY_UNITS, units.end() - start));
      }
    }
    while (b.hasRemaining()) {
      b.putLong(END_MARKER);
    }
    return b.flip();
  }
}
