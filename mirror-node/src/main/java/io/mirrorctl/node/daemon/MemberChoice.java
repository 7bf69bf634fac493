package io.mirrorctl.node.daemon;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static java.util.stream.Collectors.joining;
import static java.util.stream.Collectors.partitioningBy;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.ShellWord;
import io.mirrorctl.node.daemon.DiskSearch.Found;
import io.mirrorctl.node.daemon.DiskSearch.Sight;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * The disks that an array is started from. The names that it was asked for with say where to look,
 * and the superblocks there what is its: names change places from boot to boot, and of disks that
 * were replaced the configuration may not know.
 *
 * @param notices what people should know about the choice
 */
record MemberChoice(ImmutableList<String> disks, ImmutableList<String> notices) {
  /** With what a notice begins that names a disk without which the array starts. */
  static final String LEFT_OUT = "left out: ";

  /**
   * Chooses. What is wrong with a disk that stays is reported by the code that opens and reads it.
   *
   * @param named what was seen of the disks of the request, in their order
   * @param wanted the array, if that is known
   * @throws ArrayException if they are another array's, or what is missing needs people
   */
  static MemberChoice of(
      NodeRequest.Assemble request, List<Sight> named, Optional<UUID> wanted, KnownDisks around)
      throws ArrayException {
    List<String> notices = new ArrayList<>();
    List<Found> found = DiskSearch.members(named);
    Optional<UUID> array =
        wanted.isPresent() ? wanted : new MeantArray(request, found, around, notices).find();
    if (found.isEmpty() && array.isEmpty()) {
      new MissingDisks(request, named, found, around).check(false);
    }
    if (array.isEmpty()) {
      return new MemberChoice(ImmutableList.copyOf(request.disks()), ImmutableList.copyOf(notices));
    }
    List<Found> members = new ArrayList<>();
    List<Sight> others = new ArrayList<>();
    for (Sight sight : named) {
      sight
          .member()
          .filter(member -> member.superblock().setUuid().equals(array.get()))
          .ifPresentOrElse(members::add, () -> others.add(sight));
    }
    if (wanted.isPresent()) { // else people named these very disks
      List<Found> originals = Copies.leaveOut(members, around.places(wanted.get()), notices);
      members.retainAll(originals);
      others.addAll(leaveOutOlder(request, members, around.places(wanted.get())));
    }
    KnownMembers roll = KnownMembers.of(members);
    boolean isOutdated =
        !others.isEmpty()
            || members.stream().anyMatch(member -> !roll.wants(member) || roll.isPast(member));
    // else a request that names one disk of two means only that disk
    boolean joins =
        wanted.isPresent() || members.isEmpty() || (isOutdated && !isLookedInto(request));
    List<Found> joined = joins ? join(array.get(), members, wanted.isPresent(), around) : List.of();
    for (Found member : joined) {
      int place = request.disks().indexOf(member.disk());
      if (place >= 0) { // it has come up since it was looked at
        others.remove(named.get(place));
      } else if (!members.isEmpty()) { // else it was said where all of it is
        notices.add("%s is a member, too, by its superblock".formatted(member.disk()));
      }
    }
    members.addAll(joined);
    if (members.isEmpty()) {
      new MissingDisks(request, named, found, around).check(false);
    }
    if (!KnownMembers.of(members).isComplete()) {
      refuseGivenUp(request, array.get(), members, around);
    }
    boolean replaced = KnownMembers.of(members).isComplete() && others.size() <= joined.size();
    if (!request.run() && !replaced) {
      new MissingDisks(request, others, members, around).check(isOutdated);
    }
    if (!KnownMembers.of(members).isComplete()) {
      refuseLeftBehind(request, array.get(), members, around);
    }
    others.forEach(other -> notices.add(LEFT_OUT + other.whyNot()));
    if (!KnownMembers.of(members).isWhole() && !isLookedInto(request)) {
      around.unusable(array.get()).stream()
          .map(LEFT_OUT::concat)
          .filter(notice -> !notices.contains(notice))
          .forEach(notices::add);
    }
    return new MemberChoice(
        members.stream().map(Found::disk).collect(toImmutableList()),
        ImmutableList.copyOf(notices));
  }

