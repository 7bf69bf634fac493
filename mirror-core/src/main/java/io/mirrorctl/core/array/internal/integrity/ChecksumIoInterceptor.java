package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.DataIntegrityHook;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.io.SectorAlignmentAdapter;
import io.mirrorctl.core.array.internal.member.AlignedRangeSplitter;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * A hook that records checksums when clients write and verifies checksums when clients read.
 *
 * <p>On a shared array, a writer cannot know a block's final checksum, because another node may
 * write the same block concurrently. A write to a shared array therefore only marks the block's
 * checksum as stale. The checksum is marked as stale before the write starts, so that other nodes
 * can detect writes in flight. {@link ClusteredReadVerifier} explains how reads are verified.
 *
 * <p>Offsets are in bytes from the start of the array. Each buffer is accessed starting at its
 * current position, and the position does not change.
 *
 * <p>Threading: any thread. A method can block only if it declares {@link IOException}.
 */
public final class ChecksumIoInterceptor implements DataIntegrityHook {
  private final RangeLock ranges;
  private final ClusterPort cluster;
  private final ArrayChecksumManager checksums;

  public ChecksumIoInterceptor(
      RangeLock ranges, ClusterPort cluster, ArrayChecksumManager checksums) {
    this.ranges = ranges;
    this.cluster = cluster;
    this.checksums = checksums;
  }

  /**
   * Prepares for a write whose range the caller has locked.
   *
   * @return an action to run when all members have the data, before the bitmap records the end of
   *     the write
   */
  public Runnable writing(long offset, ByteBuffer data) {
    ChecksumSubsystem kept = checksums.kept().orElse(null);
    if (kept == null) {
      return () -> {};
    }
    return cluster.isShared()
        ? marking(kept, SectorRange.coveringBytes(offset, data.remaining()))
        : noting(kept, BlockChecksums.of(offset, data));
  }

  /**
   * Prepares for a write from a client's buffer, which may be modified during the write. The caller
   * unpins the bytes when the write has completed.
   */
  @Override
  public Runnable writing(ParallelMemberIo.Write write) {
    if (!cluster.isShared() && checksums.kept().isPresent()) {
      write.bytes().pin();
    }
    return writing(write.offset(), write.bytes().source());
  }

  /** Prepares for a write of zeroes; see {@link #writing(long, ByteBuffer)}. */
  @Override
  public Runnable zeroing(SectorRange range) {
    ChecksumSubsystem kept = checksums.kept().orElse(null);
    if (kept == null) {
      return () -> {};
    }
    return cluster.isShared() ? marking(kept, range) : noting(kept, BlockChecksums.ofZeroes(range));
  }

  private static Runnable marking(ChecksumSubsystem kept, SectorRange range) {
    kept.table().invalidate(range);
    return () -> {};
  }

  private static Runnable noting(ChecksumSubsystem kept, BlockChecksums values) {
    return () -> kept.table().note(values);
  }

  /**
   * Returns the range that a request must lock in order to read the given bytes. On an unshared
   * array, where reads can be verified, the range is extended to whole checksum blocks. The range
   * is extended even while checksums are off, because they may be turned on before the request
   * acquires the lock.
   */
  @Override
  public SectorRange toHold(long offset, int length) {
    return cluster.isShared()
        ? SectorRange.coveringBytes(offset, length)
        : SectorAlignmentAdapter.blocks(offset, length);
  }

  /**
   * Returns whether {@link #verify} would block for a read of this range, regardless of the data
   * that is read.
   */
  @Override
  public boolean waitsFor(long offset, int length) {
    ChecksumSubsystem kept = checksums.kept().orElse(null);
    if (kept == null) {
      return false;
    }
    SectorRange range = SectorRange.coveringBytes(offset, length);
    return coversPartialBlock(offset, length)
        || (cluster.isShared()
            ? kept.sharedReads().needsPages(range, checksums.verifiesAll())
            : !kept.table().isCached(range) && readsPages(kept, range));
  }

  /** Returns whether the read covers only part of a block that must be verified. */
  private boolean coversPartialBlock(long offset, int length) {
    return checksums.verifiesAll() && ((offset | length) & (BLOCK_BYTES - 1)) != 0;
  }

  private boolean readsPages(ChecksumSubsystem kept, SectorRange range) {
    return checksums.verifiesAll() || kept.lookup().isCheap(range);
  }

