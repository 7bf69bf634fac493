package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskRemedy;
import java.io.IOException;
import java.util.function.Predicate;

/**
 * One automatic re-add of a disk. An automatic re-add makes the same checks as the {@code re-add}
 * command, and also refuses a disk that has changed since its failure was recorded.
 */
final class ReAddAttempt implements ReAddPreconditionCheck {
  // The failure record stores these texts, and it has no other field for the kind of a refusal.
  // Every release reads them, so they must not be reworded.
  static final String CHANGED_ELSEWHERE =
      "the disk has been used elsewhere or restored from a copy since its failure was recorded";
  static final String NOT_COVERED_BY_BITMAP = DiskFailureHistory.NOT_COVERED_BY_BITMAP;

  private final DiskFailureHistory history;
  private final MemberSetManager members;
  private final ClusterPort cluster;
  private final Predicate<DiskFailureHistory> isAllowed;

  /**
   * Creates an attempt for one disk.
   *
   * @param isAllowed tests the remaining conditions for an automatic re-add; its argument is the
   *     current record of the disk's failure
   */
  ReAddAttempt(
      DiskFailureHistory history,
      MemberSetManager members,
      ClusterPort cluster,
      Predicate<DiskFailureHistory> isAllowed) {
    this.history = history;
    this.members = members;
    this.cluster = cluster;
    this.isAllowed = isAllowed;
  }

  /**
   * Returns the remedy for a recorded refusal. The {@code re-add} command overrides the refusals of
   * this class. Any other refusal comes from the checks of that command, and has its own advice.
   */
  static DiskRemedy remedyFor(String refusal) {
    return refusal.equals(CHANGED_ELSEWHERE) || refusal.equals(NOT_COVERED_BY_BITMAP)
        ? DiskRemedy.RE_ADD
        : DiskRemedy.NONE;
  }

  @Override
  public void inspect(CandidateDisk disk, boolean coveredByBitmap) throws IOException {
    Superblock own = disk.superblock();
    if (!own.deviceUuid().equals(history.disk().uuid())
        || !history.failure().matchesEventCount(own.events())) {
      throw ArrayException.refused(CHANGED_ELSEWHERE);
    }
    boolean hasBitmap = members.current().superblock().has(SuperblockFeature.BITMAP_OFFSET);
    // A disk that was never used, or was still being rebuilt, holds no copy that is worth keeping.
    boolean holdsCopy = own.events() > 0 && !own.has(SuperblockFeature.RECOVERY_OFFSET);
    if (hasBitmap && !coveredByBitmap && holdsCopy) {
      throw ArrayException.refused(NOT_COVERED_BY_BITMAP);
    }
    confirm();
    if (history.cause() == DiskFailureCause.NO_SPACE) {
      checkSpace(disk);
    }
  }

  void checkSpace(CandidateDisk disk) throws IOException {
    cluster.exclusively(() -> {
      confirm();
      SpaceAllocationProbe.run(disk.device(), disk.superblock());
    });
  }

  @Override
  public void confirm() throws IOException {
    MemberSet set = members.current();
    if (set.find(history.disk().uuid()).filter(leg -> !leg.isFaulty()).isPresent()) {
      throw ArrayException.failed("the disk has already been re-added");
    }
    DiskFailureRecord record =
        members
            .failureLog()
            .update(stored -> stored.update(history, entry -> entry.extendedTo(set.events() + 1)));
    if (record.current(history).filter(isAllowed).isEmpty()) {
      throw ArrayException.failed("the conditions for an automatic re-add are no longer met");
    }
  }
}
