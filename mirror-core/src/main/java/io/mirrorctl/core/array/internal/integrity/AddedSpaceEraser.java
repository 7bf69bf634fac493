package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.member.AlignedRangeSplitter;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Executor;

/**
 * The step of a grow that makes the added space read as zeroes. That space holds the old checksum
 * area, and possibly the pages that an interrupted grow has copied.
 *
 * <p>The space is zeroed durably while I/O is paused on all nodes, after the checksums have been
 * moved and before any superblock has the new size. It is never zeroed later, because clients may
 * then have written to it. An interruption can therefore leave an array of the old size without its
 * checksum label, which {@link ArrayChecksumManager} restores.
 */
final class AddedSpaceEraser implements SuperblockWriter.ResizeListener {
  /** The size of one request, which must end within the disk timeout however large the area is. */
  static final long PIECE_BYTES = 16L << 20;

  /**
   * Shorter holes are zeroed too. Omitted checksum pages leave thousands, which a pool has
   * preallocated.
   */
  private static final long MIN_HOLE_BYTES =
      (long) ChecksumArea.PAGES_PER_GROUP * ChecksumArea.BLOCK_BYTES;

  private final MemberSetManager members;
  private final Optional<ChecksumAreaRelocator> move;
  private final long endSector;
  private final Executor io;

  /**
   * Creates the step.
   *
   * @param move the move of the checksum area; empty if the array has no checksums
   * @param endSector the end of the space to zero; the rest of the added space is already zero
   */
  AddedSpaceEraser(
      MemberSetManager members, Optional<ChecksumAreaRelocator> move, long endSector, Executor io) {
    this.endSector = endSector;
    this.members = members;
    this.move = move;
    this.io = io;
  }

  @Override
  public boolean movesChecksums() {
    return move.isPresent();
  }

  @Override
  public List<ParallelMemberIo.Failure> beforeResize(MemberSet next) {
    List<ParallelMemberIo.Failure> failures =
        move.map(one -> one.beforeResize(next)).orElse(List.of());
    if (!failures.isEmpty()) {
      return failures;
    }
    move.ifPresent(ChecksumAreaRelocator::abandonOldArea);
    var added = new SectorRange(members.current().sizeSectors(), endSector);
    return ParallelMemberIo.run(next.writable(), leg -> erase(leg.member(), added), io);
  }

  /**
   * Zeroes only what is not a large hole, because clients wait and a disk server zeroes in small
   * steps.
   */
  private static void erase(Member member, SectorRange added) throws IOException {
    long end = added.startBytes() + added.lengthBytes();
    long runStart = added.startBytes();
    long runEnd = runStart;
    for (long at = added.startBytes(); at < end; ) {
      for (BlockDevice.Extent extent : member.extents(at, end - at)) {
        if (!extent.zero()) {
          if (at - runEnd >= MIN_HOLE_BYTES) {
            zero(member, runStart, runEnd);
            runStart = at;
          }
          runEnd = at + extent.length();
        }
        at += extent.length();
      }
    }
    zero(member, runStart, runEnd);
    member.flush();
  }

  private static void zero(Member member, long start, long end) throws IOException {
    AlignedRangeSplitter.forEach(
        start,
        end,
        PIECE_BYTES,
        (from, length) -> member.writeZeroes(from, length, WriteOption.NONE));
  }

  @Override
  public void afterResize() {
    move.ifPresent(ChecksumAreaRelocator::afterResize);
  }
}
