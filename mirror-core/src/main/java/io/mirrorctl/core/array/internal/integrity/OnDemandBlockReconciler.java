package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.io.ClientIoResyncHook;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.array.internal.io.ReadMemberSelector;
import io.mirrorctl.core.array.internal.io.SectorAlignmentAdapter;
import io.mirrorctl.core.array.internal.member.AlignedRangeSplitter;
import io.mirrorctl.core.array.internal.member.BadBlocks;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * A guard that keeps client requests consistent with a pending resync. The guard applies only to an
 * unshared array that has checksums.
 *
 * <p>A read must not return data that only some members hold, because a resync could later
 * overwrite that data from any in-sync member (invariant I10). Each read therefore waits for
 * overlapping writes. If the read covers blocks that still await a resync, it then resyncs those
 * blocks.
 *
 * <p>Threading: any thread. Only the methods that throw {@link IOException} can block.
 *
 * @param checksums supplies the active checksums, or empty if the array has no checksums or is
 *     shared
 */
public record OnDemandBlockReconciler(
    Supplier<Optional<ChecksumSubsystem>> checksums,
    MemberCopyReconciler reconciler,
    MemberSetManager members,
    ReadMemberSelector readSelector,
    RangeLock rangeLock,
    WriteIntentBitmap bitmap)
    implements ClientIoResyncHook {
  /** Returns whether a read has to lock its range and call {@link #reconcile}. */
  @Override
  public boolean awaitsResync(SectorRange range) {
    ChecksumSubsystem subsystem = checksums.get().orElse(null);
    return subsystem != null
        && bitmap.hasUntrackedWrites(range)
        && !reconciler.isBlank(subsystem, range)
        && members.current().inSync().size() > 1;
  }

  /**
   * Returns whether a read that did not lock its range may have seen an incomplete write.
   *
   * @param hasWriteFailed whether a write failed during the read; evaluated last, because a write
   *     reports its failure before it unlocks its range
   */
  @Override
  public boolean mayHaveSeenWrite(SectorRange range, BooleanSupplier hasWriteFailed) {
    return checksums.get().isPresent()
        && members.current().inSync().size() > 1
        && ((bitmap.isAnyDirty(range) && !rangeLock.isFree(range))
            || hasWriteFailed.getAsBoolean());
  }

  /**
   * Replaces the data that was read with the copy that the resync will keep. The caller must hold
   * the range lock for all blocks that the data touches.
   */
  @Override
  public void reconcile(long offset, ByteBuffer data) throws IOException {
    AlignedRangeSplitter.forEach(
        offset,
        offset + data.remaining(),
        ReadBalancingStrategy.UNIT_BYTES,
        (at, length) -> {
          SectorRange blocks =
              SectorAlignmentAdapter.coveringBlocks(at, length)
                  .intersection(
                      new SectorRange(
                          0,
                          members.current().sizeSectors()
                              / BadBlocks.PIECE_SECTORS
                              * BadBlocks.PIECE_SECTORS));
          if (awaitsResync(blocks)) {
            for (SectorRange part : members.current().splitAtBadBlocks(BadBlockLog.of(blocks))) {
              reconciler.reconcile(
                  checksums.get().orElseThrow(),
                  part,
                  this::reader,
                  true,
                  (start, chosen) ->
                      ChecksumBlockSectorConverter.copyOverlap(start, chosen, offset, data));
            }
            members.awaitFailuresRecorded();
          }
        });
  }

  private Optional<MirrorLeg> reader(SectorRange range) throws IOException {
    return Optional.of(
        readSelector
            .splitByMember(members.current(), range.startBytes(), range.lengthBytes(), 1, true)
            .getFirst()
            .leg());
  }
}
