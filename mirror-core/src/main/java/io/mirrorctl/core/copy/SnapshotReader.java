package io.mirrorctl.core.copy;

import static com.google.common.base.Preconditions.checkArgument;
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
 * <p>All copies stay open until the reader is closed, which keeps the snapshot from being deleted.
 *
 * <p>Threading: thread-safe.
 */
public final class SnapshotReader implements ImageSource, AutoCloseable {
  /** A part of the image, with the numbers within it of the blocks that no copy has. */
  private record Piece(long offset, ByteBuffer data, BitSet missing) {
    static Piece unread(long offset, ByteBuffer data) {
      var piece = new Piece(offset, data, new BitSet());
      piece.missing().set(0, data.remaining() / BLOCK_BYTES);
      return piece;
    }

    ByteBuffer block(int index) {
      return data.slice(index * BLOCK_BYTES, BLOCK_BYTES);
    }

    void addMissingTo(DamagedSectors damage) {
      missing.stream()
          .mapToLong(index -> offset + (long) index * BLOCK_BYTES)
          .forEach(start -> damage.add(SectorRange.coveringBytes(start, BLOCK_BYTES)));
    }
  }

  interface ManifestQuery<T> {
    T run(Manifest manifest) throws IOException;
  }

  private final SnapshotId id;
  private final List<SnapshotCopy> copies;
  private final SnapshotDescription description;
  private final boolean combined;
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final Env env;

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
      combined = query(Manifest::isCombined);
      copies.forEach(copy -> copy.checkSize(description.sizeBytes()));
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
   * Passes the verified image to a sink. It skips the holes, as {@link DataRanges} describes.
   *
   * @throws ArrayException if no copy of some block matches. The sink receives nothing from that
   *     piece on, but the rest is still checked, so that the message lists the extent of the damage
   */
  @Override
  public void transferTo(ImageSink sink) throws IOException {
    var transfer = new ImageTransfer(sink);
    transfer.walk(DataRanges.of(this), description.sizeBytes(), BLOCK_BYTES, env);
    checkReadable(transfer.damage);
    transfer.advance(description.sizeBytes());
  }

  /**
   * Fills the remaining bytes of a buffer with verified data, from any offset in the image.
   *
   * @throws ArrayException if no copy of some block matches. Other ranges remain readable
   */
  public void read(long offset, ByteBuffer into) throws IOException {
    checkArgument(
        offset >= 0 && offset <= description.sizeBytes() - into.remaining(),
        "%s bytes at %s are outside the image",
        into.remaining(),
        offset);
    for (long at = offset; into.hasRemaining(); ) {
      int skipped = (int) (at % BLOCK_BYTES);
      int length = Math.min(into.remaining(), ImageSink.MAX_PIECE_BYTES - skipped);
      ByteBuffer blocks =
          buffers.acquire(Math.ceilDiv(skipped + length, BLOCK_BYTES) * BLOCK_BYTES);
      try {
        readPiece(at - skipped, blocks);
        into.put(blocks.slice(skipped, length));
      } finally {
        buffers.release(blocks);
      }
      at += length;
    }
  }

  /** Fills a buffer of whole blocks, whose position is and stays 0, with verified data. */
  void readPiece(long offset, ByteBuffer data) throws IOException {
    try {
      readOrFail(offset, data);
    } catch (ArrayException e) {
      if (copies.stream().noneMatch(SnapshotCopy::wasEverLost)) {
        throw e;
      }
      // A mounted snapshot must outlast the restart of one pool server after the other.
      copies.forEach(copy -> copy.reopenIfLost(id, env));
      readOrFail(offset, data);
    }
  }

  private void readOrFail(long offset, ByteBuffer data) throws IOException {
    var damage = new DamagedSectors();
    assemble(offset, data).addMissingTo(damage);
    checkReadable(damage);
  }

  /** Returns whether the copies together have every block of a piece. The buffer is overwritten. */
  boolean canRead(long offset, ByteBuffer scratch) throws IOException {
    return assemble(offset, scratch).missing().isEmpty();
  }

  /** Reads a piece from one copy, and returns whether all its blocks match. */
  boolean readFrom(SnapshotCopy copy, long offset, ByteBuffer data) throws IOException {
    Piece piece = Piece.unread(offset, data);
    return readBlocks(
            copy, piece, 0, data.remaining() / BLOCK_BYTES, checksums(offset, data.remaining()))
        && piece.missing().isEmpty();
  }

  private void checkReadable(DamagedSectors damage) throws ArrayException {
    if (!damage.isEmpty()) {
      throw ArrayException.failed(
          "%s cannot be read, because no available copy has the correct data of sectors %s: %s; restore any pool that is unavailable, or use another snapshot. Each of these files is a raw image, from which you can copy the other sectors"
              .formatted(id.label(), CopyFault.format(damage.ranges()), describeFaults()));
    }
  }

  /** Takes each block of a piece from the first copy in which it matches. */
  private Piece assemble(long offset, ByteBuffer data) throws IOException {
    BlockChecksums expected = checksums(offset, data.remaining());
    Piece piece = Piece.unread(offset, data);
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
    if (!combined && copies.size() > 1) {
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
          reportAmbiguity();
        }
      }
    } finally {
      buffers.release(other.data());
    }
  }

  /**
   * Records that copies differ in a block although both match. Any of them can be the wrong one.
   */
  void reportAmbiguity() {
    for (SnapshotCopy copy : readableCopies()) {
      copy.report(
          SnapshotCopy.defect(
              "it differs from another copy, and the checksums do not show which one is correct"));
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

  private final class ImageTransfer extends PieceWalk<Piece> {
    private final ImageSink sink;
    private final DamagedSectors damage = new DamagedSectors();

    /** The offset up to which the sink has received the image. */
    private long delivered;

    ImageTransfer(ImageSink sink) {
      this.sink = sink;
    }

    @Override
    Piece read(long offset, int length) throws IOException {
      return assemble(offset, buffers.acquire(length));
    }

    @Override
    void deliver(Piece piece) throws IOException {
      try {
        piece.addMissingTo(damage);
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

    @Override
    void advance(long offset) throws IOException {
      delivered = damage.isEmpty() ? offset : delivered;
      sink.advanceTo(delivered);
    }

    @Override
    boolean isHopeless() {
      return !damage.isEmpty() && (damage.isFull() || readableCopies().isEmpty());
    }
  }

  Env env() {
    return env;
  }

  /** Returns false if all checksums are CRC-32C. */
  public boolean isCombined() {
    return combined;
  }

  /** Returns the copies whose images are open, the most trusted one first. */
  List<SnapshotCopy> readableCopies() {
    return inOrderOfTrust().stream().filter(SnapshotCopy::isReadable).toList();
  }

  List<Manifest> manifests() {
    return inOrderOfTrust().stream().flatMap(copy -> copy.manifest().stream()).toList();
  }

  BlockChecksums checksums(long offset, int length) throws IOException {
    return query(manifest -> manifest.checksums(offset, length));
  }

  /** Answers a query from the first manifest in which the needed part is intact. */
  <T> T query(ManifestQuery<T> query) throws IOException {
    for (SnapshotCopy copy : inOrderOfTrust()) {
      Optional<Manifest> manifest = copy.manifest();
      try {
        if (manifest.isPresent()) {
          return query.run(manifest.get());
        }
      } catch (IOException e) {
        copy.reportQuery(manifest.orElseThrow(), e);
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
