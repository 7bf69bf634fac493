package io.mirrorctl.node.daemon.disks;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner.FoundMember;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner.ProbeResult;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.Predicate;

/**
 * Chooses the disks from which an array is started, and performs every check that can reject them. Disk names only tell the selector where to search. Names
 * are unreliable, because they can change from boot to boot and the configuration may not list
 * replacement disks. The superblocks and the node's own records determine which disks are chosen.
 * The selector neither opens nor changes any disk, and gets all its information from one {@link
 * DiskCatalog.Survey}.
 *
 * <p>The role and state of each selected disk are determined later, during assembly. The assembly
 * rereads the disks at a point when no other node can change them.
 */
public final class AssemblyDiskSelector {
  /** The prefix of a notice about a disk that is excluded when the array starts. */
  public static final String LEFT_OUT = "left out: ";

  private final NodeRequest.Assemble request;
  private final String name;
  private final DiskCatalog.Survey look;

  /**
   * The requested disks that are members of any array.
   */
  private final ScannedDiskSet named;

  private final List<String> notices = new ArrayList<>();

  /** The named disks that do not belong to the array or cannot be read. */
  private final List<ProbeResult> others = new ArrayList<>();

  private ScannedDiskSet members = ScannedDiskSet.NONE;
  private List<String> disks;

  private AssemblyDiskSelector(NodeRequest.Assemble request, DiskCatalog.Survey look) {
    this.request = request;
    this.name = request.array();
    this.look = look;
    this.named = ScannedDiskSet.among(look.named());
    this.disks = request.disks();
  }

  /**
   * Selects the disks. Problems with a selected disk are reported later, when the disk is opened
   * and read.
   *
   * @param wanted the UUID of the array, if it is known
   * @throws ArrayException if the disks belong to another array, or if missing disks require an
   *     operator's decision
   */
  static AssemblyDiskSelector of(
      NodeRequest.Assemble request, Optional<UUID> wanted, DiskCatalog.Survey look)
      throws ArrayException {
    var decision = new AssemblyDiskSelector(request, look);
    Optional<UUID> array = wanted.isPresent() ? wanted : decision.findArray();
    if (array.isPresent()) {
      decision.findMembers(array.get(), wanted.isPresent());
    } else if (decision.named.isEmpty()) {
      decision.refuseMissing(look.named(), ScannedDiskSet.NONE, false);
    }
    return decision;
  }

  /** Returns the disks to open. */
  public List<String> disks() {
    return disks;
  }

  /** Returns the request with the selected disks. */
  public NodeRequest.Assemble request() {
    return new NodeRequest.Assemble(
        name, disks, request.run(), request.readOnly(), request.force(), request.coherent());
  }

  /** Returns notices about the selection for the operator. */
  public List<String> notices() {
    return List.copyOf(notices);
  }

  /**
   * Returns whether the request only inspects the array. An inspection starts the array read-only
   * and uses only the named disks, even if their data is old.
   */
  public static boolean isInspection(NodeRequest.Assemble request) {
    return request.run() && request.readOnly();
  }

  // Step 1: identify the array.

  /**
   * Identifies the requested array. This method first looks for an array that has the requested
   * name in its superblocks, or that last ran on this node under that name. If no array matches,
   * this method uses whichever array is on the specified disks, because an array may be assembled
   * under any name. The specified disks are not trusted if there is evidence that their device
   * names now refer to other disks. The result is empty if the disks contain no array. The result
   * is also empty if the disks contain several arrays and none has the requested name.
   */
  private Optional<UUID> findArray() throws ArrayException {
    List<UUID> called = named.arraysNamed(name);
    if (called.size() > 1) {
      return Optional.empty();
    }
    Optional<UUID> before =
        look.last(name).map(LastKnownDisks.Last::array).filter(named.arrays()::contains);
    if (before.isPresent() && (called.isEmpty() || called.contains(before.get()))) {
      return before;
    }
    Optional<UUID> moved = moved();
    if (moved.isPresent() || named.isEmpty()) {
      return moved.map(this::noteMoved);
    }
    if (!called.isEmpty()) {
      return Optional.of(called.getFirst());
    }
    Optional<String> claim = Optional.empty();
    if (named.arrays().size() == 1) {
      FoundMember only = named.first();
      claim = nameConflict(only);
      if (claim.isEmpty()) {
        refuseIfRequestedNameExists(only);
        notices.add(
            "its superblocks record the name %s, but it is assembled as %s"
                .formatted(only.arrayName(), name));
        return Optional.of(only.array());
      }
    }
    List<UUID> elsewhere = look.known().arraysNamed(name);
    if (elsewhere.size() == 1) {
      return Optional.of(noteMoved(elsewhere.getFirst()));
    }
    if (claim.isPresent()) {
      throw otherArray(claim.get());
    }
    return Optional.empty();
  }