  /** Returns whether this data may be returned to a client without calling {@link #verify}. */
  @Override
  public boolean passes(long offset, ByteBuffer data) {
    ChecksumSubsystem kept = checksums.kept().orElse(null);
    if (kept == null) {
      return true;
    }
    if (cluster.isShared()) {
      SectorRange range = SectorRange.coveringBytes(offset, data.remaining());
      return kept.sharedReads().suspects(offset, data).isEmpty()
          && !kept.sharedReads().needsPages(range, checksums.verifiesAll());
    }
    Optional<BlockChecksums> values =
        kept.lookup().cached(SectorRange.coveringBytes(offset, data.remaining()));
    return values.isPresent()
        ? !values.get().contradicts(offset, data)
        : !checksums.verifiesAll() && !kept.table().cachesAll();
  }

  /**
   * Replaces the data that was read with the correct data wherever a checksum proves that the data
   * is corrupt.
   *
   * @param rangeHeld whether the caller has locked all blocks that the read touches. On a shared
   *     array, {@link #verifyHeld} verifies such a read instead
   */
  @Override
  public void verify(long offset, ByteBuffer data, boolean rangeHeld) throws IOException {
    ChecksumSubsystem kept = checksums.kept().orElse(null);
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
   * Verifies data that was read from a shared array under a range lock. If the data has to be
   * repaired, this method first releases the range lock. Keeping the range lock could deadlock: a
   * repair needs the cluster's resync lock, whose holder may be waiting for the same range.
   *
   * @return whether the range lock was released; if true, the caller must read again
   */
  @Override
  public boolean verifyHeld(RangeLock.Hold hold, long offset, ByteBuffer data) throws IOException {
    ChecksumSubsystem kept = checksums.kept().orElse(null);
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
      hold.releaseDuring(() -> resolveDisputed(kept, blocks, offset, data));
    }
    return !disputed.isEmpty();
  }

  private interface PieceCheck {
    void run(long offset, ByteBuffer piece) throws IOException;
  }

  private static void inReadUnits(
      ChecksumSubsystem kept, long offset, ByteBuffer data, PieceCheck check) throws IOException {
    AlignedRangeSplitter.forEach(
        offset,
        Math.min(offset + data.remaining(), kept.area().blocks() * BLOCK_BYTES),
        ReadBalancingStrategy.UNIT_BYTES,
        (at, length) ->
            check.run(at, data.slice(data.position() + (int) (at - offset), (int) length)));
  }

  private void verifyShared(ChecksumSubsystem kept, long offset, ByteBuffer data)
      throws IOException {
    Optional<SectorRange> disputed =
        kept.sharedReads().disputed(offset, data, checksums.verifiesAll());
    if (disputed.isPresent()) {
      resolveDisputed(kept, disputed.get(), offset, data);
    }
  }

  /**
   * Rereads blocks whose copies appear to differ, while writes to them are suspended on all nodes. The incorrect copies are repaired.
   */
  private void resolveDisputed(
      ChecksumSubsystem kept, SectorRange disputed, long offset, ByteBuffer data)
      throws IOException {
    try (ClusterPort.Permit permit = cluster.beginRepair();
        Closeable _ = () -> permit.announce(List.of())) {
      permit.announce(List.of(ClusterPort.Window.of(disputed)));
      try (var _ = ranges.acquire(disputed)) {
        if (checksums.kept().equals(Optional.of(kept))) {
          kept.verifier().correct(disputed, offset, data);
          kept.sharedReads().suspendVerificationIfUnresolved(disputed);
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting to repair sectors " + disputed);
    }
  }

  /**
   * Returns whether the data requires a full verification. A mismatch alone does not prove
   * corruption, because a write may have intervened.
   */
  private boolean isSuspect(ChecksumSubsystem kept, long offset, ByteBuffer data)
      throws IOException {
    SectorRange range = SectorRange.coveringBytes(offset, data.remaining());
    BlockChecksums values =
        readsPages(kept, range)
            ? kept.lookup().expected(range, true)
            : kept.lookup().cached(range).orElse(BlockChecksums.EMPTY);
    return values.contradicts(offset, data)
        || (coversPartialBlock(offset, data.remaining()) && !values.isEmpty());
  }

  private void correct(ChecksumSubsystem kept, long offset, ByteBuffer data, boolean rangeHeld)
      throws IOException {
    SectorRange blocks = toHold(offset, data.remaining());
    try (var _ = rangeHeld ? null : ranges.acquire(blocks)) {
      // Checksums may have been turned off in the meantime.
      if (checksums.kept().equals(Optional.of(kept))) {
        kept.verifier().correct(blocks, offset, data);
      }
    }
  }
}
