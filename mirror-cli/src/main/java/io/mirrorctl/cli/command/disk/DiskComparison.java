package io.mirrorctl.cli.command.disk;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableList;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.LongConsumer;

/**
 * A byte-by-byte comparison of the members' data areas. All members are read concurrently, with
 * several requests of read-ahead. A range is skipped if all members report it as zeroes. An
 * unreadable sector is reported, and the comparison continues.
 */
final class DiskComparison {
  private static final int SECTOR = SectorRange.SECTOR_BYTES;
  private static final int PIECE_BYTES = 4 << 20;
  private static final int READ_AHEAD_PIECES = 3;

  /**
   * The maximum number of differing ranges that are listed in the result. Further ranges are only
   * counted.
   */
  static final int MAX_RANGES = 10_000;

  private final ImmutableList<MemberDataReader> members;
  private final long sizeBytes;
  private final int pieceBytes;
  private final Executor io;
  private final List<DifferingRange> differences = new ArrayList<>();
  private DifferingRange last;
  private long ranges;
  private long differingRanges;
  private long differingSectors;
  private long unreadableSectors;
  private long skippedBytes;

  /**
   * Creates a comparison.
   *
   * @param sizeBytes the number of bytes to compare from the start of the array; a multiple of the
   *     sector size
   * @param io the executor that runs the reads
   */
  DiskComparison(List<MemberDataReader> members, long sizeBytes, Executor io) {
    checkArgument(members.size() > 1, "a comparison requires at least two members");
    this.members = ImmutableList.copyOf(members);
    this.sizeBytes = sizeBytes;
    this.io = io;
    int maxReadBytes =
        members.stream().mapToInt(MemberDataReader::maxReadBytes).min().orElseThrow();
    this.pieceBytes = Math.max(SECTOR, Math.min(PIECE_BYTES, maxReadBytes) / SECTOR * SECTOR);
  }

  /**
   * The result of a comparison.
   *
   * @param ranges the first {@value #MAX_RANGES} ranges that differ or are unreadable
   * @param rangeCount the total number of such ranges
   * @param differingRanges the number of ranges in which the members' data differs
   * @param differingSectors the number of sectors in the differing ranges
   * @param unreadableSectors the number of sectors whose data is unavailable on at least one member
   * @param skippedBytes the number of bytes that were known to be equal without being read
   */
  record Result(
      ImmutableList<DifferingRange> ranges,
      long rangeCount,
      long differingRanges,
      long differingSectors,
      long unreadableSectors,
      long skippedBytes) {
    boolean identical() {
      return rangeCount == 0;
    }
  }

  /** The reads that are in flight for one range of the array, with one read per member. */
  private record PendingRead(
      long offset, int length, List<CompletableFuture<MemberDataReader.Piece>> pieces) {}

  /**
   * Runs the comparison.
   *
   * @param progress receives the number of array bytes processed so far
   * @throws IOException if a member becomes completely unreadable
   */
  Result run(LongConsumer progress) throws IOException {
    Deque<PendingRead> readAhead = new ArrayDeque<>();
    try {
      long next = 0;
      while (next < sizeBytes || !readAhead.isEmpty()) {
        while (next < sizeBytes && readAhead.size() < READ_AHEAD_PIECES) {
          long zeroes = zeroesFrom(next);
          if (zeroes > 0) {
            skippedBytes += zeroes;
            next += zeroes;
          } else {
            int length = (int) Math.min(pieceBytes, sizeBytes - next);
            readAhead.add(startRead(next, length));
            next += length;
          }
        }
        if (readAhead.isEmpty()) {
          break;
        }
        PendingRead pending = readAhead.remove();
        compare(pending);
        progress.accept(pending.offset() + pending.length());
      }
      progress.accept(sizeBytes);
    } finally {
      readAhead.forEach(DiskComparison::discard);
    }
    flushLast();
    return new Result(
        ImmutableList.copyOf(differences),
        ranges,
        differingRanges,
        differingSectors,
        unreadableSectors,
        skippedBytes);
  }

  /**
   * Returns the length of the run of zeroes that starts at {@code from} on all members. The length
   * is in bytes, rounded down to whole sectors.
   */
  private long zeroesFrom(long from) throws IOException {
    long zeroes = sizeBytes - from;
    for (MemberDataReader member : members) {
      zeroes = Math.min(zeroes, member.zeroesFrom(from, sizeBytes));
      if (zeroes < SECTOR) {
        return 0;
      }
    }
    return zeroes / SECTOR * SECTOR;
  }

