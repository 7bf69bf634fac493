package io.mirrorctl.node.targets;

import com.google.common.collect.ImmutableSortedMap;
import io.mirrorctl.scsi.state.LunMasterAssignment;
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
 * One node's snapshot of all the nodes that jointly serve a cluster's targets.
 *
 * @param all the heads by portal group tag, including those that are offline
 */
record IscsiHeadsSnapshot(SortedMap<Integer, Head> all) {
  static final IscsiHeadsSnapshot NONE = new IscsiHeadsSnapshot(ImmutableSortedMap.of());

  /**
   * One head.
   *
   * @param isUp whether the incarnation in the head's entry is in the cluster
   */
  record Head(IscsiHeadRegistration entry, boolean isUp) {

    /** Returns whether the head is using the given LUN's array. */
    boolean runsArray(UUID array) {
      return isUp && entry.arrays().contains(array.toString());
    }

    LunMasterAssignment.Master asMaster() {
      return new LunMasterAssignment.Master(entry.group(), entry.incarnation());
    }
  }

  IscsiHeadsSnapshot {
    all = ImmutableSortedMap.copyOf(all);
  }

  static IscsiHeadsSnapshot of(Collection<Head> heads) {
    ImmutableSortedMap.Builder<Integer, Head> all = ImmutableSortedMap.naturalOrder();
    heads.forEach(head -> all.put(head.entry().group(), head));
    return new IscsiHeadsSnapshot(all.build());
  }

  /** Returns the names of the heads that are currently serving. */
  List<String> servingNames() {
    return serving().map(IscsiHeadRegistration::node).toList();
  }

  /**
   * Returns the names of the serving heads that listen only on the wildcard address. The other
   * heads cannot advertise a wildcard address to initiators. The list is empty if fewer than two
   * heads are serving.
   */
  List<String> headsWithoutAddress() {
    return serving().count() < 2
        ? List.of()
        : serving()
            .filter(entry -> entry.addresses().isEmpty())
            .map(IscsiHeadRegistration::node)
            .toList();
  }

  private Stream<IscsiHeadRegistration> serving() {
    return all.values().stream()
        .filter(head -> head.isUp() && !head.entry().portals().isEmpty())
        .map(Head::entry);
  }

  /**
   * Returns the two heads that the interlink connects, or the single head that is waiting for a
   * peer. The heads that have been in the cluster longest are chosen, so that a new head does not
   * break an existing connection. All heads compute the same result.
   */
  List<Head> linkedHeads() {
    return all.values().stream()
        .filter(head -> head.isUp() && head.entry().interlink().isPresent())
        .sorted(Comparator.comparingLong(head -> head.entry().incarnation()))
        .limit(2)
        .toList();
  }

  boolean isLinked(int group) {
    return linkedHeads().stream().anyMatch(head -> head.entry().group() == group);
  }

  /**
   * Returns whether the given head has no interlink because two other heads already form the linked
   * pair.
   */
  boolean isOutsideLinkedPair(int group) {
    return linkedHeads().size() == 2 && !isLinked(group);
  }

  /** Returns a target's sessions on all heads. */
  List<TargetStatus.Session> sessions(String target) {
    return all.values().stream()
        .filter(Head::isUp)
        .flatMap(head -> head.entry().sessions().getOrDefault(target, List.of()).stream())
        .toList();
  }

  /** Returns this snapshot, updated to reflect which heads are now offline. */
  IscsiHeadsSnapshot withLiveness(LongPredicate isGone) {
    boolean isSame =
        all.values().stream()
            .allMatch(head -> head.isUp() != isGone.test(head.entry().incarnation()));
    return isSame
        ? this
        : of(
            all.values().stream()
                .map(head -> new Head(head.entry(), !isGone.test(head.entry().incarnation())))
                .toList());
  }

  /**
   * Returns a copy of this snapshot in which the given entry replaces the previous entry of the
   * same head.
   */
  IscsiHeadsSnapshot with(IscsiHeadRegistration entry) {
    var next = new TreeMap<>(all);
    next.put(entry.group(), new Head(entry, true));
    return next.equals(all) ? this : new IscsiHeadsSnapshot(next);
  }

  /** Returns whether any head is using the given LUN's array. */
  boolean anyHeadRuns(UUID array) {
    return all.values().stream().anyMatch(head -> head.runsArray(array));
  }

  /** Returns whether every running head is using the given LUN's array. */
  boolean allHeadsRun(UUID array) {
    return all.values().stream().allMatch(head -> !head.isUp() || head.runsArray(array));
  }

  boolean isUp(int group) {
    return Optional.ofNullable(all.get(group)).filter(Head::isUp).isPresent();
  }

  /**
   * Returns the given head if it is currently eligible to be the master of the given array's LUN.
   */
  Optional<Head> eligible(int group, UUID array) {
    return Optional.ofNullable(all.get(group)).filter(head -> head.runsArray(array));
  }

  /**
   * Returns the head that is recorded as a LUN's master. Returns empty if that head is down, has
   * rejoined since it was recorded, or is not using the array.
   */
  Optional<Head> master(LunMasterAssignment assignment, UUID array) {
    return assignment
        .master()
        .flatMap(master ->
            eligible(master.group(), array).filter(head -> head.asMaster().equals(master)));
  }

  /**
   * Returns whether a LUN's master has joined so recently that this node has not seen its
   * registration yet.
   */
  boolean isMasterUnregistered(LunMasterAssignment assignment) {
    return assignment
        .master()
        .filter(master -> {
          Head known = all.get(master.group());
          return known == null || known.entry().incarnation() < master.head();
        })
        .isPresent();
  }

  /**
   * Chooses a new master for a LUN that has no master. The LUN's preferred head is chosen if it is
   * eligible; otherwise, the first of the {@link #candidates} is chosen.
   *
   * @param viaInterlink whether the other heads can reach the master only through an interlink
   */
  Optional<Head> successor(LunMasterAssignment assignment, UUID array, boolean viaInterlink) {
    return assignment
        .preferred()
        .filter(group -> !viaInterlink || !isOutsideLinkedPair(group))
        .flatMap(group -> eligible(group, array))
        .or(() -> candidates(array, viaInterlink).findFirst());
  }

  /**
   * Returns the heads that can be the master of a LUN. If the other heads can reach the master only
   * through the interlink, the two linked heads are listed first.
   */
  Stream<Head> candidates(UUID array, boolean viaInterlink) {
    return all.values().stream()
        .filter(head -> head.runsArray(array))
        .sorted(
            Comparator.comparing(
                head -> viaInterlink && isOutsideLinkedPair(head.entry().group())));
  }
}
