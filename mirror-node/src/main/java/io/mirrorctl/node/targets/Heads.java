package io.mirrorctl.node.targets;

import com.google.common.collect.ImmutableSortedMap;
import io.mirrorctl.scsi.state.HeadRoles;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.UUID;
import java.util.function.LongPredicate;
import java.util.stream.Stream;

/**
 * The nodes that serve a cluster's targets together, as one of them knows them at a moment.
 *
 * @param all by the tags of their portal groups, also those that are away
 */
record Heads(SortedMap<Integer, Head> all) {
  static final Heads NONE = new Heads(ImmutableSortedMap.of());

  /**
   * One of them.
   *
   * @param isUp whether the incarnation in its entry is in the cluster
   */
  record Head(HeadEntry entry, boolean isUp) {

    /** Whether it has the array of a LUN in use. */
    boolean has(UUID array) {
      return isUp && entry.arrays().contains(array.toString());
    }

    HeadRoles.Master asMaster() {
      return new HeadRoles.Master(entry.group(), entry.incarnation());
    }
  }

  Heads {
    all = ImmutableSortedMap.copyOf(all);
  }

  static Heads of(Collection<Head> heads) {
    ImmutableSortedMap.Builder<Integer, Head> all = ImmutableSortedMap.naturalOrder();
    heads.forEach(head -> all.put(head.entry().group(), head));
    return new Heads(all.build());
  }

  /** The names of those that serve now. */
  List<String> names() {
    return serving().map(HeadEntry::node).toList();
  }

  /**
   * The names of those that serve beside others and listen at every address, so that the others
   * cannot announce them to hosts.
   */
  List<String> withoutAddress() {
    return serving().count() < 2
        ? List.of()
        : serving().filter(entry -> entry.addresses().isEmpty()).map(HeadEntry::node).toList();
  }

  private Stream<HeadEntry> serving() {
    return all.values().stream()
        .filter(head -> head.isUp() && !head.entry().portals().isEmpty())
        .map(Head::entry);
  }

  /**
   * The two heads whose interlinks connect to each other, or the one that waits for a second: those
   * longest in the cluster, so that a newcomer breaks no connection. All heads find the same.
   */
  List<Head> linked() {
    return all.values().stream()
        .filter(head -> head.isUp() && head.entry().interlink().isPresent())
        .sorted(Comparator.comparingLong(head -> head.entry().incarnation()))
        .limit(2)
        .toList();
  }

  boolean isLinked(int group) {
    return linked().stream().anyMatch(head -> head.entry().group() == group);
  }

  /** Whether an interlink connects two other heads, so that nobody would reach this one by it. */
  boolean isInReserve(int group) {
    return linked().size() == 2 && !isLinked(group);
  }

  /** The sessions with a target, at any of the heads. */
  List<TargetStatus.Session> sessions(String target) {
    return all.values().stream()
        .filter(Head::isUp)
        .flatMap(head -> head.entry().sessions().getOrDefault(target, List.of()).stream())
        .toList();
  }

  /** The same, updated with which heads are away by now. */
  Heads without(LongPredicate gone) {
    boolean isSame =
        all.values().stream()
            .allMatch(head -> head.isUp() != gone.test(head.entry().incarnation()));
    return isSame
        ? this
        : of(
            all.values().stream()
                .map(head -> new Head(head.entry(), !gone.test(head.entry().incarnation())))
                .toList());
  }

  /** The same with what a head says of itself now. */
  Heads with(HeadEntry entry) {
    var next = new TreeMap<>(all);
    next.put(entry.group(), new Head(entry, true));
    return next.equals(all) ? this : new Heads(next);
  }

  /** Whether one of them has the array of a LUN in use. */
  boolean haveAny(UUID array) {
    return all.values().stream().anyMatch(head -> head.has(array));
  }

  /** Whether all that are there have it. */
  boolean haveAll(UUID array) {
    return all.values().stream().allMatch(head -> !head.isUp() || head.has(array));
  }

  boolean isUp(int group) {
    return Optional.ofNullable(all.get(group)).filter(Head::isUp).isPresent();
  }

  /** The head that can be the master of a LUN; empty if it cannot now. */
  Optional<Head> able(int group, UUID array) {
    return Optional.ofNullable(all.get(group)).filter(head -> head.has(array));
  }

  /** The master of a LUN, if it can go on as that. */
  Optional<Head> master(HeadRoles roles, UUID array) {
    return roles
        .master()
        .flatMap(
            master -> able(master.group(), array).filter(head -> head.asMaster().equals(master)));
  }

  /** Whether what the master of a LUN reports about itself is not known here yet. */
  boolean isMasterNew(HeadRoles roles) {
    return roles
        .master()
        .filter(master -> {
          Head known = all.get(master.group());
          return known == null || known.entry().incarnation() < master.head();
        })
        .isPresent();
  }

  /**
   * The next master of a LUN that has none: the preferred head, or the first other one.
   *
   * @param byLink whether the others reach the master by an interlink only
   */
  Optional<Head> heir(HeadRoles roles, UUID array, boolean byLink) {
    return roles
        .preferred()
        .filter(group -> !byLink || !isInReserve(group))
        .flatMap(group -> able(group, array))
        .or(() -> candidates(array, byLink).findFirst());
  }

  /** The heads that can be the master of a LUN, the best one first. */
  Stream<Head> candidates(UUID array, boolean byLink) {
    return all.values().stream()
        .filter(head -> head.has(array))
        .sorted(Comparator.comparing(head -> byLink && isInReserve(head.entry().group())));
  }
}
