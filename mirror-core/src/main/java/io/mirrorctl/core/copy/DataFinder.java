package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;

/**
 * Finds the blocks of a device that are not holes, for a caller that moves only forwards. One query
 * of the device serves many calls.
 *
 * <p>Threading: one thread at a time.
 */
public final class DataFinder {
  /** The longest range that one query covers, which bounds the time of a call. */
  private static final long QUERY_BYTES = 1L << 30;

  private record Run(long start, long end) {}

  private final BlockDevice device;
  private final long end;
  private final Deque<Run> runs = new ArrayDeque<>();
  private long knownEnd;

  /** Creates a finder for the part of a device before {@code end}, a multiple of 4096. */
  public DataFinder(BlockDevice device, long end) {
    this.device = device;
    this.end = end;
  }

  /** Returns the number of bytes of a device that are not known to be zeroes. */
  public static long countData(BlockDevice device) throws IOException {
    var finder = new DataFinder(device, device.sizeBytes() / BLOCK_BYTES * BLOCK_BYTES);
    long bytes = device.sizeBytes() - finder.end;
    while (finder.knownEnd < finder.end) {
      finder.query(finder.knownEnd);
      bytes += finder.runs.stream().mapToLong(run -> run.end() - run.start()).sum();
    }
    return Math.min(bytes, device.sizeBytes());
  }

  /**
   * Returns the end of a hole that begins at an offset, or the offset itself if its block may hold
   * data. A long hole takes several calls.
   */
  public long skipHole(long offset) throws IOException {
    if (offset >= end) {
      return offset;
    }
    while (knownEnd <= offset) {
      query(offset);
    }
    while (!runs.isEmpty() && runs.getFirst().end() <= offset) {
      runs.removeFirst();
    }
    return runs.isEmpty() ? knownEnd : Math.max(offset, runs.getFirst().start());
  }

  /**
   * Returns where a read should end that begins at an offset for which {@link #skipHole} has just
   * found data. The read includes the holes between runs of data, but no hole at its end.
   */
  public long endOfData(long offset, long limit) {
    long last = offset;
    for (Run run : runs) {
      if (run.start() >= limit) {
        break;
      }
      last = Math.min(limit, run.end());
    }
    return last > offset ? last : limit;
  }

  boolean covers(long offset) {
    return offset < end;
  }

  private void query(long offset) throws IOException {
    runs.clear();
    long at = offset;
    for (BlockDevice.Extent extent : device.extents(offset, Math.min(QUERY_BYTES, end - offset))) {
      if (!extent.zero()) {
        runs.add(new Run(at / BLOCK_BYTES * BLOCK_BYTES, roundUp(at + extent.length())));
      }
      at += extent.length();
    }
    knownEnd = roundUp(at);
    if (knownEnd > at) {
      runs.add(new Run(knownEnd - BLOCK_BYTES, knownEnd));
    }
  }

  private static long roundUp(long offset) {
    return Math.ceilDiv(offset, BLOCK_BYTES) * BLOCK_BYTES;
  }
}
