package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.BitmapBaseline;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import java.io.IOException;
import java.util.function.Predicate;

/**
 * The checks of one attempt to make a returning disk a spare. A disk that has failed must pass the
 * checks of a {@link ReAddAttempt}, with its {@link BitmapBaseline} in place of the bitmap. A spare
 * that was merely absent must still be a spare according to its own superblock and the array's.
 */
final class SpareReturnAttempt implements ReAddPreconditionCheck {
  private final DiskFailureHistory history;
  private final MemberSetManager members;
  private final ReAddAttempt reAdd;
  private final DamageCheck damage;

  SpareReturnAttempt(
      DiskFailureHistory history,
      MemberSetManager members,
      ClusterPort cluster,
      DamageCheck damage,
      Predicate<DiskFailureHistory> isAllowed) {
    this.history = history;
    this.members = members;
    this.damage = damage;
    this.reAdd = new ReAddAttempt(history, members, cluster, isAllowed);
  }

  /** Returns whether a superblock says that its disk is a spare. */
  static boolean isSpare(Superblock own) {
    return own.role() == Superblock.ROLE_SPARE && !SuperblockWriter.isAnnouncement(own);
  }

  /** Returns whether the superblocks show that the spare was failed or removed. */
  static boolean isExcluded(DiskFailureHistory spare, MemberSet set) {
    return set.superblock().roleOf(spare.disk().number()) == Superblock.ROLE_FAULTY;
  }

  @Override
  public void inspect(CandidateDisk disk, boolean coveredByBitmap) throws IOException {
    Superblock own = disk.superblock();
    if (!own.deviceUuid().equals(history.disk().uuid())) {
      throw ArrayException.refused(ReAddAttempt.CHANGED_ELSEWHERE);
    }
    if (isSpare(own)) {
      confirm();
      return;
    }
    if (history.spare()) {
      // The disk received a role just before it failed, so the rules for members apply to it.
      members
          .failureLog()
          .update(record -> record.update(history, entry -> entry.withSpare(false)));
      throw ArrayException.failed("it is no longer a spare");
    }
    if (own.raidDisks() > members.current().raidDisks()) {
      throw ArrayException.refused("an operator has reduced the number of members since it failed");
    }
    var traces = DiskFailureRecordUpdater.traces(disk, RollbackDetectionCounter::number);
    reAdd.inspect(
        disk, history.baseline().filter(one -> one.isReachedBy(own.events(), traces)).isPresent());
    // The record no longer shows whether the disk had run out of space.
    reAdd.checkSpace(disk);
  }

  @Override
  public void confirm() throws IOException {
    if (history.cause() != DiskFailureCause.NONE) {
      damage.refresh();
      reAdd.confirm();
    } else if (isExcluded(history, members.current())
        || members.failureLog().read().current(history).isEmpty()) {
      throw ArrayException.failed("the spare has been failed or removed");
    }
  }
}
