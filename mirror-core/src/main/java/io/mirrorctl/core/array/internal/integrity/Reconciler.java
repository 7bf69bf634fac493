package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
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
 * Compares the in-sync members before a range is copied, and gives the source of the copy the data
 * that {@link SourceChoice} selects. A choice without proof is first listed in the {@link
 * DamageLog}, and the other copies are archived.
 *
 * <p>Threading: any thread. The caller holds the range, and a window if the array is shared.
 */
public final class Reconciler {
  /** Identifies the member that serves reads of a range. */
  public interface Reader {
    Optional<Leg> of(SectorRange range) throws IOException;
  }

  /** Receives the selected data, which is valid only during the call. */
  public interface Outcome {
    void accept(long offset, ByteBuffer data);
  }

  private final WriteIntentBitmap bitmap;
  private final DamageLog damage;
  private final boolean isShared;

  /**
   * Pages that were never stored, in chunks that await a resync. Remembering them keeps a new array
   * fast. Guarded by this.
   */
  private final BitSet blankPages = new BitSet();

  Reconciler(WriteIntentBitmap bitmap, DamageLog damage, boolean isShared) {
    this.bitmap = bitmap;
    this.damage = damage;
    this.isShared = isShared;
  }

  /** Returns whether the range is known never to have had checksums. Does not block. */
  synchronized boolean isBlank(ActiveChecksums kept, SectorRange range) {
    return IntStream.range(kept.area().firstPage(range), kept.area().endPage(range))
        .allMatch(blankPages::get);
  }

  public synchronized void setBlank(ActiveChecksums kept, SectorRange range, boolean blank) {
    IntStream.range(kept.area().firstPage(range), kept.area().endPage(range))
        .forEach(page -> blankPages.set(page, blank));
  }

  /**
   * Reconciles at most one read unit. Blocks that no member can read are skipped, and so are ranges
   * that await their first checksums.
   *
   * @param equalizes whether in-sync members are made equal even without proof
   */
  public void reconcile(
      ActiveChecksums kept, SectorRange range, Reader reader, boolean equalizes, Outcome outcome)
      throws IOException {
    boolean untracked = bitmap.hasUntrackedWrites(range);
    if (untracked && isBlank(kept, range)) {
      return;
    }
    var lastKnown = LastKnownChecksums.read(kept, range);
    if (untracked && lastKnown.isBlank()) {
      setBlank(kept, range, true);
      return;
    }
    ChecksumVerifier verifier = kept.verifier();
    try (MemberImages copies = verifier.read(range)) {
      if (copies.images().isEmpty()) {
        return;
      }
      Leg source = copies.legOf(reader.of(range));
      ChecksumVerifier.Evaluation judgement = verifier.judge(copies);
      verifier.mend(copies, judgement);
      if (!copies.areEqual()) {
        chooseWithoutProof(verifier, copies, source, lastKnown, equalizes);
        verifier.record(copies, judgement.values());
      }
      if (damage.isListed(range)) {
        unlistRestored(copies, source, lastKnown);
      }
      if (untracked && !isShared) {
        listReturningCopies(verifier, copies, lastKnown.unmarked());
      }
      outcome.accept(range.startBytes(), copies.images().get(source));
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      if (range.lengthBytes() > BLOCK_BYTES) {
        for (long block : ChecksumBlocks.within(range)) {
          reconcile(kept, ChecksumBlocks.sectorsOf(block), reader, equalizes, outcome);
        }
      }
    }
  }

  /** A block that matches the checksum which it once failed is no longer damaged. */
  private void unlistRestored(MemberImages copies, Leg source, LastKnownChecksums lastKnown) {
    BlockChecksums actual =
        BlockChecksums.of(copies.range().startBytes(), copies.images().get(source));
    damage.compared(
        BadBlockLog.EMPTY,
        ChecksumBlocks.where(copies.range(), block -> actual.get(block) == lastKnown.get(block)),
        BadBlockLog.EMPTY,
        BadBlockLog.EMPTY);
  }

  private void chooseWithoutProof(
      ChecksumVerifier verifier,
      MemberImages copies,
      Leg reader,
      LastKnownChecksums lastKnown,
      boolean equalizes)
      throws IOException {
    // Other nodes keep reading during a takeover. On a single node, ClientGuard holds reads back.
    // With write-behind, Linux acknowledges writes that only the reader has, so it must win too.
    boolean mayHaveBeenRead = isShared || !equalizes || bitmap.header().writeBehind() > 0;
    Map<Long, ByteBuffer> chosen = new HashMap<>();
    for (long block : ChecksumBlocks.within(copies.range())) {
      if (!copies.areEqualAt(block) && lastKnown.wasCovered(block)) {
        Map<Leg, ByteBuffer> candidates = copies.copiesOf(block);
        chosen.put(
            block,
            candidates.get(
                SourceChoice.withoutProof(
                    candidates, reader, lastKnown.get(block), mayHaveBeenRead)));
      }
    }
    damage.uncertain(ChecksumBlocks.where(copies.range(), chosen::containsKey));
    for (Leg leg : copies.images().keySet()) {
      for (SectorRange run : copies.deviations(leg, chosen)) {
        damage
            .discarded()
            .add(new DiscardedCopies.Copy(leg.member().uuid(), run, copies.slice(leg, run)));
        if (equalizes) {
          boolean _ = verifier.replace(copies, leg, run, chosen);
        }
      }
    }
  }

  /**
   * Lists the blocks in which only a returning member matches the checksum. Either the in-sync copy
   * is corrupt, or it was written just before a restart, so the returning copy must not win.
   */
  private void listReturningCopies(
      ChecksumVerifier verifier, MemberImages copies, BlockChecksums unmarked) throws IOException {
    List<SectorRange> listed = new ArrayList<>();
    for (long block : copies.mismatches(unmarked).keySet()) {
      Map<Leg, ByteBuffer> returning = verifier.readRecovering(block);
      SourceChoice.matching(returning, unmarked.get(block))
          .ifPresent(leg -> {
            listed.add(ChecksumBlocks.sectorsOf(block));
            damage
                .discarded()
                .add(
                    new DiscardedCopies.Copy(
                        leg.member().uuid(), listed.getLast(), returning.get(leg)));
          });
    }
    if (!listed.isEmpty()) {
      damage.uncertain(BadBlockLog.of(listed));
    }
  }
}
