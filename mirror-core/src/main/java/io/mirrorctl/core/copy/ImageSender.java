package io.mirrorctl.core.copy;

import static io.mirrorctl.core.copy.PieceHashes.PIECE_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.hash.HashCode;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;

/**
 * Sends the verified data and the checksums of a snapshot to an {@link ImageReceiver}.
 *
 * <p>Threading: one thread, for one call. The caller keeps the readers open.
 */
public final class ImageSender {
  private static final int ENTRY_BYTES = TransferBatch.MAX_BLOCKS * BLOCK_BYTES;

  /** Ends a walk at the first change that belongs to the next turn. */
  private static final class EndOfTurn extends IOException {
    private static final long serialVersionUID = 1;
    private final long position;

    EndOfTurn(long position) {
      this.position = position;
    }
  }

  private interface Walk {
    void run(SnapshotDifference.Sink sink) throws IOException;
  }

  private final SnapshotReader target;
  private final long size;
  private final long bytesPerSecond;
  private final TransferBatch.Writer writer;
  private final Env env;
  private long dueNanos;

  /**
   * Creates a sender.
   *
   * @param bytesPerSecond the limit for the encoded batches, or 0
   */
  public ImageSender(SnapshotReader target, long bytesPerSecond, TransferBatch.Sink sink) {
    this.target = target;
    this.size = target.description().sizeBytes();
    this.bytesPerSecond = bytesPerSecond;
    this.env = target.env();
    this.dueNanos = env.ticker().read();
    this.writer =
        new TransferBatch.Writer(
            batch -> {
              sink.accept(batch);
              pause(batch.length);
            },
            bytesPerSecond == 0 ? Long.MAX_VALUE : bytesPerSecond / 4);
  }

  private void pause(long bytes) throws InterruptedIOException {
    if (bytesPerSecond == 0) {
      return;
    }
    long now = env.ticker().read();
    // Time in which nothing could be sent earns no burst.
    dueNanos = Math.max(now, dueNanos + bytes * 1_000_000_000 / bytesPerSecond);
    try {
      env.sleep(Duration.ofNanos(dueNanos - now));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while sending a snapshot");
    }
  }

  /**
   * Sends the next blocks that differ from those of another snapshot.
   *
   * @param limitBytes the most data that is sent
   * @return the position up to which all changes have been sent
   */
  public long sendChanges(SnapshotReader base, long from, long limitBytes, Duration time)
      throws IOException {
    var difference = new SnapshotDifference(base, target).toleratingDamagedBase();
    return send(sink -> difference.transferFrom(from, sink), from, size, limitBytes, time);
  }

  /** Works like {@link #sendChanges}, for the pieces that differ from the receiver's. */
  public long sendDiffering(PieceHashes known, long from, long limitBytes, Duration time)
      throws IOException {
    long end = Math.min(size, known.end());
    RangeFinder ranges = RangeFinder.union(List.of(DataRanges.of(target), known.ranges()));
    Walk walk =
        sink ->
            new Comparison(known, sink)
                .walk(offset -> ranges.next(Math.max(offset, from)), end, PIECE_BYTES, env);
    return send(walk, from, end, limitBytes, time);
  }

  private long send(Walk walk, long from, long end, long limitBytes, Duration time)
      throws IOException {
    long position = end;
    try {
      walk.run(new Turn(from, end, limitBytes, env.millis() + time.toMillis()));
    } catch (EndOfTurn e) {
      position = e.position;
    }
    writer.flush();
    return position;
  }

  /**
   * Sends the checksums that differ from those of a base, or else from those of zeroes.
   *
   * @return the digest of all checksums
   */
  public HashCode sendChecksums(Optional<SnapshotReader> base) throws IOException {
    var digest = new ManifestDigest();
    var old = new PaddedManifest(base, size);
    var own = new PaddedManifest(Optional.of(target), size);
    for (long at = 0; (at = Math.min(own.nextData(at), old.nextData(at))) < size; ) {
      int length = (int) (Math.min(size, PieceWalk.limitOfPiece(at)) - at);
      BlockChecksums wanted = own.checksums(at, length);
      digest.add(wanted);
      sendDifferent(wanted, old.checksums(at, length));
      at += length;
    }
    writer.flush();
    return digest.finish();
  }

