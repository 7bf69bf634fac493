package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * Finds the ranges of a snapshot that may hold data. A range is skipped only if the image has a
 * hole there <em>and</em> the manifest has the checksum of zeroes. A hole alone can be damage, and
 * a block of data can have that checksum too.
 */
final class DataRanges implements RangeFinder {
  /** A shorter hole is read together with the data around it. */
  private static final int MIN_HOLE_BYTES = 64 << 10;

  static final int ZERO_CHECKSUM =
      BlockChecksums.ofZeroes(SectorRange.coveringBytes(0, BLOCK_BYTES)).get(0);

  private final SnapshotReader snapshot;
  private final long size;
  private final boolean asksEveryCopy;
  private final Map<SnapshotCopy, DataFinder> finders = new HashMap<>();
  private long zeroesEnd;

  private DataRanges(SnapshotReader snapshot, boolean asksEveryCopy) {
    this.snapshot = snapshot;
    this.size = snapshot.description().sizeBytes();
    this.asksEveryCopy = asksEveryCopy;
    for (SnapshotCopy copy : snapshot.readableCopies()) {
      copy.newFinder().ifPresent(finder -> finders.put(copy, finder));
    }
  }

  static RangeFinder of(SnapshotReader snapshot) {
    return new DataRanges(snapshot, !snapshot.isCombined());
  }

  /** Returns a finder that skips only the holes that all copies have. */
  static RangeFinder ofEveryCopy(SnapshotReader snapshot) {
    return new DataRanges(snapshot, true);
  }

  @Override
  public Run next(long start) throws IOException {
    if (start >= size) {
      return Run.END;
    }
    if (zeroesEnd <= start) {
      zeroesEnd = endOfZeroes(start);
    }
    long offset = start;
    if (zeroesEnd - start >= MIN_HOLE_BYTES) {
      offset = Math.min(zeroesEnd, skipHole(start));
    }
    return offset >= size || (start < offset && offset < zeroesEnd)
        ? Run.noneBefore(offset)
        : new Run(offset, endOfData(offset));
  }

  private long endOfZeroes(long offset) {
    try {
      return snapshot.query(manifest -> manifest.nextNonZero(offset));
    } catch (IOException _) {
      // The search can meet different damage in each manifest, which the next piece may not need.
      return offset;
    }
  }

  private long skipHole(long offset) {
    List<Long> ends = new ArrayList<>();
    for (SnapshotCopy copy : snapshot.readableCopies()) {
      DataFinder finder = finders.get(copy);
      try {
        // A truncated image knows nothing about the holes after its end.
        if (finder != null && finder.covers(offset) && (asksEveryCopy || ends.isEmpty())) {
          ends.add(finder.skipHole(offset));
        }
      } catch (IOException e) {
        copy.report(e);
        finders.remove(copy);
      }
    }
    return ends.isEmpty() ? offset : Collections.min(ends);
  }

  private long endOfData(long offset) throws IOException {
    long limit = Math.min(size, PieceWalk.limitOfPiece(offset));
    BlockChecksums expected = snapshot.checksums(offset, (int) (limit - offset));
    long end = limit;
    while (end > offset && expected.get(end / BLOCK_BYTES - 1) == ZERO_CHECKSUM) {
      end -= BLOCK_BYTES;
    }
    return end > offset && limit - end >= MIN_HOLE_BYTES ? end : limit;
  }
}
