package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.pool.Manifest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;

/**
 * Verifies every copy of a series of snapshots. It reads all data of the first snapshot. Of each
 * later one, it reads the manifests, the {@link ChangedRanges}, and the pieces that had a fault in
 * the previous snapshot, with which it may share the damaged blocks.
 *
 * <p>Threading: one thread at a time.
 */
public final class SnapshotVerifier implements AutoCloseable {
  private static final int PIECE_BYTES = ImageSink.MAX_PIECE_BYTES;

  /** A check reads few pieces at a time, so that it leaves most of a disk's queue to clients. */
  private static final int MAX_IN_FLIGHT = 2;

  /** The receiver of the position in the current image. An exception ends the check. */
  @FunctionalInterface
  public interface Progress {
    void report(long offset) throws IOException;
  }

  /**
   * The outcome for one snapshot. Each {@link SnapshotCopy} has its own faults.
   *
   * @param readable whether the copies together have every block
   * @param checkedBytes the data that was read from each copy
   */
  public record Verdict(boolean readable, long checkedBytes) {}

  private record Piece(long offset, int length, boolean intact, boolean readable) {}

  private final AlignedBuffers buffers = AlignedBuffers.shared();

  /** The last complete pass, whose snapshot stays open. */
  private Optional<Pass> previous = Optional.empty();

  /**
   * Verifies the next snapshot, and takes over the closing of its reader.
   *
   * @throws io.mirrorctl.core.array.ArrayException if a part of the manifest is unreadable in all
   *     copies
   */
  public Verdict verify(SnapshotReader snapshot, Progress progress) throws IOException {
    var pass = new Pass(snapshot, progress);
    try {
      for (SnapshotCopy copy : snapshot.readableCopies()) {
        verifyManifest(copy, progress);
      }
      pass.walk(
          rangesOf(snapshot), snapshot.description().sizeBytes(), BLOCK_BYTES, snapshot.env());
    } catch (IOException | RuntimeException e) {
      snapshot.close();
      throw e;
    }
    close();
    previous = Optional.of(pass);
    return new Verdict(pass.readable && !pass.isHopeless(), pass.checkedBytes);
  }

  private static void verifyManifest(SnapshotCopy copy, Progress progress) throws IOException {
    Optional<Manifest> manifest = copy.manifest();
    for (long at = 0; manifest.isPresent() && at < manifest.get().description().sizeBytes(); ) {
      progress.report(0);
      try {
        at = manifest.get().verifyPages(at);
      } catch (IOException e) {
        copy.report(e);
        return;
      }
    }
  }

  private RangeFinder rangesOf(SnapshotReader snapshot) {
    RangeFinder allData = DataRanges.ofEveryCopy(snapshot);
    return previous
        .filter(last -> snapshot.readableCopies().stream().allMatch(last::hasCoveredPoolOf))
        .map(last ->
            RangeFinder.union(
                List.of(ChangedRanges.between(last.snapshot, snapshot, allData), last::nextFault)))
        .orElse(allData);
  }

  @Override
  public void close() {
    previous.ifPresent(last -> last.snapshot.close());
    previous = Optional.empty();
  }

  private final class Pass extends PieceWalk<Piece> {
    private final SnapshotReader snapshot;
    private final Progress progress;
    private final BitSet faultyPieces = new BitSet();
    private boolean readable = true;
    private long checkedBytes;

    Pass(SnapshotReader snapshot, Progress progress) {
      this.snapshot = snapshot;
      this.progress = progress;
    }

    boolean hasCoveredPoolOf(SnapshotCopy copy) {
      return snapshot.readableCopies().stream().anyMatch(copy::isInPoolOf);
    }

    RangeFinder.Run nextFault(long offset) {
      long piece = faultyPieces.nextSetBit((int) (offset / PIECE_BYTES));
      return piece < 0
          ? RangeFinder.Run.END
          : new RangeFinder.Run(piece * PIECE_BYTES, (piece + 1) * PIECE_BYTES).from(offset);
    }

    @Override
    Piece read(long offset, int length) throws IOException {
      ByteBuffer first = buffers.acquire(length);
      ByteBuffer other = buffers.acquire(length);
      try {
        List<SnapshotCopy> copies = snapshot.readableCopies();
        int matching = 0;
        for (SnapshotCopy copy : copies) {
          if (!snapshot.readFrom(copy, offset, matching == 0 ? first : other)) {
            continue;
          }
          if (matching == 0 || first.equals(other)) {
            matching++;
          } else {
            snapshot.reportAmbiguity();
          }
        }
        boolean intact = matching == copies.size();
        return new Piece(offset, length, intact, intact || snapshot.canRead(offset, first));
      } finally {
        buffers.release(first);
        buffers.release(other);
      }
    }

    @Override
    void deliver(Piece piece) throws IOException {
      if (!piece.intact()) {
        faultyPieces.set((int) (piece.offset() / PIECE_BYTES));
      }
      readable &= piece.readable();
      checkedBytes += piece.length();
      advance(piece.offset() + piece.length());
    }

    @Override
    void advance(long offset) throws IOException {
      progress.report(offset);
    }

    @Override
    boolean isHopeless() {
      return snapshot.readableCopies().isEmpty();
    }

    @Override
    int maxInFlight() {
      return MAX_IN_FLIGHT;
    }
  }
}
