package io.mirrorctl.core.array.internal.assembly;

import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.ReleasedAssemblyPlan.Placement;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;

/**
 * A check that decides whether an array is allowed to start without its missing members. A member
 * is missing if the most up-to-date superblock assigns it a role but its disk is unavailable or
 * unusable.
 *
 * @param placements the available disks
 * @param numbers the numbers of the missing members, as in {@link Superblock#devNumber}
 */
public record ReleasedMissingMemberCheck(
    List<Placement> placements, Superblock freshest, ImmutableSortedSet<Integer> numbers) {

  public static ReleasedMissingMemberCheck of(List<Placement> placements, Superblock freshest) {
    Set<Integer> absent = new TreeSet<>();
    for (int role = 0; role < freshest.raidDisks(); role++) {
      freshest.holders(role).forEach(absent::add);
    }
    placements.stream()
        .filter(placement -> placement.role() >= 0)
        .forEach(placement -> absent.remove(placement.candidate().superblock().devNumber()));
    return new ReleasedMissingMemberCheck(placements, freshest, ImmutableSortedSet.copyOf(absent));
  }

  /**
   * Checks that the array is allowed to start without the missing members, and returns notices for
   * the operator.
   *
   * @param alone whether no other node is using the array, so that no node writes to the members
   *     that are missing on this node
   * @throws ArrayException if the array must not start
   */
  List<String> check(ArrayOptions options, boolean alone) throws ArrayException {
    if (alone && areAllRolesInSync()) {
      return numbers.stream()
          .map(number ->
              "role %d: the replacement disk is missing, so the original member stays in use"
                  .formatted(freshest.roleOf(number)))
          .toList();
    }
    if (numbers.isEmpty()) {
      return List.of();
    }
    if (!alone) {
      throw ArrayException.refused(
          ("other nodes are running the array with members (%s) that are not available"
                  + " on this node%s; start the array with the disks that mirrorctl detail lists"
                  + " on one of those nodes")
              .formatted(describeMissing(), describeExcluded()));
    }
    List<String> replaced = describeReplacedDisks();
    Optional<Placement> beingReplaced = findMemberBeingReplaced();
    // Read-only access does no harm.
    if (beingReplaced.isPresent() && !(options.run() && (options.force() || options.readOnly()))) {
      throw ArrayException.refused(
          "%s was being replaced by another disk (%s), which is unavailable and may now hold newer data; start the array with that disk%s"
              .formatted(
                  beingReplaced.get().candidate().disk(),
                  describeMissing(),
                  options.run()
                      ? ". If that disk is permanently lost, use --run --force; writes that reached"
                          + " only that disk are then lost"
                      : ""));
    }
    if (options.run()) {
      return List.of("started without " + describeMissing());
    }
    throw ArrayException.refused(
            replaced.isEmpty()
                ? ("%d of %d members are missing or stale (%s); reconnect any missing disks and"
                        + " try again. Otherwise, if no other node is using the array, --run starts the"
                        + " array without them, and data that only they hold is lost when they are"
                        + " re-added%s")
                    .formatted(
                        numbers.size(), freshest.raidDisks(), describeMissing(), describeExcluded())
                : "%s; start the array with the replacement disk, which is currently missing"
                    .formatted(String.join("; ", replaced)))
        .withRemedy(
            replaced.isEmpty()
                ? ArrayException.Remedy.DEGRADED_START
                : ArrayException.Remedy.UNSPECIFIED);
  }

  /**
   * Returns whether the array has at least two roles and an in-sync member for each of them.
   * Replacement disks are not counted. If every role has an in-sync member, no missing disk can
   * hold newer data. A missing disk could be newer only if the array had removed all of the
   * available in-sync members and kept running. The array records every removal in the superblocks
   * of the remaining members, and never removes its last in-sync member.
   */
  private boolean areAllRolesInSync() {
    long inSyncRoles =
        placements.stream()
            .filter(Placement::isInSync)
            .filter(
                placement -> !placement.candidate().superblock().has(SuperblockFeature.REPLACEMENT))
            .mapToInt(Placement::role)
            .distinct()
            .count();
    return inSyncRoles > 1 && inSyncRoles == freshest.raidDisks();
  }

  /**
   * Returns a description of each available disk that has been replaced by a disk that is now
   * missing.
   */
  private List<String> describeReplacedDisks() {
    List<String> replaced = new ArrayList<>();
    for (Placement placement : placements) {
      ReleasedAssemblyPlan.successor(placement.candidate().superblock(), freshest).stream()
          .filter(numbers::contains)
          .forEach(_ ->
              replaced.add(
                  "%s: %s"
                      .formatted(
                          placement.candidate().disk(),
                          ((MemberState.Faulty) placement.state()).cause())));
    }
    return replaced;
  }

  /**
   * Returns an available member whose replacement disk is missing. The replacement might have
   * completed, in which case the missing disk has taken the old member's place. Even then, the old
   * member's own superblock would still show the old member as in sync.
   */
  private Optional<Placement> findMemberBeingReplaced() {
    return placements.stream()
        .filter(Placement::isInSync)
        .filter(placement -> !placement.candidate().superblock().has(SuperblockFeature.REPLACEMENT))
        .filter(placement -> freshest.holders(placement.role()).anyMatch(numbers::contains))
        .findFirst();
  }

  private String describeMissing() {
    return numbers.stream()
        .map(number -> "role %d, disk number %d".formatted(freshest.roleOf(number), number))
        .collect(joining("; "));
  }

  private String describeExcluded() {
    String excluded =
        placements.stream()
            .filter(placement -> placement.state() instanceof MemberState.Faulty)
            .map(placement ->
                "%s: %s"
                    .formatted(
                        placement.candidate().disk(),
                        ((MemberState.Faulty) placement.state()).cause()))
            .collect(joining("; "));
    return excluded.isEmpty() ? "" : " (" + excluded + ")";
  }
}
