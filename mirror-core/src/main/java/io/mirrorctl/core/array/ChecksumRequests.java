package io.mirrorctl.core.array;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockValues;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * What checksums add to clients' requests. A write leaves notes, and a read is verified. On a
 * shared array a write only marks its pages, and reads are not verified: nodes have no common order
 * of their writes.
 *
 * <p>Units: bytes of the array. Buffers count from their position, which stays, to their limit.
 *
 * <p>Threading: any thread. Only {@link #verify} waits.
 */
final class ChecksumRequests {
  private final ArrayParts parts;
  private final Checksums checksums;

  ChecksumRequests(ArrayParts parts, Checksums checksums) {
    this.parts = parts;
    this.checksums = checksums;
  }

  /**
   * Prepares for a write whose range the caller holds.
   *
   * @return to be run when all members have the data, before the bitmap counts the write out
   */
  Runnable writing(long offset, ByteBuffer data) {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return () -> {};
    }
    return parts.isShared()
        ? marking(kept, SectorRange.coveringBytes(offset, data.remaining()))
        : noting(kept, BlockValues.of(offset, data));
  }

  /** The same for a write of zeroes. */
  Runnable zeroing(SectorRange range) {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return () -> {};
    }
    return parts.isShared() ? marking(kept, range) : noting(kept, BlockValues.ofZeroes(range));
  }

  private static Runnable marking(KeptChecksums kept, SectorRange range) {
    return () -> kept.table().forget(range);
  }

  private static Runnable noting(KeptChecksums kept, BlockValues values) {
    return () -> kept.table().note(values);
  }

  private Optional<KeptChecksums> verifying() {
    return parts.isShared() ? Optional.empty() : checksums.kept();
  }

  /**
   * The range for a request that reads here while it holds one: whole blocks wherever reads can be
   * verified, as checksums may come before the request has the range.
   */
  SectorRange toHold(long offset, int length) {
    return parts.isShared()
        ? SectorRange.coveringBytes(offset, length)
        : AlignedRequests.blocks(offset, length);
  }

  /** Whether {@link #verify} would have to wait for a read of this place, whatever it returns. */
  boolean waitsFor(long offset, int length) {
    KeptChecksums kept = verifying().orElse(null);
    if (kept == null) {
      return false;
    }
    SectorRange range = SectorRange.coveringBytes(offset, length);
    return needsMore(offset, length) || (!kept.table().isCached(range) && readsPages(kept, range));
  }

  /** Whether blocks are to be verified of which the read has only a part. */
  private boolean needsMore(long offset, int length) {
    return checksums.verifiesAll() && ((offset | length) & (BLOCK_BYTES - 1)) != 0;
  }

  private boolean readsPages(KeptChecksums kept, SectorRange range) {
    return checksums.verifiesAll() || kept.lookup().isCheap(range);
  }

  /** Whether a client may have these data without {@link #verify}. */
  boolean passes(long offset, ByteBuffer data) {
    KeptChecksums kept = verifying().orElse(null);
    if (kept == null) {
      return true;
    }
    Optional<BlockValues> values =
        kept.lookup().cached(SectorRange.coveringBytes(offset, data.remaining()));
    return values.isPresent()
        ? !values.get().contradicts(offset, data)
        : !checksums.verifiesAll() && !kept.table().cachesAll();
  }

  /**
   * Replaces what was read by the right data where a checksum proves it wrong.
   *
   * @param rangeHeld the caller has all blocks that the read touches
   */
  void verify(long offset, ByteBuffer data, boolean rangeHeld) throws IOException {
    KeptChecksums kept = verifying().orElse(null);
    if (kept == null) {
      return;
    }
    ArrayData.inPieces(
        offset,
        Math.min(offset + data.remaining(), kept.area().blocks() * BLOCK_BYTES),
        ReadPolicy.UNIT_BYTES,
        (at, length) -> {
          ByteBuffer piece = data.slice(data.position() + (int) (at - offset), (int) length);
          if (isSuspect(kept, at, piece)) {
            correct(kept, at, piece, rangeHeld);
          }
        });
  }

  /** A mismatch is only a suspicion: a write may have come in between. */
  private boolean isSuspect(KeptChecksums kept, long offset, ByteBuffer data) throws IOException {
    SectorRange range = SectorRange.coveringBytes(offset, data.remaining());
    BlockValues values =
        readsPages(kept, range)
            ? kept.lookup().expected(range, true)
            : kept.lookup().cached(range).orElse(BlockValues.EMPTY);
    return values.contradicts(offset, data)
        || (needsMore(offset, data.remaining()) && !values.isEmpty());
  }

  private void correct(KeptChecksums kept, long offset, ByteBuffer data, boolean rangeHeld)
      throws IOException {
    SectorRange blocks = toHold(offset, data.remaining());
    try (var _ = rangeHeld ? null : parts.ranges().acquire(blocks)) {
      if (checksums.kept().equals(Optional.of(kept))) { // else they were turned off meanwhile
        kept.verifier().correct(blocks, offset, data);
      }
    }
  }
}
