package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.AlignedRangeSplitter;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * An adapter that converts unaligned requests into requests for whole member sectors. A partially
 * written sector is read, modified and written under the range lock. The read-modify-write is safe
 * only because no other node writes to the members.
 */
public final class SectorAlignmentAdapter {
  /** The size of the pieces in which unaligned requests are copied. */
  private static final long COPY_PIECE_BYTES = 4L << 20;

  private final ArrayIoPath data;
  private final RangeLock ranges;
  private final AlignedBuffers buffers = AlignedBuffers.shared();

  public SectorAlignmentAdapter(RangeLock ranges, ArrayIoPath data) {
    this.data = data;
    this.ranges = ranges;
  }

  void read(long offset, ByteBuffer into) throws IOException {
    data.checkRequest(offset, into.remaining());
    if (!data.readsHoldRanges()) {
      read(offset, into, false);
      return;
    }
    try (var hold = ranges.acquire(data.verifier().toHold(offset, into.remaining()))) {
      if (data.isAligned(offset, into.remaining())) {
        data.read(offset, into, hold);
      } else {
        read(offset, into, true);
      }
    }
  }

  private void read(long offset, ByteBuffer into, boolean rangeHeld) throws IOException {
    if (data.isAligned(offset, into.remaining())) {
      data.read(offset, into, rangeHeld);
      return;
    }
    AlignedRangeSplitter.forEach(
        offset,
        offset + into.remaining(),
        COPY_PIECE_BYTES,
        (at, piece) -> {
          long start = data.alignDown(at);
          int skip = (int) (at - start);
          ByteBuffer around = buffers.acquire((int) (data.alignUp(at + piece) - start));
          try {
            data.read(start, around, rangeHeld);
            into.put(around.position(skip).limit(skip + (int) piece));
          } finally {
            buffers.release(around);
          }
        });
  }

  void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    data.checkRequest(offset, from.remaining());
    writePart(offset, from, durability(options));
  }

  private void writePart(long offset, ByteBuffer from, Set<WriteOption> durability)
      throws IOException {
    int length = from.remaining();
    if (length == 0) {
      return;
    }
    data.guard().verifyBeforeWrite(offset, length);
    if (data.isAligned(offset, length) && data.write(offset, from, durability)) {
      return;
    }
    int start = from.position();
    AlignedRangeSplitter.forEach(
        offset,
        offset + length,
        COPY_PIECE_BYTES,
        (at, piece) ->
            readModifyWrite(at, from.slice(start + (int) (at - offset), (int) piece), durability));
    from.position(from.limit());
  }

  /** Reads the partially written sectors first, so that only whole sectors are written. */
  private void readModifyWrite(long offset, ByteBuffer from, Set<WriteOption> durability)
      throws IOException {
    boolean _ =
        rewrite(
            offset,
            from.remaining(),
            held -> {
              held.put(from);
              return true;
            },
            durability);
  }

  /**
   * Returns the sectors that a byte range touches, rounded outward to the largest possible sector
   * size. The sector size may increase while the caller waits for the range lock, but the rounded
   * range stays valid.
   */
  public static SectorRange blocks(long offset, long length) {
    long start = blockDown(offset);
    return SectorRange.coveringBytes(start, blockUp(offset + length) - start);
  }

  private static long blockDown(long offset) {
    return offset & -MaxMemberSectorSize.MAX_BYTES;
  }

  private static long blockUp(long offset) {
    return blockDown(offset + MaxMemberSectorSize.MAX_BYTES - 1);
  }

  /** Performs an update on all sectors that the range touches; see {@link BlockDevice#update}. */
  boolean update(long offset, int length, BlockDevice.Update update, Set<WriteOption> options)
      throws IOException {
    data.checkRequest(offset, length);
    data.guard().verifyBeforeWrite(offset, length);
    return length > 0 && rewrite(offset, length, update, durability(options));
  }

  private boolean rewrite(
      long offset, int length, BlockDevice.Update update, Set<WriteOption> durability)
      throws IOException {
    try (var hold = ranges.acquire(blocks(offset, length))) {
      long start = data.alignDown(offset);
      int span = (int) (data.alignUp(offset + length) - start);
      ByteBuffer around = buffers.acquire(span);
      try {
        data.read(start, around, hold);
        boolean written = update.apply(around.slice((int) (offset - start), length));
        if (written) {
          data.writeHeld(start, around.position(0).limit(span), durability);
        }
        return written;
      } finally {
        buffers.release(around);
      }
    }
  }

  void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    data.checkRequest(offset, length);
    if (options.contains(WriteOption.FAST_ONLY)
        && !data.everyMemberHas(DeviceFeature.FAST_ZEROES)) {
      throw new DeviceException(IoFailure.NOT_SUPPORTED, "a member does not support fast zeroing");
    }
    Set<WriteOption> each = new HashSet<>(options);
    each.remove(WriteOption.FAST_ONLY);
    zero(offset, length, options, (start, end) -> data.writeZeroes(start, end, each));
  }

  /**
   * Discards the range and ensures that later reads return zeroes, regardless of what the members
   * currently support. Zeroing keeps the members identical. In addition, clients might rely on a
   * discarded range reading as zeroes.
   */
  void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    data.checkRequest(offset, length);
    zero(offset, length, options, (start, end) -> data.discard(start, end, durability(options)));
  }

  /** An action that zeroes whole blocks, from the start offset to the end offset. */
  private interface Zeroing {
    void run(long start, long end) throws IOException;
  }

  private void zero(long offset, long length, Set<WriteOption> options, Zeroing whole)
      throws IOException {
    long start = Math.min(blockUp(offset), offset + length);
    long end = Math.max(blockDown(offset + length), start);
    writePart(offset, ByteBuffer.allocate((int) (start - offset)), durability(options));
    whole.run(start, end);
    writePart(end, ByteBuffer.allocate((int) (offset + length - end)), durability(options));
  }

  /** Returns the extents of a range. An unaligned range is reported as a single data extent. */
  List<BlockDevice.Extent> extents(long offset, long length) throws IOException {
    data.checkRequest(offset, length);
    return data.isAligned(offset, length)
        ? data.extents(offset, length)
        : List.of(new BlockDevice.Extent(length, false, false));
  }

  private static Set<WriteOption> durability(Set<WriteOption> options) {
    return options.contains(WriteOption.DURABLE) ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
  }
}
