package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.DataIntegrityHook;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * A hook that records checksums when clients write.
 *
 * <p>On a shared array, a writer cannot know a block's final checksum, because another node might
 * write the same block concurrently. A write to a shared array therefore only marks the block's
 * checksum as stale. The checksum is marked as stale before the write starts, so that other nodes
 * can detect writes in flight. A sole writer is the exception ({@link SoleWriterChecksums}).
 *
 * <p>Offsets are in bytes from the start of the array. Each buffer is accessed starting at its
 * current position, and the position does not change.
 *
 * <p>Threading: any thread. A method can block only if it declares {@link IOException}.
 */
public final class ChecksumIoInterceptor implements DataIntegrityHook {

  private final ClusterPort cluster;
  private final ArrayChecksumManager checksums;

  public ChecksumIoInterceptor(ClusterPort cluster, ArrayChecksumManager checksums) {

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

  @Override
  public boolean needsIoAfterWrite(SectorRange range) {
    return checksums.damage().mayBeDamaged(range);
  }

  @Override
  public void afterWrite(SectorRange range) throws IOException {
    checksums.damage().saveRewritten(range);
  }
}
