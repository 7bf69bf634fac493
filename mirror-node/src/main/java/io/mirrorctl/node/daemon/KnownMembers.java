package io.mirrorctl.node.daemon;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.format.Superblock;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.stream.IntStream;

/**
 * What the disks at hand record about the other members of their array.
 *
 * @param freshest the superblock that counts; empty if no disk at hand has a role
 * @param absent numbers of the disks that it counts on, and that are not at hand
 */
record KnownMembers(Optional<Superblock> freshest, ImmutableSet<Integer> absent) {

  static KnownMembers of(Collection<DiskSearch.Found> atHand) {
    Optional<Superblock> freshest =
        Superblock.freshest(atHand.stream().map(DiskSearch.Found::superblock));
    Set<Integer> absent = new TreeSet<>();
    if (freshest.isPresent()) {
      for (int role = 0; role < freshest.get().raidDisks(); role++) {
        freshest.get().holders(role).forEach(absent::add);
      }
      atHand.stream()
          .map(DiskSearch.Found::superblock)
          .filter(own -> own.keepsUpWith(freshest.get()))
          .forEach(own -> absent.remove(own.devNumber()));
    }
    return new KnownMembers(freshest, ImmutableSet.copyOf(absent));
  }

  boolean isComplete() {
    return freshest.isPresent() && absent.isEmpty();
  }

  /** Whether each role has its member at hand. */
  boolean isWhole() {
    return isComplete()
        && IntStream.range(0, freshest.get().raidDisks())
            .allMatch(role -> freshest.get().holders(role).findAny().isPresent());
  }

  /** Whether it counts on disks that came in after it was made. */
  boolean missesLaterOnes() {
    return absent.stream().anyMatch(number -> number >= freshest.orElseThrow().raidDisks());
  }

  /** Whether the array still has a use for a disk at hand: not for one that was replaced. */
  boolean wants(DiskSearch.Found found) {
    Superblock own = found.superblock();
    return freshest
        .filter(of -> own.isActive() && of.roleOf(own.devNumber()) >= of.raidDisks())
        .isEmpty();
  }

  /** Whether the array went on without a disk at hand, whose number another one may have by now. */
  boolean isPast(DiskSearch.Found found) {
    Superblock own = found.superblock();
    return freshest.filter(of -> own.isActive() && !own.keepsUpWith(of)).isPresent();
  }

  /** Whether it has a role in the array as that is now. */
  boolean has(DiskSearch.Found found) {
    Superblock own = found.superblock();
    return own.isActive()
        && freshest
            .filter(own::keepsUpWith)
            .filter(of -> of.roleOf(own.devNumber()) < of.raidDisks())
            .isPresent();
  }

  /** Those of these disks that are missed; of copies of one disk none. */
  List<DiskSearch.Found> missed(UUID array, List<DiskSearch.Found> among) {
    List<DiskSearch.Found> members =
        among.stream().filter(found -> found.superblock().setUuid().equals(array)).toList();
    return members.stream()
        .filter(found ->
            freshest.isEmpty()
                || (absent.contains(found.superblock().devNumber())
                    && found.superblock().keepsUpWith(freshest.get())))
        .filter(found -> isOnlyOne(found, members))
        .toList();
  }

  private static boolean isOnlyOne(DiskSearch.Found found, List<DiskSearch.Found> members) {
    return members.stream()
            .map(member -> member.superblock().deviceUuid())
            .filter(found.superblock().deviceUuid()::equals)
            .count()
        == 1;
  }
}
