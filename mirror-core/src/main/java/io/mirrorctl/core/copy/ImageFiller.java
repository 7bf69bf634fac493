package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostWriteReporter;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.ManifestWriter;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;

/**
 * Turns a partial image into a copy of a snapshot. It compares the image with the verified data,
 * and writes only the blocks that differ, so the others stay shared with the image's base.
 *
 * <p>Threading: one thread at a time. The caller keeps the readers and devices open.
 */
public final class ImageFiller {
  /** The smallest limit with which {@link #fill} works. */
  public static final long MIN_LIMIT_BYTES = 2L * ImageSink.MAX_PIECE_BYTES;

  private static final ByteBuffer ZERO_BLOCK = ByteBuffer.allocate(BLOCK_BYTES).asReadOnlyBuffer();

  /** Sets the speed and the duration of one call of {@link #fill}. */
  @FunctionalInterface
  public interface Pace {
    /** Pauses after some data has been compared, and returns whether to continue. */
    boolean after(long bytes) throws IOException;
  }

  private record Piece(long offset, int length, long writtenBytes) {}

  private enum Change {
    NONE,
    DATA,
    ZEROES
  }

  private final SnapshotReader target;
  private final BlockDevice image;
  private final long size;
  private final AlignedBuffers buffers = AlignedBuffers.shared();

  public ImageFiller(SnapshotReader target, BlockDevice image) {
    this.target = target;
    this.image = image;
    this.size = target.description().sizeBytes();
  }

  /**
   * Corrects the next part of the image, reads it back, and makes it durable.
   *
   * @param base the snapshot whose data the image has. Without one, all data is compared
   * @param limitBytes the most that is written
   * @return the position up to which the image is correct, which is its size at the end
   */
  public long fill(Optional<SnapshotReader> base, long from, long limitBytes, Pace pace)
      throws IOException {
    var losses = new LostWriteReporter(image);
    RangeFinder allData =
        RangeFinder.union(List.of(DataRanges.of(target), RangeFinder.dataOf(image, size)));
    RangeFinder ranges =
        base.map(one -> ChangedRanges.between(one, target, allData)).orElse(allData);
    var walk = new Correction(from, limitBytes, pace);
    walk.walk(offset -> ranges.next(Math.max(offset, from)), size, BLOCK_BYTES, target.env());
    losses.flush();
    return walk.wasStopped ? walk.position : size;
  }

  /** Writes the snapshot's manifest, and reads it back. The image must be complete. */
  public void writeManifest(BlockDevice file) throws IOException {
    ChecksumKind kind = target.isCombined() ? ChecksumKind.COMBINED : ChecksumKind.CRC32C;
    var writer = new ManifestWriter(file, target.description(), kind);
    for (long at = 0; at < size; ) {
      long offset = at;
      long data = target.query(manifest -> manifest.nextNonZero(offset));
      writer.appendZeroes((data - offset) / BLOCK_BYTES);
      at = Math.min(size, PieceWalk.limitOfPiece(data));
      writer.append(target.checksums(data, (int) (at - data)));
    }
    writer.finish();
    Manifest stored = ManifestReceiver.verify(file);
    if (target.query(origin -> origin.nextDifference(stored, 0)) < size) {
      throw notStored(file);
    }
  }

  static IOException notStored(BlockDevice file) {
    return new DeviceException(
            IoFailure.MEDIUM, file.name() + " has not stored what was written; check its disk")
        .selfExplanatory();
  }

  private final class Correction extends PieceWalk<Piece> {
    private final long limitBytes;
    private final Pace pace;
    private long position;
    private long writtenBytes;
    private boolean mayContinue = true;
    private boolean wasStopped;

    Correction(long from, long limitBytes, Pace pace) {
      this.position = from;
      this.limitBytes = limitBytes;
      this.pace = pace;
    }

    @Override
    int maxInFlight() {
      return Math.clamp(limitBytes / MIN_LIMIT_BYTES, 1, TaskWindow.MAX_IN_FLIGHT);
    }

    @Override
    boolean isHopeless() {
      long inFlight = (long) maxInFlight() * ImageSink.MAX_PIECE_BYTES;
      wasStopped = !mayContinue || writtenBytes + inFlight > limitBytes;
      return wasStopped;
    }

    @Override
    Piece read(long offset, int length) throws IOException {
      ByteBuffer wanted = buffers.acquire(length);
      ByteBuffer found = buffers.acquire(length);
      try {
        target.readPiece(offset, wanted);
        boolean isRead = tryRead(offset, found);
        if (isRead && found.equals(wanted)) {
          return new Piece(offset, length, 0);
        }
        long written = writeChanges(offset, wanted, isRead ? Optional.of(found) : Optional.empty());
        if (!tryRead(offset, found) || !found.equals(wanted)) {
          throw notStored(image);
        }
        return new Piece(offset, length, written);
      } finally {
        buffers.release(wanted);
        buffers.release(found);
      }
    }

    /** Returns false if a sector is unreadable, which the image can have from a damaged base. */
    private boolean tryRead(long offset, ByteBuffer into) throws IOException {
      try {
        image.read(offset, into.duplicate());
        return true;
      } catch (DeviceException e) {
        if (e.failure() != IoFailure.MEDIUM) {
          throw e;
        }
        return false;
      }
    }

    private long writeChanges(long offset, ByteBuffer wanted, Optional<ByteBuffer> found)
        throws IOException {
      long written = 0;
      for (int from = 0, to = 0; from < wanted.limit(); from = to) {
        Change change = changeAt(from, wanted, found);
        do {
          to += BLOCK_BYTES;
        } while (to < wanted.limit() && changeAt(to, wanted, found) == change);
        switch (change) {
          case DATA -> {
            image.write(offset + from, wanted.slice(from, to - from));
            written += to - from;
          }
          case ZEROES -> image.writeZeroes(offset + from, to - from, WriteOption.NONE);
          case NONE -> {}
        }
      }
      return written;
    }

    private static Change changeAt(int at, ByteBuffer wanted, Optional<ByteBuffer> found) {
      ByteBuffer block = wanted.slice(at, BLOCK_BYTES);
      if (found.filter(data -> data.slice(at, BLOCK_BYTES).equals(block)).isPresent()) {
        return Change.NONE;
      }
      return block.equals(ZERO_BLOCK) ? Change.ZEROES : Change.DATA;
    }

    @Override
    void deliver(Piece piece) throws IOException {
      writtenBytes += piece.writtenBytes();
      position = piece.offset() + piece.length();
      mayContinue &= pace.after(piece.length());
    }

    @Override
    void advance(long offset) throws IOException {
      position = offset;
      mayContinue &= pace.after(0);
    }
  }
}
