package io.mirrorctl.core.copy;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.List;

/**
 * One pass over the ranges of a {@link RangeFinder}. It reads several <em>pieces</em> concurrently,
 * and delivers them in order on the calling thread. No piece crosses a multiple of {@link
 * ImageSink#MAX_PIECE_BYTES}.
 *
 * @param <T> the result of reading a piece
 */
abstract class PieceWalk<T> {
  /** A shorter gap is read together with the ranges around it, which saves a request. */
  private static final int MIN_GAP_BYTES = 16 << 10;

  /** Reads a piece, on any thread. */
  abstract T read(long offset, int length) throws IOException;

  abstract void deliver(T piece) throws IOException;

  /** Reports that all pieces before an offset have been delivered. */
  abstract void advance(long offset) throws IOException;

  /** Returns whether further pieces would be useless. */
  boolean isHopeless() {
    return false;
  }

  int maxInFlight() {
    return TaskWindow.MAX_IN_FLIGHT;
  }

  /** Visits the ranges before {@code size}, each extended to multiples of {@code unitBytes}. */
  final void walk(RangeFinder finder, long size, int unitBytes, Env env) throws IOException {
    RangeFinder ranges = RangeFinder.union(List.of(finder));
    try (var pieces = new TaskWindow<T>(env, maxInFlight())) {
      for (long offset = 0; offset < size && !isHopeless(); ) {
        RangeFinder.Run run = ranges.next(offset);
        if (run.start() >= size) {
          break;
        }
        long start = run.start() - run.start() % unitBytes;
        if (run.isEmpty()) {
          // A long search takes many steps, during which the receiver must be able to end it.
          deliverAll(pieces);
          advance(start);
          offset = run.start();
        } else {
          offset = endOfPiece(ranges, run, Math.min(size, limitOfPiece(start)), unitBytes);
          int length = (int) (offset - start);
          pieces.start(() -> read(start, length));
          if (pieces.isFull()) {
            deliver(pieces.take());
          }
        }
      }
      deliverAll(pieces);
    }
  }

  /** Returns the latest end of a piece that begins at an offset. */
  static long limitOfPiece(long offset) {
    return (offset / ImageSink.MAX_PIECE_BYTES + 1) * ImageSink.MAX_PIECE_BYTES;
  }

  private static long endOfPiece(
      RangeFinder ranges, RangeFinder.Run first, long limit, int unitBytes) throws IOException {
    RangeFinder.Run run = first;
    while (true) {
      long end = Math.ceilDiv(Math.min(limit, run.end()), unitBytes) * unitBytes;
      if (end >= limit) {
        return limit;
      }
      run = ranges.next(end);
      if (run.isEmpty() || run.start() >= Math.min(limit, end + MIN_GAP_BYTES)) {
        return end;
      }
    }
  }

  private void deliverAll(TaskWindow<T> pieces) throws IOException {
    while (!pieces.isEmpty()) {
      deliver(pieces.take());
    }
  }
}
