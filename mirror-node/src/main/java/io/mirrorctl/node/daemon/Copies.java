package io.mirrorctl.node.daemon;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.node.daemon.DiskSearch.Found;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * Disks that a search found with one device UUID: one of them is the member. The others are copies
 * of it, or paths below a multipath device. Superblocks do not show which is the member: a copy
 * that was tried out may look newer than the member.
 */
final class Copies {
  private Copies() {}

  /**
   * Leaves the copies out. Where nothing says which disk is the member, all of them stay, which an
   * assembly refuses.
   *
   * @param noted names of the array's disks when it was last in use here
   * @param notices gets what was left out
   */
  static ImmutableList<Found> leaveOut(
      List<Found> found, Collection<String> noted, List<String> notices) {
    Map<UUID, List<Found>> disks = new LinkedHashMap<>();
    found.forEach(one ->
        disks.computeIfAbsent(one.superblock().deviceUuid(), _ -> new ArrayList<>()).add(one));
    var members = ImmutableList.<Found>builder();
    for (List<Found> twins : disks.values()) {
      List<Found> likely = likely(twins, noted);
      members.addAll(likely);
      twins.stream()
          .filter(twin -> !likely.contains(twin))
          .forEach(twin ->
              notices.add(
                  "%s is a copy of %s, and not used"
                      .formatted(twin.disk(), MeantArray.names(likely))));
    }
    return members.build();
  }

  /**
   * Disks that lack what the other members have, though their superblocks agree: a member that was
   * put back from a snapshot, or a copy of one that is gone. An assembly would overwrite them.
   *
   * @param noted names of the array's disks when it was last in use here
   */
  static ImmutableList<Found> olderStates(List<Found> found, Collection<String> noted) {
    return found.stream()
        .filter(one -> DeviceNames.HOST.isKernels(one.disk()) && !isKnown(one, noted))
        .filter(one -> found.stream().anyMatch(other -> isOlderState(one, other)))
        .collect(toImmutableList());
  }

  /** If a disk lags further, the assembly knows that the array has gone on without it. */
  private static boolean isOlderState(Found one, Found other) {
    return one.superblock().keepsUpWith(other.superblock()) && one.lacksWritesOf(other);
  }

  /** Whether it has a name that leads to the same disk after each boot. */
  private static boolean isKnown(Found found, Collection<String> noted) {
    return noted.stream()
        .filter(name -> !DeviceNames.HOST.isKernels(name))
        .anyMatch(name -> DiskPatterns.isSame(name, found.disk()));
  }

  private static List<Found> likely(List<Found> twins, Collection<String> noted) {
    List<Found> whole =
        twins.stream().filter(twin -> !DeviceNames.HOST.isPart(twin.disk())).toList();
    List<Found> known = whole.stream().filter(twin -> isKnown(twin, noted)).toList();
    return known.size() == 1 ? known : whole.isEmpty() ? twins : whole;
  }
}
