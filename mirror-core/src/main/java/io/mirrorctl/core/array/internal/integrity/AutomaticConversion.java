package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.format.ChecksumCodec.Label;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.util.OptionalLong;
import org.jspecify.annotations.Nullable;

/**
 * Decides when this node converts CRC-32C checksums without a command, and keeps the progress in
 * the label; see docs/protocols/checksums.md. The sync thread checks the data in turns, each of
 * which holds the resync permit from {@link #beginTurn} until after {@link #endTurn}.
 *
 * <p>Threading: the sync thread. Any thread may call {@link #isDue}.
 */
public final class AutomaticConversion {
  private final ArrayChecksumManager checksums;
  private final ClusterPort cluster;
  private final MemberSetManager members;
  private final ResyncThreadCoordinator passes;

  /** The attempt of the latest turn, if all nodes are known to produce combined values. */
  private @Nullable ChecksumConversion attempt;

  /** Signals that a command has suspended the sync thread. */
  private static final class Suspended extends IOException {
    private static final long serialVersionUID = 1L;
  }

  AutomaticConversion(
      ArrayChecksumManager checksums,
      ClusterPort cluster,
      MemberSetManager members,
      ResyncThreadCoordinator passes) {
    this.checksums = checksums;
    this.cluster = cluster;
    this.members = members;
    this.passes = passes;
  }

  /**
   * Returns whether the array has old checksums, is able to store new ones, and has this node in
   * its lowest active slot. Does not block.
   */
  public boolean isDue() {
    return checksums
            .subsystem()
            .filter(active -> hasOldValues(active.table().kind()) && active.writer().mayStore())
            .isPresent()
        && !members.current().isDataIncomplete()
        && cluster.otherSlots().stream().allMatch(other -> other > cluster.slot());
  }

  private static boolean hasOldValues(ChecksumKind kind) {
    return kind == ChecksumKind.CRC32C || kind == ChecksumKind.CONVERTING;
  }

  /** Returns whether this node has made sure that all new writes get combined values. */
  public boolean hasBegun() {
    return attempt != null && attempt.isCurrent();
  }

  /**
   * Makes all nodes produce combined values, unless they already do.
   *
   * @return the sector at which the check continues, or empty if the turn cannot take place
   */
  public OptionalLong beginTurn() throws IOException {
    ChecksumSubsystem active = checksums.subsystem().orElse(null);
    if (active == null || !isDue()) {
      return OptionalLong.empty();
    }
    var next = new ChecksumConversion(checksums, active, cluster, members, this::runAsPass);
    long position = checksums.findLabel().map(Label::convertedSectors).orElse(0L);
    // Only progress proves that the writer of the label has lived to tell all nodes about it.
    if (position == 0 && !hasBegun()) {
      try {
        next.begin();
      } catch (Suspended _) {
        return OptionalLong.empty();
      }
    }
    attempt = next;
    return OptionalLong.of(position);
  }

  /**
   * Records that the turn has checked the array up to the sector and has stored its pages. If a
   * member was missing at any time, nothing is recorded, so a later turn repeats this one.
   *
   * @return whether the progress was recorded
   */
  public boolean endTurn(long sector) throws IOException {
    if (attempt == null || !attempt.isCurrent() || attempt.hasSkipped() || !isDue()) {
      return false;
    }
    try {
      if (sector < members.current().sizeSectors()) {
        attempt.saveProgress(sector);
      } else {
        attempt.finish();
      }
      return true;
    } catch (Suspended _) {
      return false; // The command may move or remove the label.
    }
  }

  /** The permit excludes only other nodes. A local command waits for the end of a pass. */
  private void runAsPass(IoTask change) throws IOException {
    if (!passes.tryBeginPass()) {
      throw new Suspended();
    }
    try {
      // Acquiring the lock completes any change that a dead node had begun.
      cluster.exclusively(() -> {});
      change.run();
    } finally {
      passes.endPass();
    }
  }
}