  /**
   * Detects whether the disks of the requested array have been renamed. It looks up which array this node last ran under the requested name and from the requested disk names. If that array's disks
   * now have other names, the result is the array's UUID.
   */
  private Optional<UUID> moved() throws ArrayException {
    Optional<LastKnownDisks.Last> last =
        look.last(name)
            .filter(before ->
                request.disks().stream()
                    .filter(disk ->
                        PersistentDeviceNameResolver.HOST
                            .currentName(disk)
                            .equals(disk)) // Only these names may have moved to another disk.
                    .anyMatch(before.disks()::contains));
    if (last.isEmpty()) {
      return Optional.empty();
    }
    UUID array = last.get().array();
    Predicate<FoundMember> hasMoved =
        found ->
            found.array().equals(array)
                && !last.get()
                    .disks()
                    .contains(PersistentDeviceNameResolver.HOST.currentName(found.disk()));
    if (look.known().stream().anyMatch(hasMoved)
        || look.host().stream().anyMatch(hasMoved)
        || isStillIntended(array)) {
      return Optional.of(array);
    }
    ScannedDiskSet strays = look.beside().filter(hasMoved);
    if (!strays.isEmpty() && !named.isEmpty()) {
      throw otherArray(
          "the array that was named %s on this node is now on %s".formatted(name, strays.text()));
    }
    return Optional.empty();
  }

  /**
   * Returns whether the array's disks are still where they were last seen, and no newer array has
   * taken the array's name.
   */
  private boolean isStillIntended(UUID array) {
    ScannedDiskSet there = visibleMembers(array);
    return !named.arrays().contains(array)
        && (there.isComplete() || (!there.isEmpty() && named.arraysNamed(name).isEmpty()));
  }

  private ScannedDiskSet visibleMembers(UUID array) {
    return ScannedDiskSet.merged(array, look.known(), look.host());
  }

  private UUID noteMoved(UUID array) {
    notices.add(
        "the disk names have been swapped: %s%s is on %s"
            .formatted(
                named.isEmpty() ? "" : owners() + ", and ", name, visibleMembers(array).text()));
    return array;
  }

  /**
   * Returns the reason why this node must not run the given disk's array under the requested name.
   * Returns empty if the name is acceptable.
   */
  private Optional<String> nameConflict(FoundMember only) {
    boolean isNewName = look.startup().of(name).isEmpty() && look.last(name).isEmpty();
    List<String> noted = look.noted(only.array());
    if (isNewName
        && (isInspection(request)
            || request.disks().stream()
                .allMatch(disk -> DiskSearchPatterns.isAmong(disk, noted)))) {
      return Optional.empty(); // No client expects other data under that name.
    }
    for (StartupAssemblyList.Entry entry : look.startup().all()) {
      if (entry.name().equals(name)) {
        continue;
      }
      if (entry.uuid().filter(only.array()::equals).isPresent()) {
        return Optional.of("that array is configured as %s on this node".formatted(entry.name()));
      }
      if (entry.name().equals(only.arrayName()) && !hasAnother(entry, only.array())) {
        return Optional.of(
            "that array is also configured on this node, from %s: the disk names have been swapped"
                .formatted(String.join(" and ", entry.disks())));
      }
    }
    return Optional.of(only.arrayName())
        .filter(look::isRenamed)
        .map("this node has another array in use as %s"::formatted);
  }

