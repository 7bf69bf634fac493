package io.mirrorctl.core.copy;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;

/**
 * Finds the ranges of an image that must be read, for a caller whose offsets never decrease.
 *
 * <p>Threading: one thread at a time.
 */
@FunctionalInterface
interface RangeFinder {
  /** A range of whole blocks, in bytes. */
  record Run(long start, long end) {
    /** The result after the last range. */
    static final Run END = noneBefore(Long.MAX_VALUE);

    static Run noneBefore(long offset) {
      return new Run(offset, offset);
    }

    boolean isEmpty() {
      return start == end;
    }

    Run from(long offset) {
      return new Run(Math.max(start, offset), end);
    }
  }

  /**
   * Returns the first range from an offset on, or a first part of it. A long search returns an
   * empty range after the offset instead, from which the caller continues.
   */
  Run next(long offset) throws IOException;

  /** Returns the union of finders. It queries each only when its last range has been passed. */
  static RangeFinder union(List<RangeFinder> finders) {
    Run[] latest = new Run[finders.size()];
    Arrays.fill(latest, Run.noneBefore(0));
    return offset -> {
      Run first = Run.END;
      for (int index = 0; index < latest.length; index++) {
        if (latest[index].end() <= offset) {
          latest[index] = finders.get(index).next(offset);
        }
        Run run = latest[index].from(offset);
        if (run.start() < first.start()
            || (run.start() == first.start() && run.end() > first.end())) {
          first = run;
        }
      }
      return first;
    };
  }

  /** Returns a finder for the ranges of a device that are not holes. */
  static RangeFinder dataOf(BlockDevice device, long size) {
    var finder = new DataFinder(device, size);
    return offset -> {
      long data = finder.skipHole(offset);
      return data > offset || data >= size
          ? Run.noneBefore(data)
          : new Run(data, finder.endOfData(data, PieceWalk.limitOfPiece(data)));
    };
  }
}
