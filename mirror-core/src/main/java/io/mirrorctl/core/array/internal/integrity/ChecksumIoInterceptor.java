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
 * <p>On a shared array, a writer cannot know a block's final checksum, because another node might
 * write the same block concurrently. A write to a shared array therefore only marks the block's
 * checksum as stale. The checksum is marked as stale before the write starts, so that other nodes
 * can detect writes in flight. A sole writer is the exception ({@link SoleWriterChecksums}). {@link
 * ClusteredReadVerifier} explains how reads are verified.
 *
 * <p>Offsets are in bytes from the start of the array. Each buffer is accessed starting at its
 * current position, and the position does not change.
 *
 * <p>Threading: any thread. A method can block only if it declares {@link IOException}.
 */
public final class ChecksumIoInterceptor implements DataIntegrityHook {
  private final RangeLock rangeLock;
  private final ClusterPort cluster;
  private final ArrayChecksumManager checksums;

  public ChecksumIoInterceptor(
      RangeLock rangeLock, ClusterPort cluster, ArrayChecksumManager checksums) {
    this.rangeLock = rangeLock;
    this.cluster = cluster;
    this.checksums = checksums;
  }

  /**
   * Prepares for a write whose range the caller has locked.
   *
   * @return an action to run when all members have the data, before the bitmap records the end of
   *     the write
   */
  public Runnable beforeWrite(long offset, ByteBuffer data) {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return () -> {};
    }
    return cluster.isShared()
        ? invalidateBeforeWrite(subsystem, SectorRange.coveringBytes(offset, data.remaining()))
        : recordAfterWrite(subsystem, BlockChecksums.of(subsystem.table().kind(), offset, data));
  }

  /**
   * Prepares for a write from a client's buffer, whose content might change during the write. This
   * method might pin the buffer, so the caller must unpin it when the write has completed.
   */
  @Override
  public Runnable beforeWrite(ParallelMemberIo.Write write) {
    Optional<SoleWriterChecksums> soleWriter = soleWriter();
    if (soleWriter.isPresent()) {
      write.bytes().pin(); // The members receive the same copy as the checksums.
      return soleWriter.get().beforeWrite(write.offset(), write.bytes().source());
    }
    if (!cluster.isShared() && checksums.subsystem().isPresent()) {
      write.bytes().pin();
    }
    return beforeWrite(write.offset(), write.bytes().source());
  }

  /** Prepares for a write of zeroes; see {@link #beforeWrite(long, ByteBuffer)}. */
  @Override
  public Runnable beforeZeroing(SectorRange range) {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return () -> {};
    }
    if (subsystem.soleWriter().isInPeriod()) {
      return subsystem.soleWriter().beforeZeroing(range);
    }
    return cluster.isShared()
        ? invalidateBeforeWrite(subsystem, range)
        : recordAfterWrite(subsystem, BlockChecksums.ofZeroes(range));
  }

  private Optional<SoleWriterChecksums> soleWriter() {
    return checksums
        .subsystem()
        .map(ChecksumSubsystem::soleWriter)
        .filter(SoleWriterChecksums::isInPeriod);
  }

  private static Runnable invalidateBeforeWrite(ChecksumSubsystem subsystem, SectorRange range) {
    subsystem.soleWriter().forgetPieces(range);
    subsystem.table().invalidate(range);
    return () -> {};
  }

  private static Runnable recordAfterWrite(ChecksumSubsystem subsystem, BlockChecksums values) {
    return () -> subsystem.table().recordWritten(values);
  }

  /**
   * Returns the range that a request must lock in order to read the given bytes. On an unshared
   * array, where reads can be verified, the range is extended to whole checksum blocks. The range
   * is extended even while checksums are off, because checksums might be turned on before the
   * request acquires the lock.
   */
  @Override
  public SectorRange rangeToLock(long offset, int length) {
    return cluster.isShared()
        ? SectorRange.coveringBytes(offset, length)
        : SectorAlignmentAdapter.coveringBlocks(offset, length);
  }

  /**
   * Returns whether {@link #verify} would need disk I/O for this range even if the data is correct.
   */
  @Override
  public boolean needsIoToVerify(long offset, int length) {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return false;
    }
    SectorRange range = SectorRange.coveringBytes(offset, length);
    return coversPartialBlock(offset, length)
        || (cluster.isShared()
            ? subsystem.clusteredVerifier().needsPages(range, checksums.verifiesAll())
            : !subsystem.table().isCached(range) && shouldReadPages(subsystem, range));
  }

  /** Returns whether all reads must be verified and the given read covers only part of a block. */
  private boolean coversPartialBlock(long offset, int length) {
    return checksums.verifiesAll() && ((offset | length) & (BLOCK_BYTES - 1)) != 0;
  }

  private boolean shouldReadPages(ChecksumSubsystem subsystem, SectorRange range) {
    return checksums.verifiesAll() || subsystem.lookup().isCheapToLoad(range);
  }

  /** Returns whether it is safe to return this data to a client without calling {@link #verify}. */
  @Override
  public boolean passesQuickCheck(long offset, ByteBuffer data) {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return true;
    }
    if (cluster.isShared()) {
      SectorRange range = SectorRange.coveringBytes(offset, data.remaining());
      return subsystem.clusteredVerifier().findSuspectBlocks(offset, data).isEmpty()
          && !subsystem.clusteredVerifier().needsPages(range, checksums.verifiesAll());
    }
    Optional<BlockChecksums> values =
        subsystem.lookup().cached(SectorRange.coveringBytes(offset, data.remaining()));
    return values.isPresent()
        ? !values.get().contradicts(offset, data)
        : !checksums.verifiesAll() && !subsystem.table().canCacheAll();
  }

  /**
   * Verifies the result of a read, and corrects any part that a checksum proves corrupt.
   *
   * @param rangeHeld whether the caller has locked all blocks that the read touches. On a shared
   *     array, {@link #verifyLocked} verifies such a read instead
   */
  @Override
  public void verify(long offset, ByteBuffer data, boolean rangeHeld) throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null || (rangeHeld && cluster.isShared())) {
      return;
    }
    forEachReadUnit(
        subsystem,
        offset,
        data,
        (at, piece) -> {
          if (cluster.isShared()) {
            verifyShared(subsystem, at, piece);
          } else if (isSuspect(subsystem, at, piece)) {
            correct(subsystem, at, piece, rangeHeld);
          }
        });
  }

  /**
   * Verifies data that was read from a shared array under a range lock. If the data has to be
   * repaired, this method first releases the range lock. Keeping the range lock could deadlock: a
   * repair needs the cluster's resync lock, and the holder of the resync lock might be waiting for
   * the same range.
   *
   * @return whether the range lock was released; if true, the caller must read again
   */
  @Override
  public boolean verifyLocked(RangeLock.Hold hold, long offset, ByteBuffer data)
      throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null || !cluster.isShared()) {
      return false;
    }
    List<SectorRange> disputed = new ArrayList<>(0);
    forEachReadUnit(
        subsystem,
        offset,
        data,
        (at, piece) ->
            subsystem
                .clusteredVerifier()
                .findDisputedRange(at, piece, checksums.verifiesAll())
                .ifPresent(disputed::add));
    for (SectorRange blocks : disputed) {
      hold.releaseDuring(() -> resolveDisputed(subsystem, blocks, offset, data));
    }
    return !disputed.isEmpty();
  }

  private interface PieceCheck {
    void run(long offset, ByteBuffer piece) throws IOException;
  }

  private static void forEachReadUnit(
      ChecksumSubsystem subsystem, long offset, ByteBuffer data, PieceCheck check)
      throws IOException {
    AlignedRangeSplitter.forEach(
        offset,
        Math.min(offset + data.remaining(), subsystem.area().blocks() * BLOCK_BYTES),
        ReadBalancingStrategy.UNIT_BYTES,
        (at, length) ->
            check.run(at, data.slice(data.position() + (int) (at - offset), (int) length)));
  }

  private void verifyShared(ChecksumSubsystem subsystem, long offset, ByteBuffer data)
      throws IOException {
    Optional<SectorRange> disputed =
        subsystem.clusteredVerifier().findDisputedRange(offset, data, checksums.verifiesAll());
    if (disputed.isPresent()) {
      resolveDisputed(subsystem, disputed.get(), offset, data);
    }
  }

  /**
   * Rereads blocks whose copies appear to differ, and repairs the incorrect copies. Writes to those
   * blocks are suspended on all nodes during the reread and the repair.
   */
  private void resolveDisputed(
      ChecksumSubsystem subsystem, SectorRange disputed, long offset, ByteBuffer data)
      throws IOException {
    try (ClusterPort.Permit permit = cluster.beginRepair();
        Closeable _ = () -> permit.announce(List.of())) {
      permit.announce(List.of(ClusterPort.Window.of(disputed)));
      try (var _ = rangeLock.acquire(disputed)) {
        if (checksums.subsystem().equals(Optional.of(subsystem))) {
          subsystem.verifier().correct(disputed, offset, data);
          subsystem.clusteredVerifier().suspendVerificationIfUnresolved(disputed);
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting to repair sectors " + disputed);
    }
  }

  /**
   * Returns whether the data requires a full verification. A checksum mismatch alone does not prove
   * corruption, because a concurrent write might have changed the block.
   */
  private boolean isSuspect(ChecksumSubsystem subsystem, long offset, ByteBuffer data)
      throws IOException {
    SectorRange range = SectorRange.coveringBytes(offset, data.remaining());
    BlockChecksums values =
        shouldReadPages(subsystem, range)
            ? subsystem.lookup().expected(range, true)
            : subsystem.lookup().cached(range).orElse(BlockChecksums.EMPTY);
    return values.contradicts(offset, data)
        || (coversPartialBlock(offset, data.remaining()) && !values.isEmpty());
  }

  private void correct(ChecksumSubsystem subsystem, long offset, ByteBuffer data, boolean rangeHeld)
      throws IOException {
    SectorRange blocks = rangeToLock(offset, data.remaining());
    try (var _ = rangeHeld ? null : rangeLock.acquire(blocks)) {
      // Checksums may have been turned off in the meantime.
      if (checksums.subsystem().equals(Optional.of(subsystem))) {
        subsystem.verifier().correct(blocks, offset, data);
      }
    }
  }
}