  private PendingRead startRead(long offset, int length) {
    List<CompletableFuture<MemberDataReader.Piece>> pieces = new ArrayList<>();
    for (MemberDataReader member : members) {
      pieces.add(Await.start(io, () -> member.read(offset, length)));
    }
    return new PendingRead(offset, length, pieces);
  }

  private void compare(PendingRead pending) throws IOException {
    if (Thread.currentThread().isInterrupted()) {
      discard(pending);
      throw new InterruptedIOException("the comparison was interrupted");
    }
    try {
      List<MemberDataReader.Piece> pieces = new ArrayList<>();
      for (CompletableFuture<MemberDataReader.Piece> piece : pending.pieces()) {
        pieces.add(Await.join(piece));
      }
      compare(pending.offset() / SECTOR, pieces);
    } finally {
      discard(pending);
    }
  }

  /** Waits for the reads and releases their buffers. */
  private static void discard(PendingRead pending) {
    for (CompletableFuture<MemberDataReader.Piece> piece : pending.pieces()) {
      piece
          .handle((read, _) -> {
            if (read != null) {
              read.release();
            }
            return null;
          })
          .join();
    }
  }

  private void compare(long firstSector, List<MemberDataReader.Piece> pieces) {
    int sectors = pieces.getFirst().data().remaining() / SECTOR;
    BitSet unreadable = new BitSet();
    pieces.forEach(piece -> {
      unreadable.or(piece.failed());
      unreadable.or(piece.bad());
    });
    for (int from = 0; from < sectors; ) {
      int known = Math.min(unreadable.nextClearBit(from), sectors);
      for (int sector = from; sector < known; sector++) {
        add(differenceAt(firstSector, sector, pieces));
      }
      int end = unreadable.nextSetBit(known);
      from = end < 0 ? sectors : end;
      compare(firstSector, pieces, known, from);
    }
  }

  /** Compares sectors that were read successfully from all members. */
  private void compare(long firstSector, List<MemberDataReader.Piece> pieces, int from, int to) {
    List<ByteBuffer> data = pieces.stream().map(MemberDataReader.Piece::data).toList();
    for (int sector = from; sector < to; sector++) {
      int mismatch = firstMismatch(data, sector * SECTOR, to * SECTOR);
      if (mismatch < 0) {
        return;
      }
      sector = mismatch / SECTOR;
      add(differenceAt(firstSector, sector, pieces));
    }
  }

  private static DifferingRange differenceAt(
      long firstSector, int sector, List<MemberDataReader.Piece> pieces) {
    return new DifferingRange(
        SectorRange.ofLength(firstSector + sector, 1), groups(pieces, sector));
  }

  private static int firstMismatch(List<ByteBuffer> data, int from, int length) {
    ByteBuffer first = data.getFirst().slice(from, length - from);
    int found = -1;
    for (int i = 1; i < data.size(); i++) {
      int at = first.mismatch(data.get(i).slice(from, first.remaining()));
      if (at >= 0) {
        found = at;
        first = first.slice(0, at); // Only an earlier mismatch matters from now on.
      }
    }
    return found < 0 ? -1 : from + found;
  }

  private static ImmutableIntArray groups(List<MemberDataReader.Piece> pieces, int sector) {
    var groups = ImmutableIntArray.builder(pieces.size());
    for (int i = 0; i < pieces.size(); i++) {
      groups.add(group(pieces, i, sector));
    }
    return groups.build();
  }

  private static int group(List<MemberDataReader.Piece> pieces, int member, int sector) {
    if (pieces.get(member).bad().get(sector)) {
      return DifferingRange.BAD_BLOCK;
    }
    if (pieces.get(member).failed().get(sector)) {
      return DifferingRange.NOT_READABLE;
    }
    ByteBuffer own = pieces.get(member).sector(sector);
    int group = 0;
    while (group < member
        && (!pieces.get(group).hasData(sector)
            || own.mismatch(pieces.get(group).sector(sector)) >= 0)) {
      group++;
    }
    return group;
  }

  private void add(DifferingRange difference) {
    differingSectors += difference.isDifferent() ? 1 : 0;
    unreadableSectors += difference.isIncomplete() ? 1 : 0;
    if (last != null && last.isContinuedBy(difference)) {
      last = last.mergedWith(difference);
    } else {
      flushLast();
      last = difference;
    }
  }

  private void flushLast() {
    if (last == null) {
      return;
    }
    ranges++;
    differingRanges += last.isDifferent() ? 1 : 0;
    if (differences.size() < MAX_RANGES) {
      differences.add(last);
    }
    last = null;
  }
}
