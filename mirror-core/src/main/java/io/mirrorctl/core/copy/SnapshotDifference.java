package io.mirrorctl.core.copy;

import static com.google.common.base.Preconditions.checkArgument;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * The changes that turn one snapshot, the <em>base</em>, into another, the <em>target</em>. It
 * reads and verifies the {@link ChangedRanges} in both, and passes on the blocks whose bytes
 * differ. Either snapshot can be the older or the larger one, and each counts as zeroes beyond its
 * end.
 *
 * <p>Threading: any thread. The caller keeps the readers open, and closes them.
 */
public final class SnapshotDifference {
  /** The receiver of the changes, whose offsets ascend. An exception ends the transfer. */
  public interface Sink {
    /** Receives up to 1 MiB of the target, which is valid only during the call. */
    void data(long offset, ByteBuffer data) throws IOException;

    /** Receives a range of up to 1 MiB in which only the target is all zeroes. */
    void zeroes(long offset, long length) throws IOException;

    /** Reports that all changes before an offset have been passed on. */
    default void progress(long offset) throws IOException {}
  }

  private enum Change {
    NONE,
    DATA,
    ZEROES
  }

  private record Piece(long offset, ByteBuffer data, List<Change> units) {}

  private static final ByteBuffer ZERO_BLOCK = ByteBuffer.allocate(BLOCK_BYTES).asReadOnlyBuffer();

  private final SnapshotReader base;
  private final SnapshotReader target;
  private final boolean needsBase;
  private final AlignedBuffers buffers = AlignedBuffers.shared();

  public SnapshotDifference(SnapshotReader base, SnapshotReader target) {
    this(base, target, true);
  }

  private SnapshotDifference(SnapshotReader base, SnapshotReader target, boolean needsBase) {
    this.base = base;
    this.target = target;
    this.needsBase = needsBase;
  }

  /** Returns a difference in which a piece that cannot be read from the base counts as changed. */
  public SnapshotDifference toleratingDamagedBase() {
    return new SnapshotDifference(base, target, false);
  }

  /** Works like {@link #transferTo(int, Sink)}, with units of 4096 bytes. */
  public void transferTo(Sink sink) throws IOException {
    transferTo(BLOCK_BYTES, sink);
  }

  /**
   * Passes each aligned unit that differs to a sink, on the calling thread. The last unit ends with
   * the larger snapshot. Each call reads the snapshots again.
   *
   * @param unitBytes a power of two from 4 KiB to 1 MiB
   * @throws ArrayException if either snapshot has no correct copy of a block that is needed
   */
  public void transferTo(int unitBytes, Sink sink) throws IOException {
    checkArgument(
        Integer.bitCount(unitBytes) == 1
            && unitBytes >= BLOCK_BYTES
            && unitBytes <= ImageSink.MAX_PIECE_BYTES,
        "a unit cannot have %s bytes",
        unitBytes);
    transfer(0, unitBytes, sink);
  }

  /** Works like {@link #transferTo(Sink)}, for the changes from a block on. */
  void transferFrom(long from, Sink sink) throws IOException {
    transfer(from, BLOCK_BYTES, sink);
  }

  private void transfer(long from, int unitBytes, Sink sink) throws IOException {
    long size = Math.max(target.description().sizeBytes(), base.description().sizeBytes());
    RangeFinder ranges = candidates();
    new Comparison(unitBytes, sink)
        .walk(offset -> ranges.next(Math.max(offset, from)), size, unitBytes, target.env());
    sink.progress(size);
  }

  private RangeFinder candidates() {

    RangeFinder allData = RangeFinder.union(List.of(DataRanges.of(base), DataRanges.of(target)));
    return ChangedRanges.between(base, target, allData);
  }

  private boolean readBase(long offset, ByteBuffer into) throws IOException {
    try {
      readPadded(base, offset, into);
      return true;
    } catch (ArrayException e) {
      if (needsBase) {
        throw e;
      }
      return false;
    }
  }

  private static void readPadded(SnapshotReader snapshot, long offset, ByteBuffer into)
      throws IOException {
    int stored = Math.clamp(snapshot.description().sizeBytes() - offset, 0, into.limit());
    if (stored > 0) {
      snapshot.readPiece(offset, into.slice(0, stored));
    }
    for (int at = stored; at < into.limit(); at += BLOCK_BYTES) {
      into.put(at, ZERO_BLOCK, 0, BLOCK_BYTES);
    }
  }

  private final class Comparison extends PieceWalk<Piece> {
    private final int unitBytes;
    private final Sink sink;

    Comparison(int unitBytes, Sink sink) {
      this.unitBytes = unitBytes;
      this.sink = sink;
    }

    @Override
    Piece read(long offset, int length) throws IOException {
      ByteBuffer data = buffers.acquire(length);
      ByteBuffer old = buffers.acquire(length);
      try {
        readPadded(target, offset, data);
        boolean hasOld = readBase(offset, old);
        List<Change> units = new ArrayList<>();
        for (int at = 0; at < length; at += unitBytes) {
          ByteBuffer unit = data.slice(at, Math.min(unitBytes, length - at));
          Change change = BlankDiskScanner.isZero(unit) ? Change.ZEROES : Change.DATA;
          boolean isEqual = hasOld && unit.equals(old.slice(at, unit.limit()));
          units.add(isEqual ? Change.NONE : change);
        }
        return new Piece(offset, data, units);
      } catch (IOException e) {
        buffers.release(data);
        throw e;
      } finally {
        buffers.release(old);
      }
    }

    @Override
    void deliver(Piece piece) throws IOException {
      try {
        List<Change> units = piece.units();
        for (int from = 0, to = 0; from < units.size(); from = to) {
          while (to < units.size() && units.get(to) == units.get(from)) {
            to++;
          }
          int start = from * unitBytes;
          int length = Math.min(to * unitBytes, piece.data().limit()) - start;
          switch (units.get(from)) {
            case DATA -> sink.data(piece.offset() + start, piece.data().slice(start, length));
            case ZEROES -> sink.zeroes(piece.offset() + start, length);
            case NONE -> {}
          }
        }
        advance(piece.offset() + piece.data().limit());
      } finally {
        buffers.release(piece.data());
      }
    }

    @Override
    void advance(long offset) throws IOException {
      sink.progress(offset);
    }
  }
}
