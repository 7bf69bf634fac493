package io.mirrorctl.core.array;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockValues;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.function.LongPredicate;

/**
 * Decides by checksums which members hold the right data, and mends the others (invariant I14).
 *
 * <ul>
 *   <li>Some members match: the others are rewritten from them.
 *   <li>None matches, and they are equal, or there is only one: the checksum may be what is wrong.
 *       Clients get the data, and the operator an alarm.
 *   <li>None matches, and they differ: clients get an error.
 * </ul>
 *
 * <p>In the last two cases the value stays, as a disk that is away may hold the right data. A write
 * or a repair ends them.
 *
 * <p>Threading: any thread. The caller holds the range, and a window if the array is shared.
 */
final class Verifier {
  private final ArrayParts parts;
  private final ReadRepair repair;
  private final ChecksumLookup lookup;
  private final WrongData wrongData;

  Verifier(ArrayParts parts, ReadRepair repair, ChecksumLookup lookup, WrongData wrongData) {
    this.parts = parts;
    this.repair = repair;
    this.lookup = lookup;
    this.wrongData = wrongData;
  }

  /**
   * What checksums say about copies.
   *
   * @param values those that count
   * @param wrong by block, the members that do not match
   */
  record Judgement(BlockValues values, SortedMap<Long, List<Leg>> wrong) {}

  /** Judges by the values that count. */
  Judgement judge(MemberImages copies) throws IOException {
    BlockValues values = lookup.proven(copies.range(), false);
    if (parts.isShared() && !copies.contradicting(values).isEmpty()) {
      values = lookup.proven(copies.range(), true);
    }
    return new Judgement(values, copies.contradicting(values));
  }

  /** Judges and mends a range of at most a read unit. */
  void mend(SectorRange range) throws IOException {
    try (MemberImages copies = MemberImages.read(parts, repair, range, false)) {
      mend(copies, judge(copies));
    }
  }

  /** Gives wrong members the right data, in their images and, unless read-only, on their disks. */
  void mend(MemberImages copies, Judgement judgement) throws IOException {
    LongPredicate isUnresolved = block -> right(copies, judgement, block).isEmpty();
    for (SectorRange run : runs(judgement, isUnresolved.and(copies::areEqualAt))) {
      wrongData.unresolved(run, false);
    }
    for (SectorRange run : runs(judgement, isUnresolved.and(b -> !copies.areEqualAt(b)))) {
      wrongData.unresolved(run, true);
    }
    for (Leg leg : copies.images().keySet()) {
      LongPredicate isWrong = block -> judgement.wrong().get(block).contains(leg);
      for (SectorRange run : runs(judgement, isWrong.and(isUnresolved.negate()))) {
        long first = run.startBytes() / BLOCK_BYTES;
        int count = (int) (run.lengthBytes() / BLOCK_BYTES);
        for (long block = first; block < first + count; block++) {
          Leg right = right(copies, judgement, block).orElseThrow();
          copies.blocks(leg, block, 1).put(copies.blocks(right, block, 1));
        }
        boolean isCorrected =
            !parts.isReadOnly() && rewrite(leg.member(), run, copies.blocks(leg, first, count));
        wrongData.found(leg.member().disk(), run, isCorrected);
      }
    }
  }

  private static Optional<Leg> right(MemberImages copies, Judgement judgement, long block) {
    List<Leg> wrong = judgement.wrong().getOrDefault(block, List.of());
    return copies.images().keySet().stream().filter(leg -> !wrong.contains(leg)).findFirst();
  }

  /** These of the blocks that a member does not match, adjoining ones together. */
  private static List<SectorRange> runs(Judgement judgement, LongPredicate wanted) {
    List<SectorRange> runs = new ArrayList<>();
    for (long block : judgement.wrong().keySet()) {
      if (wanted.test(block)) {
        SectorRange next = SectorRange.coveringBytes(block * BLOCK_BYTES, BLOCK_BYTES);
        boolean adjoins = !runs.isEmpty() && runs.getLast().end() == next.start();
        runs.add(new SectorRange(adjoins ? runs.removeLast().start() : next.start(), next.end()));
      }
    }
    return runs;
  }

