package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumFunction;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;

/**
 * Reads a snapshot from its copies, and passes on only what matches the manifest. It reads one copy
 * until that has a fault, and takes the affected blocks from the others. A CRC-32C can match stale
 * data, so a snapshot with such checksums is read from all its copies.
 *
 * <p>A range is skipped only if the image has a hole there <em>and</em> the manifest has the
 * checksum of zeroes. A hole alone can be damage, and a block of data can have that checksum too.
 *
 * <p>All copies stay open until the reader is closed, which keeps the snapshot from being deleted.
 *
 * <p>Threading: one thread at a time.
 */
public final class SnapshotReader implements ImageSource, AutoCloseable {
  /** A shorter hole is read together with the data around it. */
  private static final int MIN_HOLE_BYTES = 64 << 10;

  private static final int ZERO_CHECKSUM =
      BlockChecksums.ofZeroes(SectorRange.coveringBytes(0, BLOCK_BYTES)).get(0);

  /** A part of the image, with the numbers within it of the blocks that no copy has. */
  private record Piece(long offset, ByteBuffer data, BitSet missing) {
    ByteBuffer block(int index) {
      return data.slice(index * BLOCK_BYTES, BLOCK_BYTES);
    }
  }

  private interface ManifestQuery<T> {
    T run(Manifest manifest) throws IOException;
  }

  private final SnapshotId id;
  private final List<SnapshotCopy> copies;
  private final SnapshotDescription description;
  private final boolean comparesCopies;
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final DamagedSectors damage = new DamagedSectors();
  private final Env env;

  /** The offset up to which the sink has received the image. */
  private long delivered;

  /**
   * Opens the copies of a snapshot.
   *
   * @param copies the copies, the preferred one first
   * @throws ArrayException if no manifest can be read
   */
  public SnapshotReader(SnapshotId id, List<SnapshotCopy> copies, Env env) throws IOException {
    this.id = id;
    this.copies = List.copyOf(copies);
    this.env = env;
    copies.forEach(copy -> copy.open(id));
    try {
      description = query(Manifest::description);
      comparesCopies = copies.size() > 1 && !query(Manifest::isCombined);
    } catch (IOException e) {
      close();
      throw e;
    }
  }

  public SnapshotDescription description() {
    return description;
  }

  /** Returns the size of the image without its holes, or 0 if no copy reports it. */
  public long dataBytes() {
    return inOrderOfTrust().stream()
        .flatMap(copy -> copy.dataBytes().stream())
        .findFirst()
        .orElse(0L);
  }

  /** Returns the faults that have been found so far. A copy that was not needed shows none. */
  public List<CopyFault> faults() {
    return copies.stream().flatMap(copy -> copy.fault().stream()).toList();
  }

  /**
   * Passes the verified image to a sink. Call this method only once.
   *
   * @throws ArrayException if no copy of some block matches. The sink receives nothing from that
   *     piece on, but the rest is still checked, so that the message lists the extent of the damage
   */
  @Override
  public void transferTo(ImageSink sink) throws IOException {
    long size = description.sizeBytes();
    try (var pieces = new TaskWindow<Piece>(env)) {
      long zeroesEnd = 0;
      for (long offset = 0; offset < size && !isHopeless(); ) {
        long start = offset;
        if (zeroesEnd <= start) {
          zeroesEnd = endOfZeroes(start);
        }
        if (zeroesEnd - start >= MIN_HOLE_BYTES) {
          offset = Math.min(zeroesEnd, skipHole(start));
        }
        if (offset == start) {
          offset = startPiece(start, pieces);
          if (pieces.isFull()) {
            deliver(pieces.take(), sink);
          }
        } else if (offset < zeroesEnd) {
          // A long hole takes many steps, during which the sink must be able to end the transfer.
          deliverAll(pieces, sink);
          advance(offset, sink);
        }
      }
      deliverAll(pieces, sink);
    }
    if (!damage.isEmpty()) {
      throw ArrayException.failed(
          "%s cannot be read, because no available copy has the correct data of sectors %s: %s; restore any pool that is unavailable, or use another snapshot. Each of these files is a raw image, from which you can copy the other sectors"
              .formatted(id.label(), CopyFault.format(damage.ranges()), describeFaults()));
    }
    advance(size, sink);
  }

  private boolean isHopeless() {
    return !damage.isEmpty()
        && (damage.isFull() || copies.stream().noneMatch(SnapshotCopy::isReadable));
  }

  private long endOfZeroes(long offset) {
    try {
      return query(manifest -> manifest.nextNonZero(offset));
    } catch (IOException _) {
      // The search can meet different damage in each manifest, which the next piece may not need.
      return offset;
    }
  }

  private long skipHole(long offset) {
    for (SnapshotCopy copy : inOrderOfTrust()) {
      Optional<Long> end = copy.skipHole(offset);
      if (end.isPresent()) {
        return end.get();
      }
    }
    return offset;
  }

  /** Starts to read the piece at an offset, and returns its end. */
  private long startPiece(long offset, TaskWindow<Piece> pieces) throws IOException {
    long limit =
        Math.min(
            description.sizeBytes(),
            (offset / ImageSink.MAX_PIECE_BYTES + 1) * ImageSink.MAX_PIECE_BYTES);
    BlockChecksums expected = query(manifest -> manifest.checksums(offset, (int) (limit - offset)));
    long dataEnd = limit;
    while (dataEnd > offset && expected.get(dataEnd / BLOCK_BYTES - 1) == ZERO_CHECKSUM) {
      dataEnd -= BLOCK_BYTES;
    }
    long end = dataEnd > offset && limit - dataEnd >= MIN_HOLE_BYTES ? dataEnd : limit;
    pieces.start(() -> read(offset, (int) (end - offset), expected));
    return end;
  }

