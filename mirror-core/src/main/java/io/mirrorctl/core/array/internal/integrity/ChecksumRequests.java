package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.AlignedRequests;
import io.mirrorctl.core.array.internal.io.DataVerifier;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadSelection;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.member.Pieces;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockValues;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Adds checksums to client requests: a write records its values, and a read is verified.
 *
 * <p>The nodes of a shared array have no common order of writes, so a writer cannot know the final
 * value of a block. It only makes the block stale, and it does so before the write starts, so that
 * other nodes learn of writes in flight. {@link SharedReads} explains how reads are verified.
 *
 * <p>Offsets are bytes of the array. Buffers are used from their position, which does not move.
 *
 * <p>Threading: any thread. Only the methods that throw {@link IOException} block.
 */
public final class ChecksumRequests implements DataVerifier {
  private final RangeLock ranges;
  private final ClusterPort cluster;
  private final ArrayChecksums checksums;

  public ChecksumRequests(RangeLock ranges, ClusterPort cluster, ArrayChecksums checksums) {
    this.ranges = ranges;
    this.cluster = cluster;
    this.checksums = checksums;
  }

  /**
   * Prepares for a write whose range the caller holds.
   *
   * @return to be run when all members have the data, before the bitmap counts the write out
   */
  public Runnable writing(long offset, ByteBuffer data) {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return () -> {};
    }
    return cluster.isShared()
        ? marking(kept, SectorRange.coveringBytes(offset, data.remaining()))
        : noting(kept, BlockValues.of(offset, data));
  }

  /**
   * Prepares for a write from a client's buffer, which may change meanwhile. The caller unpins the
   * bytes when the write has ended.
   */
  @Override
  public Runnable writing(Legs.Write write) {
    if (!cluster.isShared() && checksums.kept().isPresent()) {
      write.bytes().pin();
    }
    return writing(write.offset(), write.bytes().source());
  }

  /** Prepares for a write of zeroes; see {@link #writing(long, ByteBuffer)}. */
  @Override
  public Runnable zeroing(SectorRange range) {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return () -> {};
    }
    return cluster.isShared() ? marking(kept, range) : noting(kept, BlockValues.ofZeroes(range));
  }

  private static Runnable marking(KeptChecksums kept, SectorRange range) {
    kept.table().invalidate(range);
    return () -> {};
  }

  private static Runnable noting(KeptChecksums kept, BlockValues values) {
    return () -> kept.table().note(values);
  }

  /**
   * The range for a request that reads here while it holds one: whole blocks wherever reads can be
   * verified, as checksums may come before the request has the range.
   */
  @Override
  public SectorRange toHold(long offset, int length) {
    return cluster.isShared()
        ? SectorRange.coveringBytes(offset, length)
        : AlignedRequests.blocks(offset, length);
  }

  /** Whether {@link #verify} would have to wait for a read of this place, whatever it returns. */
  @Override
  public boolean waitsFor(long offset, int length) {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return false;
    }
    SectorRange range = SectorRange.coveringBytes(offset, length);
    return needsMore(offset, length)
        || (cluster.isShared()
            ? kept.sharedReads().needsPages(range, checksums.verifiesAll())
            : !kept.table().isCached(range) && readsPages(kept, range));
  }

  /** Whether blocks are to be verified of which the read has only a part. */
  private boolean needsMore(long offset, int length) {
    return checksums.verifiesAll() && ((offset | length) & (BLOCK_BYTES - 1)) != 0;
  }

  private boolean readsPages(KeptChecksums kept, SectorRange range) {
    return checksums.verifiesAll() || kept.lookup().isCheap(range);
  }

  /** Whether a client may have these data without {@link #verify}. */
  @Override
  public boolean passes(long offset, ByteBuffer data) {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return true;
    }
    if (cluster.isShared()) {
      SectorRange range = SectorRange.coveringBytes(offset, data.remaining());
      return kept.sharedReads().suspects(offset, data).isEmpty()
          && !kept.sharedReads().needsPages(range, checksums.verifiesAll());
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
   * @param rangeHeld whether the caller holds all blocks that the read touches. A shared array then
   *     leaves the verification to {@link #verifyHeld}
   */
  @Override
  public void verify(long offset, ByteBuffer data, boolean rangeHeld) throws IOException {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null || (rangeHeld && cluster.isShared())) {
      return;
    }
    inReadUnits(
        kept,
        offset,
        data,
        (at, piece) -> {
          if (cluster.isShared()) {
            verifyShared(kept, at, piece);
          } else if (isSuspect(kept, at, piece)) {
            correct(kept, at, piece, rangeHeld);
          }
        });
  }

  /**
   * Verifies data that was read from a shared array under a range lock. A repair needs the permit
   * to copy, whose holder may be waiting for that range, so the range is released meanwhile.
   *
   * @return whether the range was released, in which case the caller must read again
   */
  @Override
  public boolean verifyHeld(RangeLock.Hold hold, long offset, ByteBuffer data) throws IOException {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null || !cluster.isShared()) {
      return false;
    }
    List<SectorRange> disputed = new ArrayList<>(0);
    inReadUnits(
        kept,
        offset,
        data,
        (at, piece) ->
            kept.sharedReads()
                .disputed(at, piece, checksums.verifiesAll())
                .ifPresent(disputed::add));
    for (SectorRange blocks : disputed) {
      hold.releaseDuring(() -> decide(kept, blocks, offset, data));
    }
    return !disputed.isEmpty();
  }

  private interface PieceCheck {
    void run(long offset, ByteBuffer piece) throws IOException;
  }

  private static void inReadUnits(
      KeptChecksums kept, long offset, ByteBuffer data, PieceCheck check) throws IOException {
    Pieces.forEach(
        offset,
        Math.min(offset + data.remaining(), kept.area().blocks() * BLOCK_BYTES),
        ReadSelection.UNIT_BYTES,
        (at, length) ->
            check.run(at, data.slice(data.position() + (int) (at - offset), (int) length)));
  }

  private void verifyShared(KeptChecksums kept, long offset, ByteBuffer data) throws IOException {
    Optional<SectorRange> disputed =
        kept.sharedReads().disputed(offset, data, checksums.verifiesAll());
    if (disputed.isPresent()) {
      decide(kept, disputed.get(), offset, data);
    }
  }

  /** Reads disputed blocks again while no node writes them, and repairs the incorrect copies. */
  private void decide(KeptChecksums kept, SectorRange disputed, long offset, ByteBuffer data)
      throws IOException {
    try (ClusterPort.Permit permit = cluster.beginRepair();
        Closeable _ = () -> permit.announce(List.of())) {
      permit.announce(List.of(ClusterPort.Window.of(disputed)));
      try (var _ = ranges.acquire(disputed)) {
        if (checksums.kept().equals(Optional.of(kept))) {
          kept.verifier().correct(disputed, offset, data);
          kept.sharedReads().muteUndecided(disputed);
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting to repair sectors " + disputed);
    }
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
    try (var _ = rangeHeld ? null : ranges.acquire(blocks)) {
      if (checksums.kept().equals(Optional.of(kept))) { // else they were turned off meanwhile
        kept.verifier().correct(blocks, offset, data);
      }
    }
  }
}
