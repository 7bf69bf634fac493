package io.mirrorctl.core.array.internal.assembly;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.PlacedDisk;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskId;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.stream.IntStream;

/**
 * A detector for split brain, in which two groups of members each continued without the other. At a
 * start, the detector uses only the superblocks.
 */
public final class SplitBrainDetection {
  private SplitBrainDetection() {}

  /**
   * Returns the evidence that two groups of members each continued without the other. Both groups
   * might hold acknowledged writes, and no counter shows which writes should be kept.
   */
  static Optional<StartVerdict.Cause> find(List<PlacedDisk> placements, Superblock freshest) {
    List<String> current =
        placements.stream().filter(PlacedDisk::isInSync).map(PlacedDisk::name).toList();
    Set<PlacedDisk> connected = connected(placements);
    for (PlacedDisk placement : placements) {
      Superblock own = placement.superblock();
      boolean hasDiverged =
          own.isActive() && (!connected.contains(placement) || removedEachOther(own, freshest));
      if (hasDiverged) {
        return Optional.of(
            new StartVerdict.UsedSeparately(
                placement.name(), own.events(), current, freshest.events()));
      }
      boolean sameEventsOtherRoles =
          placement.role() >= 0
              && own.events() == freshest.events()
              && !sameRoles(
                  own,
                  // One superblock may still mark a member as leaving although it has stayed.
                  freshest)
              && !sameRoles(own.settled(), freshest.settled());
      if (sameEventsOtherRoles) {
        return Optional.of(new StartVerdict.RolesDiffer(placement.name(), own.events()));
      }
    }
    return Optional.empty();
  }

  /**
   * Returns the disks that have not diverged from the array. The result always includes the members
   * in use. A former member's superblock lists the other members that the array had when the former
   * member was last in use. Only those peers can have recorded the former member's removal. The
   * former member is therefore included in the result if one of its peers is included. It is also
   * included if one of its peers is unavailable, because that peer might have recorded the removal.
   * A former member that meets neither condition is considered to have been used separately.
   */
  private static Set<PlacedDisk> connected(List<PlacedDisk> placements) {
    Set<PlacedDisk> connected = new HashSet<>();
    Set<Integer> unconnectedNumbers = new HashSet<>();
    for (PlacedDisk placement : placements) {
      // A disk that never got a role may have taken the number of a removed peer.
      if (placement.superblock().isActive()) {
        unconnectedNumbers.add(placement.superblock().devNumber());
      }
    }
    boolean grown = true;
    while (grown) {
      grown = false;
      for (PlacedDisk placement : placements) {
        Superblock own = placement.superblock();
        boolean inUse = !(placement.state() instanceof MemberState.Faulty);
        if ((inUse || otherMembers(own).anyMatch(number -> !unconnectedNumbers.contains(number)))
            && connected.add(placement)) {
          if (own.isActive()) {
            unconnectedNumbers.remove(own.devNumber());
          }
          grown = true;
        }
      }
    }
    return connected;
  }

  /**
   * Returns whether a disk and the most up-to-date disk have removed each other from the array,
   * according to their superblocks. Two conditions must hold. First, the superblock {@code
   * freshest} shows that the removal of the disk began but did not finish. Second, the disk's own
   * superblock, {@code own}, assigns no role to the most up-to-date disk. The disks can have
   * removed each other even if {@code own} has the lower event count, because a member change can
   * take several attempts.
   */
  private static boolean removedEachOther(Superblock own, Superblock freshest) {
    return freshest.isLeaving(own.devNumber())
        && own.roleOf(freshest.devNumber()) >= own.raidDisks();
  }

  /** Returns the device numbers of the other members that a disk's superblock lists. */
  private static IntStream otherMembers(Superblock own) {
    return IntStream.range(0, own.devRoles().length())
        .filter(number -> number != own.devNumber() && own.roleOf(number) < own.raidDisks());
  }

  /**
   * Returns whether a disk might have been used on its own after leaving the array. The result is
   * true if the disk's superblock lists no other member. It is also true if none of the roles in
   * that superblock, including the disk's own, is currently in sync ({@code inSyncRoles}).
   */
  public static boolean mayHaveDiverged(Superblock own, Set<Integer> inSyncRoles) {
    Set<Integer> others = otherMembers(own).map(own::roleOf).boxed().collect(toSet());
    return others.isEmpty()
        || (!inSyncRoles.contains(own.role()) && Collections.disjoint(others, inSyncRoles));
  }

  /**
   * Returns whether the array's failure record proves that a disk is merely old, although {@link
   * #mayHaveDiverged} is true. That happens when all members that the disk lists have left the
   * array too. The disk must be unchanged since its own failure, and the array must have used one
   * of those members at a later event count. That member then cannot have formed a separate array
   * with the disk.
   */
  public static boolean isMerelyOld(Superblock own, DiskFailureRecord record) {
    Optional<DiskFailure> failure =
        record
            .find(own.deviceUuid())
            .or(() -> record.find(DiskId.unidentified(own.devNumber()).uuid()))
            .map(DiskFailureHistory::failure)
            .filter(recorded -> recorded.matchesEventCount(own.events()));
    return failure.isPresent()
        && record.disks().stream()
            .filter(peer -> otherMembers(own).anyMatch(number -> number == peer.disk().number()))
            .filter(peer -> peer.failure().before() > own.events())
            // Earlier releases record an operator's command as if the disk had been in use until
            // then.
            .anyMatch(peer -> !peer.cause().isCommand() || own.events() <= failure.get().before());
  }

  private static boolean sameRoles(Superblock one, Superblock other) {
    int length = Math.max(one.devRoles().length(), other.devRoles().length());
    for (int number = 0; number < length; number++) {
      if (one.roleOf(number) != other.roleOf(number)) {
        return false;
      }
    }
    return true;
  }
}
