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
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * An adapter that converts unaligned requests into requests for whole member sectors. A partially
 * written sector is read, modified and written under the range lock. The read-modify-write is safe
 * only because no other node writes to the members.
 */
public final class SectorAlignmentAdapter {
  /** The maximum number of bytes of an unaligned request that are copied at a time. */
  private static final long COPY_PIECE_BYTES = 4L << 20;

  private final ArrayIoPath ioPath;
  private final RangeLock rangeLock;
  private final AlignedBuffers buffers = AlignedBuffers.shared();

  public SectorAlignmentAdapter(RangeLock rangeLock, ArrayIoPath ioPath) {
    this.ioPath = ioPath;
    this.rangeLock = rangeLock;
  }

  void read(long offset, ByteBuffer into) throws IOException {
    ioPath.checkRequest(offset, into.remaining());
    if (!ioPath.readsLockRanges()) {
      read(offset, into, false);
      return;
    }
    try (var hold =
        rangeLock.acquire(ioPath.readIntegrity().rangeToLock(offset, into.remaining()))) {
      if (ioPath.isAligned(offset, into.remaining())) {
        ioPath.read(offset, into, hold);
      } else {
        read(offset, into, true);
      }
    }
  }

  private void read(long offset, ByteBuffer into, boolean rangeHeld) throws IOException {
    if (ioPath.isAligned(offset, into.remaining())) {
      ioPath.read(offset, into, rangeHeld);
      return;
    }
    AlignedRangeSplitter.forEach(
        offset,
        offset + into.remaining(),
        COPY_PIECE_BYTES,
        (at, piece) -> {
          long start = ioPath.alignDown(at);
          int skip = (int) (at - start);
          ByteBuffer alignedBuffer = buffers.acquire((int) (ioPath.alignUp(at + piece) - start));
          try {
            ioPath.read(start, alignedBuffer, rangeHeld);
            into.put(alignedBuffer.position(skip).limit(skip + (int) piece));
          } finally {
            buffers.release(alignedBuffer);
          }
        });
  }

