package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;

/**
 * The blocks in which an array without clients differs from an image. Unlike a {@link
 * SnapshotDifference}, it reads all data of both sides. The image counts as zeroes beyond its end.
 *
 * <p>Threading: one thread, for one transfer.
 */
public final class ArrayDifference {
  /** The longest range whose holes are queried in one step. */
  private static final long HOLE_QUERY_BYTES = 256L << 20;

  private final Scrubbing array;
  private final SnapshotDifference.Sink sink;
  private final ByteBuffer zeroes = ByteBuffer.allocate(ImageSink.MAX_PIECE_BYTES);

  /** The offset up to which the array has been compared. */
  private long position;

  private ArrayDifference(Scrubbing array, SnapshotDifference.Sink sink) {
    this.array = array;
    this.sink = sink;
  }

  /** Passes the blocks of an image that an array lacks to a sink, which may write them there. */
  public static void transfer(MirrorArray array, ImageSource image, SnapshotDifference.Sink sink)
      throws IOException {
    array.damage().refresh();
    var difference = new ArrayDifference(array.scrubbing(), sink);
    image.transferTo(difference::accept);
    difference.expectZeroesUntil(array.scrubbing().sizeSectors() * SectorRange.SECTOR_BYTES);
  }

  private void accept(long offset, ByteBuffer piece) throws IOException {
    expectZeroesUntil(offset);
    if (piece.hasRemaining()) {
      compare(offset, piece.slice());
      position = offset + piece.remaining();
    }
    sink.progress(position);
  }

  private void expectZeroesUntil(long end) throws IOException {
    while (position < end) {
      var step = SectorRange.coveringBytes(position, Math.min(HOLE_QUERY_BYTES, end - position));
      BadBlockLog allocated = BadBlockLog.of(step).without(array.intactHoles(step));
      for (SectorRange range :
          allocated.alignedTo(BLOCK_BYTES / SectorRange.SECTOR_BYTES).ranges()) {
        for (long done = 0; done < range.lengthBytes(); done += zeroes.capacity()) {
          int length = (int) Math.min(zeroes.capacity(), range.lengthBytes() - done);
          compare(range.startBytes() + done, zeroes.slice(0, length));
          sink.progress(range.startBytes() + done + length);
        }
      }
      position += step.lengthBytes();
      sink.progress(position);
    }
  }

  private void compare(long offset, ByteBuffer wanted) throws IOException {
    BitSet differing = array.differingBlocks(offset, wanted);
    for (int from = differing.nextSetBit(0), to; from >= 0; from = differing.nextSetBit(to)) {
      boolean isZero = isZero(wanted, from);
      to = from + 1;
      while (differing.get(to) && isZero(wanted, to) == isZero) {
        to++;
      }
      int start = from * BLOCK_BYTES;
      int length = (to - from) * BLOCK_BYTES;
      if (isZero) {
        sink.zeroes(offset + start, length);
      } else {
        sink.data(offset + start, wanted.slice(start, length));
      }
    }
  }

  private static boolean isZero(ByteBuffer data, int block) {
    return BlankDiskScanner.isZero(data.slice(block * BLOCK_BYTES, BLOCK_BYTES));
  }
}
