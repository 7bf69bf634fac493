package io.mirrorctl.cli.command.disk;

import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A reader for the data area of one member, addressed by offsets in the array.
 *
 * <p>Threading: {@link #read} may be called from any thread, but {@link #zeroesFrom} must always be
 * called from the same thread.
 */
final class MemberDataReader {
  private static final int SECTOR = SectorRange.SECTOR_BYTES;
  private static final long MAX_EXTENT_QUERY_BYTES = 1L << 40;

  /**
   * The number of unreadable blocks after which the disk is considered to be failing. After this
   * limit is reached, the reader no longer tries to find the individual blocks that caused a read
   * error.
   */
  private static final int MAX_SINGLE_BLOCK_FAILURES = 4096;

  private static final int COARSE_BYTES = 64 << 10;

  private final BlockDevice device;
  private final long dataOffset;

  /**
   * The byte ranges of the device that are in the bad-block log. Not modified after construction.
   */
  private final RangeSet<Long> bad = TreeRangeSet.create();

  private final AtomicInteger failures = new AtomicInteger();
  private long extentEnd;
  private boolean extentIsZero;

  /**
   * Creates a reader.
   *
   * @param dataOffsetSectors the position of array sector 0 on the device
   * @param badBlocks the sectors that must not be read
   */
  MemberDataReader(BlockDevice device, long dataOffsetSectors, BadBlockLog badBlocks) {
    this.device = device;
    this.dataOffset = dataOffsetSectors * SECTOR;
    badBlocks
        .ranges()
        .forEach(
            sectors -> bad.add(Range.closedOpen(sectors.startBytes(), sectors.end() * SECTOR)));
  }

  /**
   * Returns the maximum length of one read in bytes, leaving room to align both ends to device
   * blocks.
   */
  int maxReadBytes() {
    BlockSpan span = span(0, SECTOR);
    return Math.min(AlignedBuffers.MAX_BUFFER_BYTES, device.blockSizes().maximum())
        - 2 * span.block();
  }

  /**
   * Returns how many consecutive bytes, starting at offset {@code from}, are known to be zero. This
   * method does not read the bytes.
   *
   * @param from the array offset in bytes; must not be less than in the previous call
   */
  long zeroesFrom(long from, long end) throws IOException {
    while (from + dataOffset >= extentEnd) {
      queryExtents(from, end);
    }
    if (!extentIsZero) {
      return 0;
    }
    long zeroes = Math.min(end, extentEnd - dataOffset) - from;
    RangeSet<Long> within =
        bad.subRangeSet(Range.closedOpen(from + dataOffset, from + dataOffset + zeroes));
    return within.isEmpty() ? zeroes : within.span().lowerEndpoint() - dataOffset - from;
  }

  private void queryExtents(long from, long end) throws IOException {
    BlockSpan span = span(from, Math.min(end - from, MAX_EXTENT_QUERY_BYTES));
    extentEnd = span.start();
    extentIsZero = true;
    for (Extent extent : device.extents(span.start(), span.length())) {
      if (extentEnd > span.start() && extent.zero() != extentIsZero) {
        break;
      }
      extentIsZero = extent.zero();
      extentEnd += extent.length();
    }
    // The extent ends within one device block, so the block must be read.
    if (extentEnd <= from + dataOffset) {
      extentIsZero = false;
      extentEnd = from + dataOffset + 1;
    }
  }

  /**
   * Reads a byte range of the array into a pooled buffer, and records which sectors are unreadable.
   *
   * @throws IOException if the whole device fails
   */
  Piece read(long from, int length) throws IOException {
    BlockSpan span = span(from, length);
    ByteBuffer buffer = AlignedBuffers.shared().acquire(Math.toIntExact(span.length()));
    try {
      int skipped = (int) (from + dataOffset - span.start());
      var piece = new Piece(buffer, buffer.slice(skipped, length), new BitSet(), new BitSet());
      long first = from + dataOffset;
      for (Range<Long> range :
          bad.subRangeSet(Range.closedOpen(first, first + length)).asRanges()) {
        piece
            .bad()
            .set(
                (int) ((range.lowerEndpoint() - first) / SECTOR),
                (int) ((range.upperEndpoint() - first) / SECTOR));
      }
      read(new AlignedRead(piece, skipped, span), 0, Math.toIntExact(span.length()));
      return piece;
    } catch (IOException | RuntimeException e) {
      AlignedBuffers.shared().release(buffer);
      throw e;
    }
  }

  /**
   * A read of whole device blocks that supplies the data for one {@code Piece}. The component
   * {@code skipped} is the offset of the requested data within the first block, in bytes.
   */
  private record AlignedRead(Piece piece, int skipped, BlockSpan span) {}

  /**
   * Reads a range of whole blocks. If the read fails, this method bisects the range to find the
   * unreadable blocks.
   */
  private void read(AlignedRead part, int at, int length) throws IOException {
    BlockSpan span = part.span();
    long deviceOffset = span.start() + at;
    Range<Long> bytes = Range.closedOpen(deviceOffset, deviceOffset + length);
    if (bad.encloses(bytes)) {
      return;
    }
    int smallest = failures.get() < MAX_SINGLE_BLOCK_FAILURES ? span.block() : COARSE_BYTES;
    boolean canSplit = length > smallest;
    if (!canSplit || !bad.intersects(bytes)) {
      try {
        device.read(deviceOffset, part.piece().buffer().slice(at, length));
        return;
      } catch (DeviceException e) {
        if (e.failure() != IoFailure.MEDIUM) {
          throw e;
        }
      }
    }
    if (canSplit) {
      int half = Math.ceilDiv(length / span.block(), 2) * span.block();
      read(part, at, half);
      read(part, at + half, length - half);
      return;
    }
    failures.incrementAndGet();
    int sectors = part.piece().data().remaining() / SECTOR;
    int first = Math.max(0, Math.floorDiv(at - part.skipped(), SECTOR));
    int end = Math.min(sectors, Math.ceilDiv(at + length - part.skipped(), SECTOR));
    part.piece().failed().set(Math.min(first, end), end);
  }

  private BlockSpan span(long from, long length) {
    int block = device.blockSizes().minimum();
    long start = (from + dataOffset) / block * block;
    long end = Math.ceilDiv(from + dataOffset + length, (long) block) * block;
    return new BlockSpan(start, Math.min(end, device.sizeBytes()) - start, block);
  }

  /** A byte range that consists of whole device blocks. */
  private record BlockSpan(long start, long length, int block) {}

  /**
   * The result of reading one byte range of the array from this member.
   *
   * @param buffer the pooled buffer, which must be released
   * @param data the requested bytes
   * @param failed the sectors of the range that the device cannot read
   * @param bad the sectors of the range that are in the bad-block log
   */
  record Piece(ByteBuffer buffer, ByteBuffer data, BitSet failed, BitSet bad) {

    /** Returns whether this result contains the member's valid data for this sector. */
    boolean hasData(int sector) {
      return !failed.get(sector) && !bad.get(sector);
    }

    /** Returns the bytes of one sector. */
    ByteBuffer sector(int sector) {
      return data.slice(sector * SECTOR, SECTOR);
    }

    void release() {
      AlignedBuffers.shared().release(buffer);
    }
  }
}
