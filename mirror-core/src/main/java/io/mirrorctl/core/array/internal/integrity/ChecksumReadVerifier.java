package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.io.ReadIntegrityHook;
import io.mirrorctl.core.array.internal.io.SectorAlignmentAdapter;
import io.mirrorctl.core.array.internal.member.AlignedRangeSplitter;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.LongStream;

/**
 * The hook that verifies every block that a client reads or overwrites in part (invariant I14). A
 * cached checksum or damage record can only accept data. A block that they reject is passed to the
 * {@link ChecksumVerifier}, which repairs it or declares it damaged. {@link ClusteredReadVerifier}
 * explains the additional steps on a shared array.
 *
 * <p>Threading: any thread. A method can block only if it declares {@link IOException}.
 */
public final class ChecksumReadVerifier implements ReadIntegrityHook {
  private final RangeLock rangeLock;
  private final ClusterPort cluster;
  private final ArrayChecksumManager checksums;
  private final DamageLog damage;

  ChecksumReadVerifier(RangeLock rangeLock, ClusterPort cluster, ArrayChecksumManager checksums) {
    this.rangeLock = rangeLock;
    this.cluster = cluster;
    this.checksums = checksums;
    this.damage = checksums.damage();
  }

  /**
   * {@inheritDoc} On an unshared array, the range is extended to whole blocks even while checksums
   * are off, because they might be turned on before the request acquires the lock.
   */
  @Override
  public SectorRange rangeToLock(long offset, int length) {
    return cluster.isShared()
        ? SectorRange.coveringBytes(offset, length)
        : SectorAlignmentAdapter.coveringBlocks(offset, length);
  }

  private Optional<BlockChecksums> cached(ChecksumSubsystem subsystem, SectorRange range) {
    return cluster.isShared()
        ? subsystem.clusteredVerifier().cached(range)
        : subsystem.lookup().cached(range);
  }

  private BlockChecksums expected(ChecksumSubsystem subsystem, SectorRange range)
      throws IOException {
    return cluster.isShared()
        ? subsystem.clusteredVerifier().expected(range)
        : subsystem.lookup().expected(range, true);
  }

  /** Returns the blocks at both ends of a request that it covers only in part. */
  private static List<SectorRange> partialBlocks(
      ChecksumSubsystem subsystem, long offset, long length) {
    if (length == 0 || (offset | length) % BLOCK_BYTES == 0) {
      return List.of();
    }
    return LongStream.of(offset, offset + length)
        .filter(edge -> edge % BLOCK_BYTES != 0)
        .map(edge -> edge / BLOCK_BYTES)
        .filter(block -> block < subsystem.area().blocks())
        .distinct()
        .mapToObj(ChecksumBlockSectorConverter::sectorsOf)
        .toList();
  }

