package io.mirrorctl.core.format;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.collect.ImmutableMap;
import com.google.common.math.LongMath;
import io.mirrorctl.core.block.SectorRange;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.stream.IntStream;

/**
 * A persistent record of the damage found while checking, reading or recovering an array. All
 * positions are sector numbers within the array.
 *
 * <p>The record has a bounded size. Reads of damaged sectors fail, so that list never includes
 * other sectors, and its ranges beyond the first {@link #MAX_RANGES} become uncertain. In the other
 * lists, the ranges that are closest to each other are merged instead. The record can therefore
 * include intact sectors, but never omits an affected sector.
 *
 * @param damaged sectors in which no member matched the checksum
 * @param differing sectors in which the members differ and have not been repaired
 * @param uncertain sectors in which a recovery picked one of several differing copies without
 *     knowing which copy was correct
 * @param wrongBlocks the number of corrupt blocks that each member has returned, by device UUID
 * @param checkPosition the sector at which an interrupted check resumes, or 0
 */
public record DamageRecord(
    BadBlockLog damaged,
    BadBlockLog differing,
    BadBlockLog uncertain,
    ImmutableMap<UUID, Long> wrongBlocks,
    long checkPosition) {
  /** The maximum number of ranges in each list. */
  public static final int MAX_RANGES = 1024;

  /**
   * The maximum number of per-member counters of corrupt blocks. The least recently updated
   * counters are dropped first.
   */
  public static final int MAX_COUNTERS = 128;

  /** The record of an array in which no damage has been found. */
  public static final DamageRecord EMPTY =
      new DamageRecord(
          BadBlockLog.EMPTY, BadBlockLog.EMPTY, BadBlockLog.EMPTY, ImmutableMap.of(), 0);

  public DamageRecord {
    if (damaged.ranges().size() > MAX_RANGES) {
      BadBlockLog kept = BadBlockLog.of(damaged.ranges().subList(0, MAX_RANGES));
      uncertain = uncertain.union(damaged.without(kept));
      damaged = kept;
    }
    differing = mergeToLimit(differing);
    uncertain = mergeToLimit(uncertain);
    wrongBlocks =
        wrongBlocks.entrySet().stream()
            .skip(Math.max(0, wrongBlocks.size() - MAX_COUNTERS))
            .collect(toImmutableMap(Map.Entry::getKey, Map.Entry::getValue));
  }

  private static BadBlockLog mergeToLimit(BadBlockLog sectors) {
    List<SectorRange> ranges = sectors.ranges();
    if (ranges.size() <= MAX_RANGES) {
      return sectors;
    }
    List<SectorRange> smallestGaps =
        IntStream.range(1, ranges.size())
            .mapToObj(i ->
                new SectorRange(
                    /* start= */ ranges.get(i - 1).end(), /* end= */ ranges.get(i).start()))
            .sorted(Comparator.comparingLong(SectorRange::length))
            .limit(ranges.size() - MAX_RANGES)
            .toList();
    return sectors.union(BadBlockLog.of(smallestGaps));
  }

  /** Returns a copy of this record with the given lists of sectors. */
  public DamageRecord withSectors(
      BadBlockLog damaged, BadBlockLog differing, BadBlockLog uncertain) {
    return new DamageRecord(damaged, differing, uncertain, wrongBlocks, checkPosition);
  }

  /** Returns this record with a range removed from all lists. */
  public DamageRecord without(SectorRange range) {
    return withSectors(damaged.without(range), differing.without(range), uncertain.without(range));
  }

  /** Returns a copy of this record in which a member's count of corrupt blocks is increased. */
  public DamageRecord plusWrongBlocks(UUID member, long blocks) {
    Map<UUID, Long> counters = new LinkedHashMap<>(wrongBlocks);
    counters.remove(member);
    counters.put(member, LongMath.saturatedAdd(wrongBlocks.getOrDefault(member, 0L), blocks));
    return new DamageRecord(
        damaged, differing, uncertain, ImmutableMap.copyOf(counters), checkPosition);
  }

  public DamageRecord withCheckPosition(long sector) {
    return new DamageRecord(damaged, differing, uncertain, wrongBlocks, sector);
  }

  /**
   * Returns the sector lists in their on-disk order: {@code damaged}, {@code differing} and {@code
   * uncertain}.
   */
  public List<BadBlockLog> lists() {
    return List.of(damaged, differing, uncertain);
  }
}