  private void sendDifferent(BlockChecksums wanted, BlockChecksums known) throws IOException {
    for (long from = wanted.firstBlock(), to; from < wanted.endBlock(); from = to) {
      long limit = Math.min(wanted.endBlock(), from + TransferBatch.MAX_BLOCKS);
      to = from;
      while (to < limit && wanted.get(to) != known.get(to)) {
        to++;
      }
      if (to > from) {
        writer.checksums(from * BLOCK_BYTES, (int) (to - from) * BLOCK_BYTES, wanted);
      } else {
        to++;
      }
    }
  }

  /** Encodes the changes within a range, until a limit is reached. */
  private final class Turn implements SnapshotDifference.Sink {
    private final long from;
    private final long end;
    private final long endMillis;
    private long remainingBytes;
    private long zeroBytes;

    Turn(long from, long end, long limitBytes, long endMillis) {
      this.from = from;
      this.end = end;
      this.remainingBytes = limitBytes;
      this.endMillis = endMillis;
    }

    @Override
    public void data(long offset, ByteBuffer data) throws IOException {
      long last = Math.min(end, offset + data.remaining());
      for (long at = Math.max(from, offset); at < last; at += ENTRY_BYTES) {
        int length = (int) Math.min(ENTRY_BYTES, last - at);
        remainingBytes -= length;
        if (remainingBytes < 0) {
          throw new EndOfTurn(at);
        }
        progress(at);
        writer.data(at, data.slice((int) (at - offset), length), target.checksums(at, length));
      }
    }

    @Override
    public void zeroes(long offset, long length) throws IOException {
      long last = Math.min(end, offset + length);
      for (long at = Math.max(from, offset); at < last; at += ENTRY_BYTES) {
        int count = (int) Math.min(ENTRY_BYTES, last - at);
        zeroBytes += count;
        if (zeroBytes > ImageReceiver.MAX_ZERO_BYTES) {
          throw new EndOfTurn(at);
        }
        writer.zeroes(at, count);
      }
    }

    @Override
    public void progress(long offset) throws EndOfTurn {
      if (offset > from && offset < end && env.millis() >= endMillis) {
        throw new EndOfTurn(offset);
      }
    }
  }

  /** A part of the snapshot, with the numbers of its blocks that the receiver may lack. */
  private record Piece(long offset, ByteBuffer data, BitSet differing, BitSet zero) {}

  private final class Comparison extends PieceWalk<Piece> {
    private final PieceHashes known;
    private final SnapshotDifference.Sink sink;

    Comparison(PieceHashes known, SnapshotDifference.Sink sink) {
      this.known = known;
      this.sink = sink;
    }

    @Override
    Piece read(long offset, int length) throws IOException {
      var piece =
          new Piece(offset, AlignedBuffers.shared().acquire(length), new BitSet(), new BitSet());
      target.readPiece(offset, piece.data());
      for (int start = 0; start < length; start += PIECE_BYTES) {
        ByteBuffer part = piece.data().slice(start, Math.min(PIECE_BYTES, length - start));
        HashCode other = known.byOffset().get(offset + start);
        if (other != null && other.equals(PieceHashes.hash(part))) {
          continue;
        }
        for (int at = 0; at < part.limit(); at += BLOCK_BYTES) {
          boolean isZero = BlankDiskScanner.isZero(part.slice(at, BLOCK_BYTES));
          piece.zero().set((start + at) / BLOCK_BYTES, isZero);
          piece.differing().set((start + at) / BLOCK_BYTES, other != null || !isZero);
        }
      }
      return piece;
    }

    @Override
    void deliver(Piece piece) throws IOException {
      try {
        BitSet differing = piece.differing();
        for (int from = differing.nextSetBit(0), to; from >= 0; from = differing.nextSetBit(to)) {
          boolean isZero = piece.zero().get(from);
          to = from + 1;
          while (differing.get(to) && piece.zero().get(to) == isZero) {
            to++;
          }
          long offset = piece.offset() + (long) from * BLOCK_BYTES;
          int length = (to - from) * BLOCK_BYTES;
          if (isZero) {
            sink.zeroes(offset, length);
          } else {
            sink.data(offset, piece.data().slice(from * BLOCK_BYTES, length));
          }
        }
        advance(piece.offset() + piece.data().limit());
      } finally {
        AlignedBuffers.shared().release(piece.data());
      }
    }

    @Override
    void advance(long offset) throws IOException {
      sink.progress(offset);
    }
  }
}