  @Override
  public boolean mayHavePartialBlocks(long offset, long length) {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem != null) {
      for (SectorRange block : partialBlocks(subsystem, offset, length)) {
        if (cached(subsystem, block).filter(BlockChecksums::isEmpty).isEmpty()
            || subsystem.clusteredVerifier().isIgnored(block)) {
          return true;
        }
      }
    }
    return false;
  }

  @Override
  public boolean needsIoToVerify(long offset, int length) {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return false;
    }
    SectorRange range = SectorRange.coveringBytes(offset, length);
    return cluster.isShared()
        ? subsystem.clusteredVerifier().needsPages(range)
        : !subsystem.table().isCached(range);
  }

  @Override
  public Optional<SectorRange> widen(long offset, int length) throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return Optional.empty();
    }
    SectorRange range = SectorRange.coveringBytes(offset, length);
    SectorRange widened = range;
    for (SectorRange block : partialBlocks(subsystem, offset, length)) {
      if (!expected(subsystem, block).isEmpty()) {
        widened = span(widened, block);
      }
    }
    return widened.equals(range) ? Optional.empty() : Optional.of(widened);
  }

  private static SectorRange span(SectorRange one, SectorRange other) {
    return new SectorRange(Math.min(one.start(), other.start()), Math.max(one.end(), other.end()));
  }

  @Override
  public boolean passesQuickCheck(long offset, ByteBuffer data) {
    SectorRange range = SectorRange.coveringBytes(offset, data.remaining());
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    // A partial write lists damage before it discards the checksum, so the list is checked last.
    return (subsystem == null
            || cached(subsystem, range)
                .filter(values -> !values.contradicts(offset, data))
                .isPresent())
        && !damage.mayBeDamaged(range);
  }

  @Override
  public BadBlockLog verify(long offset, ByteBuffer data, boolean rangeHeld) throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null || (rangeHeld && cluster.isShared())) {
      return damage.damagedIn(SectorRange.coveringBytes(offset, data.remaining()));
    }
    return resolve(subsystem, findDisputed(subsystem, offset, data), offset, data, rangeHeld);
  }

  /**
   * {@inheritDoc} Keeping the range lock could deadlock: a repair needs the cluster's resync lock,
   * and the holder of the resync lock might be waiting for the same range.
   */
  @Override
  public BadBlockLog verifyLocked(
      RangeLock.Hold hold, long offset, ByteBuffer data, BadBlockLog found, IoTask reread)
      throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null || !cluster.isShared()) {
      return found;
    }
    List<SectorRange> disputed = findDisputed(subsystem, offset, data);
    if (disputed.isEmpty()) {
      return BadBlockLog.EMPTY;
    }
    var damaged = new AtomicReference<>(BadBlockLog.EMPTY);
    hold.releaseDuring(() -> damaged.set(resolve(subsystem, disputed, offset, data, false)));
    reread.run();
    return requireNonNull(damaged.get());
  }

  /** Returns the blocks that need a full verification, in at most one range for each read unit. */
  private List<SectorRange> findDisputed(ChecksumSubsystem subsystem, long offset, ByteBuffer data)
      throws IOException {
    List<SectorRange> disputed = new ArrayList<>(0);
    AlignedRangeSplitter.forEach(
        offset,
        Math.min(offset + data.remaining(), subsystem.area().blocks() * BLOCK_BYTES),
        ReadBalancingStrategy.UNIT_BYTES,
        (at, length) -> {
          ByteBuffer piece = data.slice(data.position() + (int) (at - offset), (int) length);
          SectorRange blocks = SectorAlignmentAdapter.coveringBlocks(at, length);
          Optional<SectorRange> suspect =
              cluster.isShared()
                  ? subsystem.clusteredVerifier().findDisputedRange(at, piece)
                  : Optional.of(expected(subsystem, blocks))
                      .filter(values -> values.contradicts(at, piece))
                      .map(_ -> blocks);
          if (damage.isDamaged(SectorRange.coveringBytes(at, length))) {
            disputed.add(blocks);
          } else {
            suspect.ifPresent(disputed::add);
          }
        });
    return disputed;
  }

  private BadBlockLog resolve(
      ChecksumSubsystem subsystem,
      List<SectorRange> disputed,
      long offset,
      ByteBuffer data,
      boolean rangeHeld)
      throws IOException {
    BadBlockLog damaged = BadBlockLog.EMPTY;
    for (SectorRange blocks : disputed) {
      if (cluster.isShared()) {
        damaged = damaged.union(resolveShared(subsystem, blocks, offset, data));
      } else {
        try (var _ = rangeHeld ? null : rangeLock.acquire(blocks)) {
          damaged = damaged.union(correct(subsystem, blocks, offset, data));
        }
      }
    }
    return damaged;
  }

  private BadBlockLog resolveShared(
      ChecksumSubsystem subsystem, SectorRange disputed, long offset, ByteBuffer data)
      throws IOException {
    if (!damage.isDamaged(disputed)
        && subsystem.clusteredVerifier().askPeers(disputed, offset, data)
        && !damage.isDamaged(disputed)) {
      return BadBlockLog.EMPTY;
    }
    return correctInWindow(subsystem, disputed, offset, data);
  }

  /** Verifies blocks of a shared array while writes to them are suspended on all nodes. */
  private BadBlockLog correctInWindow(
      ChecksumSubsystem subsystem, SectorRange disputed, long offset, ByteBuffer data)
      throws IOException {
    try (ClusterPort.Permit permit = cluster.beginRepair();
        Closeable _ = () -> permit.announce(List.of())) {
      permit.announce(List.of(ClusterPort.Window.of(disputed)));
      try (var _ = rangeLock.acquire(disputed)) {
        damage.refresh();
        return correct(subsystem, disputed, offset, data);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting to repair sectors " + disputed);
    }
  }

  private BadBlockLog correct(
      ChecksumSubsystem subsystem, SectorRange blocks, long offset, ByteBuffer data)
      throws IOException {
    if (!checksums.subsystem().equals(Optional.of(subsystem))) {
      return damage.damagedIn(blocks); // Checksums have been turned off in the meantime.
    }
    ChecksumVerifier.Verdict verdict = subsystem.verifier().correct(blocks, offset, data);
    subsystem.clusteredVerifier().ignoreInvalid(blocks, verdict.values());
    return verdict.damaged();
  }

  @Override
  public void verifyBeforeWrite(long offset, long length) throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return;
    }
    for (SectorRange block : partialBlocks(subsystem, offset, length)) {
      try {
        ByteBuffer none = ByteBuffer.allocate(0);
        if (!cluster.isShared() && !expected(subsystem, block).isEmpty()) {
          var _ = resolve(subsystem, List.of(block), offset, none, false);
        } else if (cluster.isShared() && subsystem.clusteredVerifier().isAnyCopyDisputed(block)) {
          var _ = correctInWindow(subsystem, block, offset, none);
        }
      } catch (DeviceException e) {
        if (e.failure() != IoFailure.MEDIUM) {
          throw e;
        } // Let the write proceed, because it may make the unreadable block readable again.
      }
    }
  }
}
