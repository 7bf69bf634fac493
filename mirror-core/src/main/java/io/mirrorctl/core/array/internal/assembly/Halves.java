package io.mirrorctl.core.array.internal.assembly;

import static java.util.stream.Collectors.joining;
import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.Candidate;
import io.mirrorctl.core.format.Superblock;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.IntStream;

/** Parts of an array that went on without each other, detected from their superblocks alone. */
public final class Halves {
  private Halves() {}

  /**
   * Refuses two groups of members that each went on without the other: both may hold acknowledged
   * writes, and no counter shows which are wanted.
   */
  static void check(List<AssemblyPlan.Placed> placed, Superblock freshest) throws ArrayException {
    String current =
        placed.stream()
            .filter(AssemblyPlan.Placed::isInSync)
            .map(place -> place.candidate().disk())
            .collect(joining(", "));
    Set<Candidate> connected = connected(placed);
    for (AssemblyPlan.Placed place : placed) {
      Superblock own = place.candidate().superblock();
      boolean wentOnAlone =
          own.isActive()
              && (!connected.contains(place.candidate()) || wentOnInstead(own, freshest));
      if (wentOnAlone) {
        throw ArrayException.refused(
            ("%s (events %d) and %s (events %d) each went on without the other, so both may"
                    + " hold newer data and cannot be merged; first assemble each side alone with"
                    + " --readonly --run and copy what you need. Then assemble the side to keep with"
                    + " --run, run zero-superblock on the other and add it; changes that only the"
                    + " other side holds are lost")
                .formatted(place.candidate().disk(), own.events(), current, freshest.events()));
      }
      boolean sameEventsOtherRoles =
          place.role() >= 0
              && own.events() == freshest.events()
              && !sameRoles(own, freshest) // one may still call a member leaving that has stayed
              && !sameRoles(own.settled(), freshest.settled());
      if (sameEventsOtherRoles) {
        throw ArrayException.refused(
            ("%s has the same events (%d) as the other members but other roles, so their"
                    + " histories have diverged; first assemble each side alone with --readonly --run"
                    + " and copy what you need. Then assemble one side with --run; changes that only"
                    + " the other side holds are lost when it is added again")
                .formatted(place.candidate().disk(), own.events()));
      }
    }
  }

  /**
   * The members in use, and those that one of them may have dropped. A member is only ever dropped
   * by another one that it knew, so one that knows none went on by itself. A member that is not at
   * hand gets the benefit of the doubt.
   */
  private static Set<Candidate> connected(List<AssemblyPlan.Placed> placed) {
    Set<Candidate> connected = new HashSet<>();
    Set<Integer> strangers = new HashSet<>();
    for (AssemblyPlan.Placed place : placed) {
      strangers.add(place.candidate().superblock().devNumber());
    }
    boolean grown = true;
    while (grown) {
      grown = false;
      for (AssemblyPlan.Placed place : placed) {
        Superblock own = place.candidate().superblock();
        boolean inUse = !(place.state() instanceof MemberState.Faulty);
        if ((inUse || otherMembers(own).anyMatch(number -> !strangers.contains(number)))
            && connected.add(place.candidate())) {
          strangers.remove(own.devNumber());
          grown = true;
        }
      }
    }
    return connected;
  }

  /**
   * Whether the freshest superblock records an unfinished change without this disk, and this disk's
   * records an array without the freshest disk. This disk's events may still be lower, as a change
   * may take several attempts.
   */
  private static boolean wentOnInstead(Superblock own, Superblock freshest) {
    return freshest.isLeaving(own.devNumber())
        && own.roleOf(freshest.devNumber()) >= own.raidDisks();
  }

  /** The numbers of the members that a superblock lists besides its own disk. */
  private static IntStream otherMembers(Superblock own) {
    return IntStream.range(0, own.devRoles().length())
        .filter(number -> number != own.devNumber() && own.roleOf(number) < own.raidDisks());
  }

  /**
   * Whether a disk that left an array may have gone on by itself since: the array that its
   * superblock describes had no other member, or none in the roles that are in sync now.
   */
  public static boolean wentOnWithout(Superblock own, Set<Integer> rolesNow) {
    Set<Integer> others = otherMembers(own).map(own::roleOf).boxed().collect(toSet());
    return others.isEmpty()
        || (!rolesNow.contains(own.role()) && Collections.disjoint(others, rolesNow));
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
