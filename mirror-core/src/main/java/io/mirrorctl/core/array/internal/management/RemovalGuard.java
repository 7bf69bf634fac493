package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.management.DamageCheck.Damage;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.ShellQuoter;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Decides whether a former member may hold the only good copy of some data. A removal does not
 * change the disk, but the operator takes the success of a replacement as permission to discard it.
 *
 * <p>Threading: any thread.
 *
 * @param array the name of the array
 */
public record RemovalGuard(String array, DamageCheck damage) {
  /** A condition for the removal of a disk. It examines only what this node has in memory. */
  public interface Condition {
    void check(MemberSet set) throws ArrayException;
  }

  /** Checks a condition against the findings that all nodes have recorded. */
  public void checkNow(Condition condition, MemberSet set) throws IOException {
    damage.refresh();
    condition.check(set);
  }

  /**
   * Returns a membership change that applies {@code removal} only if the condition holds. A step
   * first runs when this node holds the token, which other nodes need in order to record a finding.
   * It runs again while I/O is paused, and after each failure of a member.
   */
  public MemberSetManager.Step guard(Condition condition, MemberSetManager.Step removal) {
    var refreshed = new AtomicBoolean();
    return set -> {
      if (!refreshed.getAndSet(true)) {
        damage.refresh();
      }
      condition.check(set);
      return removal.apply(set);
    };
  }

  /** Returns why a faulty member should be kept, followed by the advice. Does not block. */
  public Optional<String> reasonToKeep(MemberSet set, String disk) {
    return set.findFirst(member -> member.disk().equals(disk))
        .filter(leg -> leg.isFaulty() && leg.member().superblock().isActive())
        .flatMap(leg -> damageThatNeeds(set, leg))
        .map(this::explain);
  }

  private Optional<Damage> damageThatNeeds(MemberSet set, MirrorLeg faulty) {
    Optional<Damage> found = damage.find(DamageCheck.copies(set));
    if (faulty.state().equals(MemberState.Faulty.REPLACED)) {
      return found;
    }
    // While a role is vacant, a removal is a step towards a re-add, which has a guard of its own.
    // Uncertain sectors are normal after a crash, and a failed disk has no better copy of them.
    return found.filter(kind -> !set.hasVacantRole() && kind != Damage.UNCERTAIN);
  }

  /** Returns the condition for removing a disk whose place {@code newDisk} has taken. */
  public Condition isReplaced(String disk, String newDisk) {
    return set -> {
      Member successor = inSyncSuccessor(set, disk, newDisk);
      // A rebuild without gaps has copied every sector, whatever the other members lack.
      boolean isFlawless = successor.badBlocks().isEmpty() && successor.readErrors().get() == 0;
      Optional<Damage> found =
          damage.find(isFlawless ? List.of(successor) : DamageCheck.copies(set));
      if (found.isPresent()) {
        throw ArrayException.refused(
            "%s is kept, because %s. When you no longer need it, try again, or use remove, which does not refuse"
                .formatted(disk, explain(found.get())));
      }
    };
  }

  /** Returns the member that has replaced a disk, or throws an exception if it is not in sync. */
  public Member inSyncSuccessor(MemberSet set, String disk, String newDisk) throws ArrayException {
    Optional<MirrorLeg> successor = set.findFirst(member -> member.disk().equals(newDisk));
    if (successor.filter(MirrorLeg::isInSync).isPresent()) {
      // Another member has not been rebuilt, so nothing shows that all its sectors are readable.
      if (set.findFirst(member -> member.disk().equals(disk))
          .map(old -> old.member().superblock())
          .filter(own -> own.isActive() && own.role() != successor.get().role())
          .isPresent()) {
        throw ArrayException.failed(
            "%s was not removed, because %s has not taken its role; name the disk that has replaced it, or use add for a new disk"
                .formatted(disk, newDisk));
      }
      return successor.get().member();
    }
    String state =
        successor
            .map(leg ->
                leg.state() instanceof MemberState.Faulty(String cause)
                    ? "has failed (" + cause + ")"
                    : "is not in sync")
            .orElse("is not a member");
    String advice;
    if (successor.filter(MirrorLeg::isRecovering).isPresent()) {
      advice = "repeat the command to wait for its rebuild";
    } else if (set.inSync().stream().anyMatch(leg -> leg.member().disk().equals(disk))) {
      advice = "the old disk is still in use, so repeat the command with another new disk";
    } else {
      advice =
          "keep the old disk unchanged, and restore the redundancy as mirrorctl status advises";
    }
    throw ArrayException.failed(
        "%s was not removed, because %s %s; %s".formatted(disk, newDisk, state, advice));
  }

  private String explain(Damage found) {
    String text =
        switch (found) {
          case BAD_BLOCKS ->
              "an in-sync disk has bad blocks. Restore the sectors that mirrorctl examine DISK lists for the in-sync disks; overwriting the sectors repairs them";
          case READ_ERRORS ->
              "every in-sync disk has had read errors. Run mirrorctl check %s to find out whether all data is readable";
          case DAMAGED ->
              "the array has damaged or differing sectors. Run mirrorctl check %s --mend, and restore the sectors that it still lists";
          case UNCERTAIN ->
              "a recovery had to choose between differing copies. Verify the sectors that mirrorctl check %1$s --list shows, and run mirrorctl check %1$s --acknowledge";
        };
    return "it may hold the only good copy of some data: "
        + text.formatted(ShellQuoter.quote(array))
        + ". To read the old disk, stop the array and assemble that disk alone with --readonly --run";
  }
}
