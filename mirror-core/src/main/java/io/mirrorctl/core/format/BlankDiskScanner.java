package io.mirrorctl.core.format;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.TreeSet;
import java.util.function.LongConsumer;

/**
 * A scanner that checks whether a disk contains data of any kind. {@link #findData} reads the first
 * and the last MiB completely, and samples the allocated ranges in between. Only {@link
 * #findAnyData} proves that a disk is blank. Blocks of 0x00 bytes count as blank. Blocks of 0xFF
 * bytes also count as blank, because erased flash memory reads as 0xFF.
 */
public final class BlankDiskScanner {
  private static final long EDGE_BYTES = 1 << 20;
  private static final int STEP_BYTES = 64 << 10;
  private static final int FULL_READ_STEP_BYTES = 4 << 20;
  private static final int SAMPLE_BYTES = 4096;
  private static final int SAMPLES = 64;
  private static final int MAX_EXTENT_QUERIES = 64;

  private final BlockDevice device;
  private final AlignedReader reader;

  public BlankDiskScanner(BlockDevice device, AlignedReader reader) {
    this.device = device;
    this.reader = reader;
  }

  /** A source of the extents of a device, with the contract of {@link BlockDevice#extents}. */
  @FunctionalInterface
  public interface AllocationMap {
    List<Extent> extents(long offset, long length) throws IOException;
  }

  /** A byte range that may contain data. */
  private record ByteRange(long start, long length) {}

  /**
   * Returns the byte offset of a block that is not blank, or empty if no such block was found.
   *
   * @param from the offset before which data is ignored
   */
  public OptionalLong findData(long from) throws IOException {
    return findData(from, Math.min(device.sizeBytes(), EDGE_BYTES), device.sizeBytes());
  }

  /** Searches a range of bytes in the way that {@link #findData(long)} searches the device. */
  public OptionalLong findData(long from, long to) throws IOException {
    return findData(from, Math.min(to, from + EDGE_BYTES), to);
  }

  private OptionalLong findData(long from, long head, long end) throws IOException {
    long tail = Math.max(head, end - EDGE_BYTES);
    OptionalLong found = findIn(from, head);
    if (found.isEmpty()) {
      found = findIn(tail, end);
    }
    if (found.isPresent()) {
      return found;
    }
    for (long at : sampleOffsets(nonZeroRanges(head, tail))) {
      if (containsData(at, SAMPLE_BYTES)) {
        return OptionalLong.of(at);
      }
    }
    return OptionalLong.empty();
  }

  /**
   * Returns the byte offset of the first sector that is not blank, or empty if there is none. This
   * method reads every range that the allocation map does not report as zero.
   *
   * @param from the offset of the sector before which data is ignored
   * @param progress receives the offset up to which the device is known to be blank
   */
  public OptionalLong findAnyData(long from, AllocationMap map, LongConsumer progress)
      throws IOException {
    long size = device.sizeBytes();
    for (long at = 0; at < size; ) {
      for (Extent extent : map.extents(at, size - at)) {
        long end = Math.min(size, at + extent.length());
        at = extent.zero() ? end : Math.max(at, Math.min(from, end));
        while (at < end) {
          int length = (int) Math.min(FULL_READ_STEP_BYTES, end - at);
          OptionalLong found = firstDataSector(at, reader.read(at, length));
          if (found.isPresent()) {
            return found;
          }
          at += length;
          progress.accept(at);
        }
      }
      progress.accept(at);
    }
    return OptionalLong.empty();
  }

  private static OptionalLong firstDataSector(long offset, ByteBuffer bytes) {
    int length = isBlank(bytes) ? 0 : bytes.remaining();
    for (int at = 0; at < length; at += SectorRange.SECTOR_BYTES) {
      if (!isBlank(bytes.slice(at, Math.min(SectorRange.SECTOR_BYTES, length - at)))) {
        return OptionalLong.of(offset + at);
      }
    }
    return OptionalLong.empty();
  }

  private OptionalLong findIn(long from, long to) throws IOException {
    for (long at = from; at < to; at += STEP_BYTES) {
      if (containsData(at, (int) Math.min(STEP_BYTES, to - at))) {
        return OptionalLong.of(at);
      }
    }
    return OptionalLong.empty();
  }

  private boolean containsData(long offset, int length) throws IOException {
    return !isBlank(reader.read(offset, length));
  }

  private static boolean isBlank(ByteBuffer bytes) {
    return isZero(bytes) || isFilledWith((byte) 0xFF, bytes);
  }

  /**
   * Returns the ranges that may contain data, omitting those that the device reports as zero. If a
   * file has thousands of extents, this method stops listing them early and treats the rest of the
   * file as a single range.
   */
  private List<ByteRange> nonZeroRanges(long from, long to) throws IOException {
    var ranges = new ArrayList<ByteRange>();
    long at = from;
    for (int query = 0; at < to && query < MAX_EXTENT_QUERIES; query++) {
      for (Extent extent : device.extents(at, to - at)) {
        if (!extent.zero()) {
          ranges.add(new ByteRange(at, extent.length()));
        }
        at += extent.length();
      }
    }
    if (at < to) {
      ranges.add(new ByteRange(at, to - at));
    }
    return ranges;
  }

  /**
   * Returns the offsets to sample: the start offsets of the ranges, and evenly spaced offsets
   * across all ranges.
   */
  private static Iterable<Long> sampleOffsets(List<ByteRange> ranges) {
    var offsets = new TreeSet<Long>();
    long total = ranges.stream().mapToLong(ByteRange::length).sum();
    long distance = Math.ceilDiv(total, (long) SAMPLES);
    int rangeStride = Math.ceilDiv(ranges.size(), SAMPLES);
    long next = 0; // Relative to the start of the current range.
    for (int i = 0; i < ranges.size(); i++) {
      ByteRange range = ranges.get(i);
      if (i % rangeStride == 0) {
        offsets.add(range.start());
      }
      for (; next < range.length(); next += distance) {
        offsets.add(range.start() + next);
      }
      next -= range.length();
    }
    return offsets;
  }

  public static boolean isFilledWith(byte value, ByteBuffer bytes) {
    int last = bytes.remaining() - 1;
    return last < 0
        || (bytes.get(bytes.position()) == value
            && bytes.slice(bytes.position(), last).equals(bytes.slice(bytes.position() + 1, last)));
  }

  public static boolean isZero(ByteBuffer bytes) {
    return isFilledWith((byte) 0, bytes);
  }
}