  /**
   * Returns whether an entry in the list of startup arrays refers to a different array that has the
   * same name.
   */
  private boolean hasAnother(StartupAssemblyList.Entry entry, UUID array) {
    List<UUID> own =
        look.at(entry).filter(found -> found.arrayName().equals(entry.name())).arrays();
    return entry.uuid().isPresent() || (!own.isEmpty() && !own.contains(array));
  }

  /**
   * Refuses to start an array under a name that another array on the visible disks already has. If
   * two arrays compete for one name, their disk names have probably been swapped. The start is
   * still allowed if the operator has deliberately put this array in the other array's place. This
   * method assumes that the operator did so if two conditions hold. First, the node has a record of
   * an array with the requested name. Second, the node has never run this array under the name in
   * its superblocks.
   */
  private void refuseIfRequestedNameExists(FoundMember only) throws ArrayException {
    if (look.last(name).isPresent() && last(only.arrayName(), only.array()).isEmpty()) {
      return;
    }
    String full = only.superblock().setName();
    // The prefix identifies the same host or cluster.
    String wanted = full.substring(0, full.indexOf(':') + 1) + name;
    Set<String> namesakes =
        new TreeSet<>(
            look.known()
                .plus(look.beside())
                .filter(found -> found.superblock().setName().equals(wanted))
                .names());
    if (!namesakes.isEmpty()) {
      throw otherArray("%s is on %s".formatted(name, String.join(" and ", namesakes)));
    }
  }

  private ArrayException otherArray(String why) {
    return ArrayException.refused(
        "%s, and %s; specify the disks of %s by their current names, or identify the array by its uuid in the configuration file"
            .formatted(owners(), why, name));
  }

  /** Describes the arrays to which the named disks belong. */
  private String owners() {
    return named.arrays().stream()
        .map(named::ofArray)
        .map(own ->
            "%s to array %s (%s)"
                .formatted(
                    belong(own), own.first().arrayName(), MdUuid.format(own.first().array())))
        .collect(joining(", "));
  }

  private static String belong(ScannedDiskSet disks) {
    return disks.text() + (disks.list().size() == 1 ? " belongs" : " belong");
  }

  /**
   * Looks up this node's record of an array by name and UUID. Returns empty if this node has not
   * recorded the array under the given name.
   */
  private Optional<LastKnownDisks.Last> last(String called, UUID array) {
    return look.last(called).filter(last -> last.array().equals(array));
  }

  // Step 2: find the members of the array.

  /**
   * Finds the members of the array.
   *
   * @param isWanted true if a scan found the disks of the request; false if the operator named
   *     exactly these disks
   */
  private void findMembers(UUID array, boolean isWanted) throws ArrayException {
    members = named.ofArray(array);
    look.named().stream()
        .filter(sight -> sight.member().filter(members.list()::contains).isEmpty())
        .forEach(others::add);
    if (isWanted) {
      excludeCopies(look.noted(array));
    }
    boolean isOutdated =
        !others.isEmpty()
            || members.stream()
                .anyMatch(member -> !members.wants(member) || members.isStale(member));
    // If the named disks are up to date, a request that names one of two disks means only that
    // disk.
    boolean joins = isWanted || members.isEmpty() || (isOutdated && !isInspection(request));
    ScannedDiskSet joined =
        joins && !members.isComplete() ? unnamedMembers(array, isWanted) : ScannedDiskSet.NONE;
    join(joined);
    if (members.isEmpty()) {
      refuseMissing(look.named(), named, false);
    }
    boolean mayBeStale =
        !members.isComplete() && !isInspection(request) && !(request.run() && request.force());
    if (mayBeStale) {
      refuseFailedMembers(array);
    }
    boolean areReplaced = members.isComplete() && others.size() <= joined.list().size();
    if (!request.run() && !areReplaced) {
      refuseMissing(others, members, isOutdated);
    }
    if (mayBeStale) {
      refuseStaleMembers(array);
    }
    others.forEach(other -> notices.add(LEFT_OUT + other.whyNot()));
    if (!members.hasAllRoles() && !isInspection(request)) {
      look.unusable(array).stream()
          .map(LEFT_OUT::concat)
          .filter(notice -> !notices.contains(notice))
          .forEach(notices::add);
    }
    disks = members.names();
  }