  void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    ioPath.checkRequest(offset, from.remaining());
    writePart(offset, from, durability(options));
  }

  private void writePart(long offset, ByteBuffer from, Set<WriteOption> durability)
      throws IOException {
    int length = from.remaining();
    if (length == 0) {
      return;
    }
    ioPath.readIntegrity().verifyBeforeWrite(offset, length);
    if (ioPath.isAligned(offset, length) && ioPath.write(offset, from, durability)) {
      ioPath.afterWrite(offset, length);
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
    ioPath.afterWrite(offset, length);
  }

  /** Extends an unaligned write to whole sectors by reading the surrounding data first. */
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
            false,
            durability);
  }

  /**
   * Returns the sectors that a byte range touches, rounded outward to the largest possible sector
   * size. The sector size may increase while the caller waits for the range lock, but the rounded
   * range stays valid.
   */
  public static SectorRange coveringBlocks(long offset, long length) {
    long start = alignDownToBlock(offset);
    return SectorRange.coveringBytes(start, alignUpToBlock(offset + length) - start);
  }

  private static long alignDownToBlock(long offset) {
    return offset & -MaxMemberSectorSize.MAX_BYTES;
  }

  private static long alignUpToBlock(long offset) {
    return alignDownToBlock(offset + MaxMemberSectorSize.MAX_BYTES - 1);
  }

  /** Performs an update on all sectors that the range touches; see {@link BlockDevice#update}. */
  boolean update(long offset, int length, BlockDevice.Update update, Set<WriteOption> options)
      throws IOException {
    ioPath.checkRequest(offset, length);
    ioPath.readIntegrity().verifyBeforeWrite(offset, length);
    boolean written = length > 0 && rewrite(offset, length, update, true, durability(options));
    if (written) {
      ioPath.afterWrite(offset, length);
    }
    return written;
  }

  /**
   * Reads, modifies and writes the sectors that a range touches.
   *
   * @param needsOldData whether the update reads its buffer. If not, it may replace damaged sectors
   */
  private boolean rewrite(
      long offset,
      int length,
      BlockDevice.Update update,
      boolean needsOldData,
      Set<WriteOption> durability)
      throws IOException {
    try (var hold = rangeLock.acquire(coveringBlocks(offset, length))) {
      long start = ioPath.alignDown(offset);
      int span = (int) (ioPath.alignUp(offset + length) - start);
      ByteBuffer alignedBuffer = buffers.acquire(span);
      try {
        int head = (int) (ioPath.alignUp(offset) - start);
        int tail = (int) (ioPath.alignDown(offset + length) - start);
        if (needsOldData || head >= tail) {
          ioPath.read(start, alignedBuffer, hold);
        } else {
          ioPath.read(start, alignedBuffer.slice(0, head), hold);
          ioPath.read(start + tail, alignedBuffer.slice(tail, span - tail), hold);
        }
        boolean written = update.apply(alignedBuffer.slice((int) (offset - start), length));
        if (written) {
          ioPath.writeLocked(start, alignedBuffer.position(0).limit(span), durability);
        }
        return written;
      } finally {
        buffers.release(alignedBuffer);
      }
    }
  }

  void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    ioPath.checkRequest(offset, length);
    if (options.contains(WriteOption.FAST_ONLY)
        && !ioPath.everyMemberHas(DeviceFeature.FAST_ZEROES)) {
      throw new DeviceException(
          IoFailure.NOT_SUPPORTED,
          "fast zeroing was requested, but at least one member does not support it");
    }
    Set<WriteOption> memberOptions = new HashSet<>(options);
    memberOptions.remove(WriteOption.FAST_ONLY);
    zero(offset, length, options, (start, end) -> ioPath.writeZeroes(start, end, memberOptions));
  }

  /**
   * Discards the range. Later reads return zeroes, even if the members' own discard operation does
   * not guarantee that. Zeroing keeps the members identical. In addition, clients might rely on a
   * discarded range reading as zeroes.
   */
  void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    ioPath.checkRequest(offset, length);
    zero(offset, length, options, (start, end) -> ioPath.discard(start, end, durability(options)));
  }

  /** An action that zeroes whole blocks, from the start offset to the end offset. */
  private interface ZeroOperation {
    void run(long start, long end) throws IOException;
  }

  private void zero(long offset, long length, Set<WriteOption> options, ZeroOperation zeroBlocks)
      throws IOException {
    long start = Math.min(alignUpToBlock(offset), offset + length);
    long end = Math.max(alignDownToBlock(offset + length), start);
    writePart(offset, ByteBuffer.allocate((int) (start - offset)), durability(options));
    zeroBlocks.run(start, end);
    ioPath.afterWrite(start, end - start);
    writePart(end, ByteBuffer.allocate((int) (offset + length - end)), durability(options));
  }

  /** Returns the extents of a range. Part of a sector has the state of that sector. */
  List<BlockDevice.Extent> extents(long offset, long length) throws IOException {
    ioPath.checkRequest(offset, length);
    if (ioPath.isAligned(offset, length)) {
      return ioPath.extents(offset, length);
    }
    long end = offset + length;
    long at = ioPath.alignDown(offset);
    List<BlockDevice.Extent> inside = new ArrayList<>();
    for (BlockDevice.Extent extent : ioPath.extents(at, ioPath.alignUp(end) - at)) {
      long bytes = Math.min(end, at + extent.length()) - Math.max(offset, at);
      if (bytes > 0) {
        inside.add(new BlockDevice.Extent(bytes, extent.hole(), extent.zero()));
      }
      at += extent.length();
    }
    return inside.isEmpty() ? List.of(new BlockDevice.Extent(length, false, false)) : inside;
  }

  private static Set<WriteOption> durability(Set<WriteOption> options) {
    return options.contains(WriteOption.DURABLE) ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
  }
}
