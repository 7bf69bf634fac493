package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumFunction;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;

/**
 * A reconciler that resolves differences between the in-sync members before a range is copied.
 * {@link RepairSourceSelector} selects the data to keep. The reconciler writes the selected data to
 * the source member, from which the range is then copied. If no valid checksum confirms the
 * selected data, the reconciler first archives the other copies and lists the affected sectors as
 * uncertain in the {@link DamageLog}.
 *
 * <p>Threading: any thread. The caller must hold the range lock and, if the array is shared, a
 * resync window.
 */
public final class MemberCopyReconciler {
  /** A function that returns the member from which a range is read. */
  public interface ReadMemberLocator {
    Optional<MirrorLeg> of(SectorRange range) throws IOException;
  }

  /**
   * Receives the copy of the data that was selected. The buffer must not be used after the call.
   */
  public interface ChosenDataConsumer {
    void accept(long offset, ByteBuffer data);
  }

  private final WriteIntentBitmap bitmap;
  private final DamageLog damage;
  private final boolean isShared;

  /**
   * The checksum pages that have never been written to disk. A page is included only if it belongs
   * to a chunk that awaits a resync. Remembering these pages avoids repeated page reads on a new
   * array. Guarded by this object's monitor.
   */
  private final BitSet blankPages = new BitSet();

  MemberCopyReconciler(WriteIntentBitmap bitmap, DamageLog damage, boolean isShared) {
    this.bitmap = bitmap;
    this.damage = damage;
    this.isShared = isShared;
  }

  /** Returns true if the range is known never to have had checksums. This method does not block. */
  synchronized boolean isBlank(ChecksumSubsystem subsystem, SectorRange range) {
    return IntStream.range(subsystem.area().firstPage(range), subsystem.area().endPage(range))
        .allMatch(blankPages::get);
  }

  public synchronized void setBlank(ChecksumSubsystem subsystem, SectorRange range, boolean blank) {
    IntStream.range(subsystem.area().firstPage(range), subsystem.area().endPage(range))
        .forEach(page -> blankPages.set(page, blank));
  }

  /**
   * Reconciles a range of at most {@code ReadBalancingStrategy.UNIT_BYTES}. Blocks that are
   * unreadable on every member are skipped. Ranges whose checksums have never been computed are
   * skipped too.
   *
   * @param equalizes whether the in-sync members are made equal even if no valid checksum
   *     identifies the correct copy
   */
  public void reconcile(
      ChecksumSubsystem subsystem,
      SectorRange range,
      ReadMemberLocator reader,
      boolean equalizes,
      ChosenDataConsumer consumer)
      throws IOException {
    boolean untracked = bitmap.hasUntrackedWrites(range);
    if (untracked && isBlank(subsystem, range)) {
      return;
    }
    var lastKnown = LastKnownChecksums.read(subsystem, range);
    if (untracked && lastKnown.isBlank()) {
      setBlank(subsystem, range, true);
      return;
    }
    ChecksumVerifier verifier = subsystem.verifier();
    try (MemberRangeBuffers copies = verifier.read(range)) {
      if (copies.images().isEmpty()) {
        return;
      }
      MirrorLeg source = copies.preferredOrFirst(reader.of(range));
      ChecksumVerifier.Evaluation evaluation = verifier.evaluate(copies);
      verifier.repair(copies, evaluation);
      if (!copies.areEqual()) {
        chooseWithoutProof(verifier, copies, source, lastKnown, equalizes);
        verifier.recordDamage(copies, evaluation.values());
      }
      if (damage.isListed(range)) {
        unlistRestored(copies, source, lastKnown);
      }
      if (untracked && !isShared) {
        recordRebuildingCopies(verifier, copies, lastKnown.unmarked());
      }
      consumer.accept(range.startBytes(), copies.images().get(source));
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      if (range.lengthBytes() > BLOCK_BYTES) {
        for (long block : ChecksumBlockSectorConverter.blocksWithin(range)) {
          reconcile(
              subsystem,
              ChecksumBlockSectorConverter.sectorsOf(block),
              reader,
              equalizes,
              consumer);
        }
      }
    }
  }

  /**
   * Removes from the damage log each block whose copy on the source member now matches the block's
   * last known checksum.
   */
  private void unlistRestored(
      MemberRangeBuffers copies, MirrorLeg source, LastKnownChecksums lastKnown) {
    damage.compared(
        BadBlockLog.EMPTY,
        ChecksumBlockSectorConverter.sectorsWhere(
            copies.range(),
            block ->
                ChecksumFunction.matches(lastKnown.get(block), copies.blocks(source, block, 1))),
        BadBlockLog.EMPTY,
        BadBlockLog.EMPTY);
  }

  private void chooseWithoutProof(
      ChecksumVerifier verifier,
      MemberRangeBuffers copies,
      MirrorLeg reader,
      LastKnownChecksums lastKnown,
      boolean equalizes)
      throws IOException {
    // The member that serves reads must win if a client may have read its copy. On a shared array,
    // other nodes keep reading during a takeover, whereas on a single node OnDemandBlockReconciler
    // delays reads. With write-behind, Linux acknowledges writes that only the reading member has,
    // so that member must win in this case too.
    boolean mayHaveBeenRead = isShared || !equalizes || bitmap.header().writeBehind() > 0;
    Map<Long, ByteBuffer> chosen = new HashMap<>();
    for (long block : ChecksumBlockSectorConverter.blocksWithin(copies.range())) {
      if (!copies.areEqualAt(block) && lastKnown.wasCovered(block)) {
        Map<MirrorLeg, ByteBuffer> candidates = copies.copiesOf(block);
        chosen.put(
            block,
            candidates.get(
                RepairSourceSelector.chooseUnverified(
                    candidates, reader, lastKnown.get(block), mayHaveBeenRead)));
      }
    }
    damage.uncertain(
        ChecksumBlockSectorConverter.sectorsWhere(copies.range(), chosen::containsKey));
    for (MirrorLeg leg : copies.images().keySet()) {
      for (SectorRange run : copies.differingRanges(leg, chosen)) {
        damage
            .discarded()
            .add(
                new OverwrittenCopyArchiver.Copy(leg.member().uuid(), run, copies.slice(leg, run)));
        if (equalizes) {
          boolean _ = verifier.replace(copies, leg, run, chosen);
        }
      }
    }
  }

  /**
   * Archives a rebuilding member's copy of a block if that copy matches the block's checksum and an
   * in-sync member's copy does not. The block is then listed as uncertain in the damage log. The
   * archived copy must not be used for a repair, because the data on the in-sync members might be
   * newer rather than corrupt. Data that was written just before a restart can be correct and still
   * not match its stored checksum.
   */
  private void recordRebuildingCopies(
      ChecksumVerifier verifier, MemberRangeBuffers copies, BlockChecksums unmarked)
      throws IOException {
    List<SectorRange> listed = new ArrayList<>();
    for (long block : copies.mismatches(unmarked).keySet()) {
      Map<MirrorLeg, ByteBuffer> rebuildingCopies = verifier.readRecovering(block);
      RepairSourceSelector.findMatching(rebuildingCopies, unmarked.get(block))
          .ifPresent(leg -> {
            listed.add(ChecksumBlockSectorConverter.sectorsOf(block));
            damage
                .discarded()
                .add(
                    new OverwrittenCopyArchiver.Copy(
                        leg.member().uuid(), listed.getLast(), rebuildingCopies.get(leg)));
          });
    }
    if (!listed.isEmpty()) {
      damage.uncertain(BadBlockLog.of(listed));
    }
  }
}
