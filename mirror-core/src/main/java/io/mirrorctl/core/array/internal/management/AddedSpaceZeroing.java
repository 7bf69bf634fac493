package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;

/**
 * The zeroing of the unused space into which an array is about to grow. That can take hours, so it
 * proceeds in steps, while clients keep running. Between two steps, members can be added, failed
 * and rebuilt.
 *
 * <p>Threading: one step at a time. The caller holds the resync permit during a step, so that no
 * node begins to use the space.
 */
public final class AddedSpaceZeroing {
  /** The size of one request, which must end within the disk timeout. */
  private static final long PIECE_BYTES = 16L << 20;

  private static final long STEP_BYTES = 16 * PIECE_BYTES;

  private final long arraySectors;
  private final long usedSectors;
  private final long targetSectors;
  private final Executor io;

  /** The byte offset up to which the space of each member is durably zero. */
  private final Map<UUID, Long> zeroedUpTo = new ConcurrentHashMap<>();

  /**
   * Creates the zeroing of the space from {@code usedSectors} to {@code targetSectors}.
   *
   * @param usedSectors the end of the array and its checksums
   */
  AddedSpaceZeroing(long arraySectors, long usedSectors, long targetSectors, Executor io) {
    this.arraySectors = arraySectors;
    this.usedSectors = usedSectors;
    this.targetSectors = targetSectors;
    this.io = io;
  }

  long targetSectors() {
    return targetSectors;
  }

  /** Returns the number of bytes to zero on each member. */
  public long totalBytes() {
    return Math.max(0, targetSectors - usedSectors) * SectorRange.SECTOR_BYTES;
  }

  /** Throws an exception if the space may have come into use since the zeroing began. */
  void checkUnchanged(long currentArraySectors, long currentUsedSectors) throws ArrayException {
    if (currentArraySectors != arraySectors || currentUsedSectors != usedSectors) {
      throw ArrayException.failed(
          "another command changed the size or the checksums of the array during the operation; try again");
    }
  }

  /** Performs one step, and returns the number of bytes that remain on the slowest member. */
  long step(MemberSet set) throws ArrayException {
    List<ParallelMemberIo.Failure> failures =
        ParallelMemberIo.run(set.writable(), leg -> advance(leg.member()), io);
    if (!failures.isEmpty()) {
      ParallelMemberIo.Failure failure = failures.getFirst();
      throw ArrayException.failed(
          "the added space of %s cannot be zeroed (%s), so the size is unchanged; repair or replace that disk, and try again"
              .formatted(failure.leg().member().disk(), failure.cause().getMessage()),
          failure.cause());
    }
    return set.writable().stream()
        .map(MirrorLeg::member)
        .mapToLong(member -> Math.max(0, endBytes() - positionOf(member)))
        .max()
        .orElse(0);
  }

  private long endBytes() {
    return targetSectors * SectorRange.SECTOR_BYTES;
  }

  private long positionOf(Member member) {
    return zeroedUpTo.getOrDefault(member.uuid(), usedSectors * SectorRange.SECTOR_BYTES);
  }

  /** Skips what already reads as zeroes, so that a sparse file of any size needs one step. */
  private void advance(Member member) throws IOException {
    long at = positionOf(member);
    for (long requests = 0; at < endBytes() && requests < STEP_BYTES / PIECE_BYTES; ) {
      BlockDevice.Extent extent = member.extents(at, endBytes() - at).getFirst();
      long zeroBytes = extent.zero() ? extent.length() / PIECE_BYTES * PIECE_BYTES : 0;
      if (extent.zero() && at + extent.length() >= endBytes()) {
        at = endBytes();
      } else if (zeroBytes > 0) {
        at += zeroBytes;
      } else {
        long length = Math.min(PIECE_BYTES - at % PIECE_BYTES, endBytes() - at);
        member.writeZeroes(at, length, WriteOption.NONE);
        at += length;
        requests++;
      }
    }
    member.flush();
    zeroedUpTo.put(member.uuid(), at);
  }
}