  private Piece read(long offset, int length, BlockChecksums expected) {
    var piece = new Piece(offset, buffers.acquire(length), new BitSet());
    piece.missing().set(0, length / BLOCK_BYTES);
    List<SnapshotCopy> unreadable = new ArrayList<>();
    List<SnapshotCopy> order = inOrderOfTrust();
    for (SnapshotCopy copy : order) {
      BitSet missing = piece.missing();
      for (int from = missing.nextSetBit(0), to; from >= 0; from = missing.nextSetBit(to)) {
        to = missing.nextClearBit(from);
        if (!readBlocks(copy, piece, from, to, expected) && !unreadable.contains(copy)) {
          unreadable.add(copy);
        }
      }
    }
    // Different sectors of the piece may be unreadable in each copy.
    for (SnapshotCopy copy : unreadable) {
      for (int block : piece.missing().stream().toArray()) {
        boolean _ = readBlocks(copy, piece, block, block + 1, expected);
      }
    }
    if (comparesCopies) {
      order.stream()
          .skip(unreadable.isEmpty() ? 1 : 0)
          .forEach(copy -> rejectAmbiguous(copy, piece, expected));
    }
    return piece;
  }

  /** Rejects the blocks of a piece for which a copy has different data that matches too. */
  private void rejectAmbiguous(SnapshotCopy copy, Piece piece, BlockChecksums expected) {
    var other = new Piece(piece.offset(), buffers.acquire(piece.data().remaining()), new BitSet());
    try {
      boolean isRead = copy.read(other.offset(), other.data());
      for (int index = 0; index < other.data().remaining() / BLOCK_BYTES; index++) {
        long block = piece.offset() / BLOCK_BYTES + index;
        if ((isRead || copy.read(block * BLOCK_BYTES, other.block(index)))
            && !piece.missing().get(index)
            && !other.block(index).equals(piece.block(index))
            && ChecksumFunction.matches(expected.get(block), other.block(index))) {
          piece.missing().set(index);
          copy.report(
              new IOException(
                  "it differs from another copy, and the checksums do not show which one is correct"));
        }
      }
    } finally {
      buffers.release(other.data());
    }
  }

  /** Reads and verifies blocks of a piece, and returns false after an I/O error. */
  private static boolean readBlocks(
      SnapshotCopy copy, Piece piece, int from, int to, BlockChecksums expected) {
    long offset = piece.offset() + (long) from * BLOCK_BYTES;
    ByteBuffer data = piece.data().slice(from * BLOCK_BYTES, (to - from) * BLOCK_BYTES);
    if (!copy.read(offset, data)) {
      return false;
    }
    for (int index = from; index < to; index++) {
      long block = piece.offset() / BLOCK_BYTES + index;
      if (ChecksumFunction.matches(expected.get(block), piece.block(index))) {
        piece.missing().clear(index);
      } else {
        copy.reportDamage(SectorRange.coveringBytes(block * BLOCK_BYTES, BLOCK_BYTES));
      }
    }
    return true;
  }

  private void deliverAll(TaskWindow<Piece> pieces, ImageSink sink) throws IOException {
    while (!pieces.isEmpty()) {
      deliver(pieces.take(), sink);
    }
  }

  private void deliver(Piece piece, ImageSink sink) throws IOException {
    try {
      piece.missing().stream()
          .mapToLong(index -> piece.offset() + (long) index * BLOCK_BYTES)
          .forEach(offset -> damage.add(SectorRange.coveringBytes(offset, BLOCK_BYTES)));
      if (damage.isEmpty()) {
        delivered = piece.offset() + piece.data().remaining();
        sink.accept(piece.offset(), piece.data().duplicate());
      } else {
        sink.advanceTo(delivered);
      }
    } finally {
      buffers.release(piece.data());
    }
  }

  private void advance(long offset, ImageSink sink) throws IOException {
    delivered = damage.isEmpty() ? offset : delivered;
    sink.advanceTo(delivered);
  }

  /** Answers a query from the first manifest in which the needed part is intact. */
  private <T> T query(ManifestQuery<T> query) throws IOException {
    for (SnapshotCopy copy : inOrderOfTrust()) {
      Optional<Manifest> manifest = copy.manifest();
      try {
        if (manifest.isPresent()) {
          return query.run(manifest.get());
        }
      } catch (IOException e) {
        copy.report(e);
      }
    }
    throw ArrayException.failed(
        "%s cannot be verified, because no copy of its manifest can be read: %s; restore any pool that is unavailable, or use another snapshot"
            .formatted(id.label(), describeFaults()));
  }

  private List<SnapshotCopy> inOrderOfTrust() {
    List<SnapshotCopy> trusted = new ArrayList<>();
    List<SnapshotCopy> faulty = new ArrayList<>();
    for (SnapshotCopy copy : copies) {
      (copy.hasFault() ? faulty : trusted).add(copy);
    }
    trusted.addAll(faulty);
    return trusted;
  }

  private String describeFaults() {
    return faults().stream().map(CopyFault::describe).collect(Collectors.joining(", and "));
  }

  @Override
  public void close() {
    copies.forEach(SnapshotCopy::close);
  }
}