  /**
   * Needs no bit: if it is cut off, the value still shows which member is wrong. A member that does
   * not keep what it gets is failed.
   */
  private boolean rewrite(Member member, SectorRange range, ByteBuffer right) throws IOException {
    Optional<Legs.Failure> failure;
    parts.gate().enter();
    try {
      Optional<Leg> leg = parts.members().readable(member);
      if (leg.isEmpty()) {
        return false;
      }
      failure = Legs.attempt(leg.get(), _ -> ReadRepair.overwrite(member, range, right));
    } finally {
      parts.gate().exit();
    }
    if (failure.isPresent()) {
      parts.writes().lose(failure.get());
      parts.members().awaitSettled();
    }
    return failure.isEmpty();
  }

  /**
   * Puts the right data into a client's buffer, for all blocks that have a value.
   *
   * @param blocks whole ones, of at most a read unit, that the buffer has all or a part of
   * @param offset where the buffer's position is in the array
   * @throws DeviceException if the members differ, and none matches
   */
  void correct(SectorRange blocks, long offset, ByteBuffer into) throws IOException {
    for (SectorRange part : parts.members().current().alike(BadBlockLog.of(blocks))) {
      try (MemberImages copies = MemberImages.read(parts, repair, part, false)) {
        Judgement judgement = judge(copies);
        mend(copies, judgement);
        long end = (part.startBytes() + part.lengthBytes()) / BLOCK_BYTES;
        for (long block = Math.ceilDiv(part.startBytes(), BLOCK_BYTES); block < end; block++) {
          if (judgement.values().get(block) != BlockValues.NONE && !copies.images().isEmpty()) {
            hand(copies, block, offset, into);
          }
        }
      }
    }
  }

  /** The images are mended: they differ only where no member matches. */
  private static void hand(MemberImages copies, long block, long offset, ByteBuffer into)
      throws DeviceException {
    long start = block * BLOCK_BYTES;
    if (!copies.areEqualAt(block)) {
      throw new DeviceException(
          IoFailure.MEDIUM,
          "sectors %s differ between the disks, and none matches its checksum"
              .formatted(SectorRange.coveringBytes(start, BLOCK_BYTES)));
    }
    ByteBuffer right = copies.blocks(copies.images().keySet().iterator().next(), block, 1);
    long from = Math.max(start, offset);
    long to = Math.min(start + BLOCK_BYTES, offset + into.remaining());
    into.put(
        into.position() + (int) (from - offset), right, (int) (from - start), (int) (to - from));
  }

  /**
   * Counts the blocks that did not match their checksums since the array was assembled, and reports
   * them: one event a minute for each kind and disk.
   *
   * <p>Threading: any thread.
   */
  static final class WrongData {
    private static final long QUIET_NANOS = TimeUnit.MINUTES.toNanos(1);

    private final ArrayParts parts;
    private final Map<String, Long> byDisk = new TreeMap<>();
    private final Map<List<Object>, Long> lastReported = new HashMap<>();
    private long unresolved;

    WrongData(ArrayParts parts) {
      this.parts = parts;
    }

    /** A disk held wrong data there, and another one the right ones. */
    void found(String disk, SectorRange range, boolean isCorrected) {
      synchronized (this) {
        byDisk.merge(disk, blocks(range), Long::sum);
      }
      if (isCorrected) {
        report(new ArrayEvent.WrongDataCorrected(disk, range), disk);
      }
    }

    /** No disk matches there. */
    void unresolved(SectorRange range, boolean disksDiffer) {
      synchronized (this) {
        unresolved += blocks(range);
      }
      report(
          disksDiffer ? new ArrayEvent.WrongData(range) : new ArrayEvent.ChecksumMismatch(range),
          "");
    }

    private static long blocks(SectorRange range) {
      return range.lengthBytes() / ChecksumArea.BLOCK_BYTES;
    }

    private void report(ArrayEvent event, String disk) {
      List<Object> kind = List.of(event.getClass(), disk);
      long now = parts.env().ticker().read();
      synchronized (this) {
        if (now - lastReported.getOrDefault(kind, now - QUIET_NANOS) < QUIET_NANOS) {
          return;
        }
        lastReported.put(kind, now);
      }
      parts.happened(event);
    }

    synchronized ImmutableMap<String, Long> byDisk() {
      return ImmutableMap.copyOf(byDisk);
    }

    synchronized long unresolved() {
      return unresolved;
    }
  }
}