  /** The disks without which an array is started, each with the reason. */
  static List<String> leftOut(List<String> notices) {
    return notices.stream()
        .filter(notice -> notice.startsWith(LEFT_OUT))
        .map(notice -> notice.substring(LEFT_OUT.length()))
        .toList();
  }

  /** An assembly would overwrite them; only naming them declares that they are not copies. */
  private static List<Sight> leaveOutOlder(
      NodeRequest.Assemble request, List<Found> members, List<String> noted) {
    List<Found> older = Copies.olderStates(members, noted);
    String all = members.stream().map(Found::disk).map(ShellWord::of).collect(joining(" "));
    members.removeAll(older);
    return older.stream()
        .<Sight>map(found ->
            new Sight.LeftOut(
                "%s is an older state of a member, or a copy; to have it overwritten: mirrorctl assemble %s %s"
                    .formatted(found.disk(), request.array(), all)))
        .toList();
  }

  /**
   * Refuses to start from disks alone that the array had given up here. Their superblocks do not
   * show that: nothing is written to a failed disk. If other nodes have gone on with such a disk
   * alone, its superblock records that, and misses no other disk.
   */
  private static void refuseGivenUp(
      NodeRequest.Assemble request, UUID array, List<Found> members, KnownDisks around)
      throws ArrayException {
    if (isLookedInto(request) || (request.run() && request.force()) || members.isEmpty()) {
      return;
    }
    Optional<LastDisks.Last> last =
        around
            .last(request.array())
            .filter(of -> of.array().equals(array) && !of.holders().isEmpty());
    if (last.isPresent()
        && members.stream()
            .noneMatch(at -> last.get().holders().contains(at.superblock().deviceUuid()))) {
      refuseLeftBehind(request, array, members, around); // names the right disks, if they are there
      throw ArrayException.refused(
          "%s had been given up when the array was last in use here, on %s; start it with a disk of those, or, if all are lost for good, with --run --force"
              .formatted(MeantArray.names(members), String.join(" and ", last.get().shown())));
    }
  }

  /** Refuses to start from disks alone without which another one in sight has gone on. */
  private static void refuseLeftBehind(
      NodeRequest.Assemble request, UUID array, List<Found> members, KnownDisks around)
      throws ArrayException {
    if (isLookedInto(request) || (request.run() && request.force())) {
      return;
    }
    List<Found> inSight =
        DiskSearch.ofArray(array, List.of(around.known(), around.host(), around.beside()));
    KnownMembers roll = KnownMembers.of(inSight);
    List<Found> current = inSight.stream().filter(roll::has).toList();
    if (!members.isEmpty()
        && !current.isEmpty()
        && members.stream().noneMatch(roll::has)
        && members.stream().noneMatch(roll::wants)) {
      throw ArrayException.refused(
          "the array has gone on without %s; start it from the disks that have all data: mirrorctl assemble %s %s"
              .formatted(
                  MeantArray.names(members),
                  request.array(),
                  current.stream()
                      .map(Found::disk)
                      .map(DeviceNames.HOST::best)
                      .map(ShellWord::of)
                      .collect(joining(" "))));
    }
  }

  /** Whether the array is only read, from the named disks alone, however old their data are. */
  static boolean isLookedInto(NodeRequest.Assemble request) {
    return request.run() && request.readOnly();
  }

  /**
   * Known disks on which the members at hand count, and those on which these count. What the kernel
   * named may be another disk since the last boot, so that has to prove itself. If the node knows
   * the array, it may be any disk of the host.
   */
  private static List<Found> join(
      UUID array, List<Found> members, boolean isWanted, KnownDisks around) {
    List<Found> atHand = new ArrayList<>(members);
    Map<Boolean, List<Found>> known =
        around.known().stream()
            .collect(partitioningBy(found -> DeviceNames.HOST.isKernels(found.disk())));
    boolean grown = true;
    while (grown && !KnownMembers.of(atHand).isComplete()) {
      grown = atHand.addAll(KnownMembers.of(atHand).missed(array, known.get(false)));
    }
    if (!KnownMembers.of(atHand).isComplete()) {
      List<String> noted = around.places(array);
      List<Found> host = isWanted || !noted.isEmpty() ? around.host() : List.of();
      atHand.addAll(
          HostMembers.of(
              array, atHand, DiskSearch.ofArray(array, List.of(known.get(true), host)), noted));
    }
    return List.copyOf(atHand.subList(members.size(), atHand.size()));
  }
}