  /**
   * Excludes disks that are copies of members. If the original cannot be told from its copies, all
   * of them stay selected, and the assembly later refuses them. An outdated copy of a member is
   * excluded too, because assembly would overwrite it. To use an outdated disk anyway, the operator
   * must name it explicitly.
   */
  private void excludeCopies(List<String> noted) {
    ScannedDiskSet all = members;
    for (FoundMember found : all.list()) {
      ScannedDiskSet originals = all.twinsOf(found).originals(noted);
      if (!originals.list().contains(found)) {
        members = members.filter(one -> !one.equals(found));
        notices.add(
            "%s is a copy of %s, and is not used".formatted(found.disk(), originals.text()));
      }
    }
    ScannedDiskSet older = members.olderStates(noted);
    String typed = members.names().stream().map(ShellQuoter::of).collect(joining(" "));
    for (String disk : older.names()) {
      others.add(
          new ProbeResult.Excluded(
              ("%s is an outdated member or a copy of one; to keep it, add another disk"
                      + " instead. This command rebuilds it, and its current contents are lost:"
                      + " mirrorctl assemble %s %s")
                  .formatted(disk, name, typed)));
    }
    members = members.minus(older);
  }

  /**
   * Returns the additional members that the request did not name. Starting from the named members,
   * this method repeatedly adds the known disks that their superblocks refer to. A disk with a
   * kernel-assigned name needs extra evidence of membership, because the name may refer to a
   * different disk after a reboot. If the node already knows the array, the search extends to all
   * disks of the host.
   */
  private ScannedDiskSet unnamedMembers(UUID array, boolean isWanted) {
    ScannedDiskSet known = look.known().ofArray(array);
    ScannedDiskSet byKernel = known.filter(FoundMember::hasKernelAssignedName);
    ScannedDiskSet all = members;
    while (!all.isComplete()) {
      ScannedDiskSet more = all.missedAmong(known.minus(byKernel)).minus(all);
      if (more.isEmpty()) {
        List<String> noted = look.noted(array);
        ScannedDiskSet host = isWanted || !noted.isEmpty() ? look.host() : ScannedDiskSet.NONE;
        return all.plus(all.provenAmong(ScannedDiskSet.merged(array, byKernel, host), noted))
            .minus(members);
      }
      all = all.plus(more);
    }
    return all.minus(members);
  }

  private void join(ScannedDiskSet joined) {
    for (String disk : joined.names()) {
      int place = request.disks().indexOf(disk);
      if (place >= 0) { // The disk has come online since it was probed.
        others.remove(look.named().get(place));
      } else if (!members.isEmpty()) {
        // If no members were named, an earlier notice has already listed all disks of the array.
        notices.add("%s is also a member, according to its superblock".formatted(disk));
      }
    }
    members = members.plus(joined);
  }

  // Step 3: check whether the array may start from these disks.

  /**
   * Refuses to start the array if all selected disks had been marked as failed on this node. A
   * failed disk's own superblock does not show the failure, because nothing is written to a failed
   * disk. A disk that failed on this node may nevertheless be up to date, if other nodes kept the
   * array running on that disk alone. In that case, its superblock shows it as the only member and lists no other disk as missing.
   */
  private void refuseFailedMembers(UUID array) throws ArrayException {
    Optional<LastKnownDisks.Last> last = last(name, array).filter(of -> !of.holders().isEmpty());
    if (last.isPresent()
        && members.stream().map(FoundMember::device).noneMatch(last.get().holders()::contains)) {
      refuseStaleMembers(array); // This refusal names the correct disks, if they are present.
      throw ArrayException.refused(
              ("when the array was last in use here, %s had been marked as failed, and the"
                      + " array was running on %s; start the array with one of those disks. If all of"
                      + " them are permanently lost, use --run --force; all writes that the stale"
                      + " disk missed are then lost")
                  .formatted(members.text(), String.join(" and ", last.get().shown())))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
  }

  /**
   * Refuses to start the array if all selected disks are stale. A disk is stale if another visible
   * disk shows that the array continued without it.
   */
  private void refuseStaleMembers(UUID array) throws ArrayException {
    ScannedDiskSet all = ScannedDiskSet.merged(array, look.known(), look.host(), look.beside());
    ScannedDiskSet current = all.filter(all::hasRole);
    if (!current.isEmpty() && members.stream().noneMatch(all::wants)) {
      throw ArrayException.refused(
          "the array kept running without %s; start it from the disks that have all data: mirrorctl assemble %s %s"
              .formatted(members.text(), name, current.asCommandArguments()));
    }
  }

  /**
   * Refuses to start the array if a disk that the request names cannot be a member. The advice in
   * the error message never suggests using a disk that has been replaced. Members that are merely
   * missing are handled later, when the array is assembled.
   *
   * @param isOutdated whether the request names disks that no longer belong to the array
   */
  private void refuseMissing(List<ProbeResult> unfit, ScannedDiskSet atHand, boolean isOutdated)
      throws ArrayException {
    String whyNot = unfit.stream().map(ProbeResult::whyNot).collect(joining("; "));
    ScannedDiskSet strays =
        !atHand.isEmpty() && (isOutdated || atHand.missesAddedDisks())
            ? atHand.missedAmong(look.beside().ofArray(atHand.first().array()))
            : ScannedDiskSet.NONE;
    if (!strays.isEmpty()) {
      ScannedDiskSet all = atHand.plus(strays);
      throw ArrayException.failed(
          "%s to the array according to the superblocks, though not named%s; start %s"
              .formatted(
                  belong(strays),
                  unfit.isEmpty() ? "" : " (" + whyNot + ")",
                  howToStart(all.filter(all::wants))));
    }
    if (!unfit.isEmpty()) {
      throw ArrayException.failed(whyNot + "; " + advice(atHand));
    }
  }

  private String howToStart(ScannedDiskSet from) {
    return look.startup()
            .of(name)
            .filter(entry -> entry.typed() && entry.disks().equals(request.disks()))
            .isPresent()
        ? "the node with " + StartupAssemblyList.option(name, from.names())
        : "the array with all its disks: mirrorctl assemble %s %s"
            .formatted(name, from.asCommandArguments());
  }

  private String advice(ScannedDiskSet atHand) {
    if (atHand.isEmpty()) {
      return "check that these are the intended disks, and that the node may read them";
    }
    if (atHand.isComplete()) {
      return "omit that disk: the array starts without it";
    }
    Optional<LastKnownDisks.Last> last = last(name, atHand.first().array());
    String unnamed =
        last.stream()
            .flatMap(of -> of.shown().stream())
            .filter(disk ->
                !request.disks().contains(disk)
                    && !DiskSearchPatterns.isAmong(disk, atHand.names()))
            .collect(joining(" and "));
    if (!unnamed.isEmpty()) {
      return "when the array last ran on this node, it included %s, which cannot be found now; specify the disk by its current name"
          .formatted(unnamed);
    }
    return (last.isEmpty() && atHand.missesAddedDisks()
            ? "the array expects a disk that was added later (number %s): if that is a different disk, specify it instead; "
                .formatted(atHand.absent().stream().map(String::valueOf).collect(joining(", ")))
            : "")
        + "reconnect the missing disk if possible. Otherwise, --run starts the array"
        + " without it, and data that only that disk holds is lost";
  }

  /**
   * Refuses to start the array if a selected disk cannot be opened and is newer than the other
   * disks. In that case, another process has the newer disk open and may have started the array on
   * it.
   *
   * @param own the disk's superblock, read after the other disks were opened
   */
  public static void refuseNewer(IOException why, Optional<Superblock> own, List<Superblock> opened)
      throws ArrayException {
    long events = opened.stream().mapToLong(Superblock::events).reduce(0, Math::max);
    if (own.isPresent() && own.get().events() > events) {
      throw ArrayException.refused(
          "%s; that disk is newer than the other disks, because the array kept running on it without them"
              .formatted(why.getMessage()));
    }
  }
}
