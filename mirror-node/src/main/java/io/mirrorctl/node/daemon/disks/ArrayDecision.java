package io.mirrorctl.node.daemon.disks;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.ShellWord;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.DiskSearch.Found;
import io.mirrorctl.node.daemon.disks.DiskSearch.Sight;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.Predicate;

/**
 * Decides which disks an array is started from, and makes every refusal about that. Names only say
 * where to look: they change places from boot to boot, and the configuration may not know of disks
 * that were replaced. Superblocks and the node's notes decide. The decision opens and changes
 * nothing; all that it knows comes from one {@link DiskCatalog.Look}.
 *
 * <p>The role and state of each chosen disk are left to the assembly, which reads them when no
 * other node can change them.
 */
public final class ArrayDecision {
  /** With what a notice begins that names a disk without which the array starts. */
  public static final String LEFT_OUT = "left out: ";

  private final NodeRequest.Assemble request;
  private final String name;
  private final DiskCatalog.Look look;

  /** Members of any array on the disks of the request. */
  private final FoundDisks named;

  private final List<String> notices = new ArrayList<>();

  /** Named disks that are not the array's, or cannot be read. */
  private final List<Sight> others = new ArrayList<>();

  private FoundDisks members = FoundDisks.NONE;
  private List<String> disks;

  private ArrayDecision(NodeRequest.Assemble request, DiskCatalog.Look look) {
    this.request = request;
    this.name = request.array();
    this.look = look;
    this.named = FoundDisks.among(look.named());
    this.disks = request.disks();
  }

  /**
   * Decides. What is wrong with a disk that stays is reported by the code that opens and reads it.
   *
   * @param wanted the array, if that is known
   * @throws ArrayException if the disks are another array's, or what is missing needs people
   */
  static ArrayDecision of(
      NodeRequest.Assemble request, Optional<UUID> wanted, DiskCatalog.Look look)
      throws ArrayException {
    var decision = new ArrayDecision(request, look);
    Optional<UUID> array = wanted.isPresent() ? wanted : decision.findArray();
    if (array.isPresent()) {
      decision.findMembers(array.get(), wanted.isPresent());
    } else if (decision.named.isEmpty()) {
      decision.refuseMissing(look.named(), FoundDisks.NONE, false);
    }
    return decision;
  }

  /** The disks to open. */
  public List<String> disks() {
    return disks;
  }

  /** The request with these disks. */
  public NodeRequest.Assemble request() {
    return new NodeRequest.Assemble(
        name, disks, request.run(), request.readOnly(), request.force(), request.coherent());
  }

  /** What people should know about the choice. */
  public List<String> notices() {
    return List.copyOf(notices);
  }

  /** Whether the array is only read, from the named disks alone, however old their data are. */
  public static boolean isLookedInto(NodeRequest.Assemble request) {
    return request.run() && request.readOnly();
  }

  // step 1: which array is meant

  /**
   * The array that its superblocks call so, or that had the name when it was last in use here; or,
   * as an array may be given any name, the one on the named disks, as long as nothing says that
   * their names have changed places. Empty if the disks show none, or several that all have other
   * names.
   */
  private Optional<UUID> findArray() throws ArrayException {
    List<UUID> called = named.arraysCalled(name);
    if (called.size() > 1) {
      return Optional.empty();
    }
    Optional<UUID> before =
        look.last(name).map(LastDisks.Last::array).filter(named.arrays()::contains);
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
      Found only = named.first();
      claim = claim(only);
      if (claim.isEmpty()) {
        refuseBesideNamesake(only);
        notices.add("its superblocks call it %s; here it is %s".formatted(only.arrayName(), name));
        return Optional.of(only.array());
      }
    }
    List<UUID> elsewhere = look.known().arraysCalled(name);
    if (elsewhere.size() == 1) {
      return Optional.of(noteMoved(elsewhere.getFirst()));
    }
    if (claim.isPresent()) {
      throw otherArray(claim.get());
    }
    return Optional.empty();
  }

  /**
   * The array that had this name here, on these very disks by their names, which hold another one
   * now, while it lives on elsewhere.
   */
  private Optional<UUID> moved() throws ArrayException {
    Optional<LastDisks.Last> last =
        look.last(name)
            .filter(before ->
                request.disks().stream()
                    .filter(disk -> DeviceNames.HOST.present(disk).equals(disk)) // may have moved
                    .anyMatch(before.disks()::contains));
    if (last.isEmpty()) {
      return Optional.empty();
    }
    UUID array = last.get().array();
    Predicate<Found> hasMoved =
        found ->
            found.array().equals(array)
                && !last.get().disks().contains(DeviceNames.HOST.present(found.disk()));
    if (look.known().stream().anyMatch(hasMoved)
        || look.host().stream().anyMatch(hasMoved)
        || isStillMeant(array)) {
      return Optional.of(array);
    }
    FoundDisks strays = look.beside().filter(hasMoved);
    if (!strays.isEmpty() && !named.isEmpty()) {
      throw otherArray("the one that was %s here is on %s".formatted(name, strays.text()));
    }
    return Optional.empty();
  }

  /** Whether it is still at its last places, and no other array was made to have its name. */
  private boolean isStillMeant(UUID array) {
    FoundDisks there = inSight(array);
    return !named.arrays().contains(array)
        && (there.isComplete() || (!there.isEmpty() && named.arraysCalled(name).isEmpty()));
  }

  private FoundDisks inSight(UUID array) {
    return FoundDisks.merged(array, look.known(), look.host());
  }

  private UUID noteMoved(UUID array) {
    notices.add(
        "the names of disks have changed places: %s%s is on %s"
            .formatted(named.isEmpty() ? "" : owners() + ", and ", name, inSight(array).text()));
    return array;
  }

  /** Why the array on this disk is to have another name here; empty if nothing says that. */
  private Optional<String> claim(Found only) {
    boolean isNewName = look.startup().of(name).isEmpty() && look.last(name).isEmpty();
    List<String> noted = look.noted(only.array());
    if (isNewName
        && (isLookedInto(request)
            || request.disks().stream().allMatch(disk -> DiskPatterns.isAmong(disk, noted)))) {
      return Optional.empty(); // nobody expects other data under that name
    }
    for (StartupArrays.Entry entry : look.startup().all()) {
      if (entry.name().equals(name)) {
        continue;
      }
      if (entry.uuid().filter(only.array()::equals).isPresent()) {
        return Optional.of("that is to be %s on this node".formatted(entry.name()));
      }
      if (entry.name().equals(only.arrayName()) && !hasAnother(entry, only.array())) {
        return Optional.of(
            "that is to be in use here, too, from %s: the names of disks have changed places"
                .formatted(String.join(" and ", entry.disks())));
      }
    }
    return Optional.of(only.arrayName())
        .filter(look::isRenamed)
        .map("this node has another array in use as %s"::formatted);
  }

  /** Whether the entry means another array than this one, which only shares its name. */
  private boolean hasAnother(StartupArrays.Entry entry, UUID array) {
    List<UUID> own =
        look.at(entry).filter(found -> found.arrayName().equals(entry.name())).arrays();
    return entry.uuid().isPresent() || (!own.isEmpty() && !own.contains(array));
  }

  /**
   * Refuses an array that is called otherwise while one with the name that is asked for is in
   * sight: names of disks may have changed places. If the node knows the one that is asked for, and
   * has never had the other under its own name, somebody put that in its place.
   */
  private void refuseBesideNamesake(Found only) throws ArrayException {
    if (look.last(name).isPresent() && last(only.arrayName(), only.array()).isEmpty()) {
      return;
    }
    String full = only.superblock().setName();
    String wanted = full.substring(0, full.indexOf(':') + 1) + name; // of the same host or cluster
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
        "%s, and %s; name the disks of %s as they are called now, or the array that is meant by its uuid in the configuration file"
            .formatted(owners(), why, name));
  }

  /** What the named disks belong to. */
  private String owners() {
    return named.arrays().stream()
        .map(named::ofArray)
        .map(own ->
            "%s to array %s (%s)"
                .formatted(
                    belong(own), own.first().arrayName(), MdUuid.format(own.first().array())))
        .collect(joining(", "));
  }

  private static String belong(FoundDisks disks) {
    return disks.text() + (disks.list().size() == 1 ? " belongs" : " belong");
  }

  /** The notes about a name, if this array had it. */
  private Optional<LastDisks.Last> last(String called, UUID array) {
    return look.last(called).filter(last -> last.array().equals(array));
  }

  // step 2: which disks are its members

  /**
   * @param isWanted a search has found the disks of the request; else people named these very disks
   */
  private void findMembers(UUID array, boolean isWanted) throws ArrayException {
    members = named.ofArray(array);
    look.named().stream()
        .filter(sight -> sight.member().filter(members.list()::contains).isEmpty())
        .forEach(others::add);
    if (isWanted) {
      leaveOutCopies(look.noted(array));
    }
    boolean isOutdated =
        !others.isEmpty()
            || members.stream()
                .anyMatch(member -> !members.wants(member) || members.isPast(member));
    // else a request that names one disk of two means only that disk
    boolean joins = isWanted || members.isEmpty() || (isOutdated && !isLookedInto(request));
    FoundDisks joined =
        joins && !members.isComplete() ? unnamedMembers(array, isWanted) : FoundDisks.NONE;
    join(joined);
    if (members.isEmpty()) {
      refuseMissing(look.named(), named, false);
    }
    boolean mayBeStale =
        !members.isComplete() && !isLookedInto(request) && !(request.run() && request.force());
    if (mayBeStale) {
      refuseGivenUp(array);
    }
    boolean areReplaced = members.isComplete() && others.size() <= joined.list().size();
    if (!request.run() && !areReplaced) {
      refuseMissing(others, members, isOutdated);
    }
    if (mayBeStale) {
      refuseLeftBehind(array);
    }
    others.forEach(other -> notices.add(LEFT_OUT + other.whyNot()));
    if (!members.isWhole() && !isLookedInto(request)) {
      look.unusable(array).stream()
          .map(LEFT_OUT::concat)
          .filter(notice -> !notices.contains(notice))
          .forEach(notices::add);
    }
    disks = members.names();
  }

  /**
   * Twins stay if nothing says which is the member, and the assembly refuses them. Older states
   * would be overwritten, so only naming them declares that they are not copies.
   */
  private void leaveOutCopies(List<String> noted) {
    FoundDisks all = members;
    for (Found found : all.list()) {
      FoundDisks originals = all.twinsOf(found).originals(noted);
      if (!originals.list().contains(found)) {
        members = members.filter(one -> !one.equals(found));
        notices.add("%s is a copy of %s, and not used".formatted(found.disk(), originals.text()));
      }
    }
    FoundDisks older = members.olderStates(noted);
    String typed = members.names().stream().map(ShellWord::of).collect(joining(" "));
    for (String disk : older.names()) {
      others.add(
          new Sight.LeftOut(
              ("%s is an older state of a member, or a copy; to keep it, add another disk"
                      + " instead. This command rebuilds it, and its current contents are lost:"
                      + " mirrorctl assemble %s %s")
                  .formatted(disk, name, typed)));
    }
    members = members.minus(older);
  }

  /**
   * Known disks on which the members count, and those on which these count. What the kernel named
   * may be another disk since the last boot, so that has to prove itself. If the node knows the
   * array, it may be any disk of the host.
   */
  private FoundDisks unnamedMembers(UUID array, boolean isWanted) {
    FoundDisks known = look.known().ofArray(array);
    FoundDisks byKernel = known.filter(Found::hasKernelsName);
    FoundDisks all = members;
    while (!all.isComplete()) {
      FoundDisks more = all.missedAmong(known.minus(byKernel)).minus(all);
      if (more.isEmpty()) {
        List<String> noted = look.noted(array);
        FoundDisks host = isWanted || !noted.isEmpty() ? look.host() : FoundDisks.NONE;
        return all.plus(all.provenAmong(FoundDisks.merged(array, byKernel, host), noted))
            .minus(members);
      }
      all = all.plus(more);
    }
    return all.minus(members);
  }

  private void join(FoundDisks joined) {
    for (String disk : joined.names()) {
      int place = request.disks().indexOf(disk);
      if (place >= 0) { // it has come up since it was looked at
        others.remove(look.named().get(place));
      } else if (!members.isEmpty()) { // else it was said where all of it is
        notices.add("%s is a member, too, by its superblock".formatted(disk));
      }
    }
    members = members.plus(joined);
  }

  // step 3: whether the array may start from them

  /**
   * Refuses to start from disks alone that the array had given up here. Their superblocks do not
   * show that: nothing is written to a failed disk. If other nodes have gone on with such a disk
   * alone, its superblock records that, and misses no other disk.
   */
  private void refuseGivenUp(UUID array) throws ArrayException {
    Optional<LastDisks.Last> last = last(name, array).filter(of -> !of.holders().isEmpty());
    if (last.isPresent()
        && members.stream().map(Found::device).noneMatch(last.get().holders()::contains)) {
      refuseLeftBehind(array); // names the right disks, if they are there
      throw ArrayException.refused(
              ("%s had been given up when the array was last in use here, on %s; start the"
                      + " array with one of those disks. If all of them are permanently lost, use --run"
                      + " --force; all writes that the stale disk missed are then lost")
                  .formatted(members.text(), String.join(" and ", last.get().shown())))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
  }

  /** Refuses to start from disks alone without which another one in sight has gone on. */
  private void refuseLeftBehind(UUID array) throws ArrayException {
    FoundDisks all = FoundDisks.merged(array, look.known(), look.host(), look.beside());
    FoundDisks current = all.filter(all::hasRole);
    if (!current.isEmpty() && members.stream().noneMatch(all::wants)) {
      throw ArrayException.refused(
          "the array has gone on without %s; start it from the disks that have all data: mirrorctl assemble %s %s"
              .formatted(members.text(), name, current.typed()));
    }
  }

  /**
   * Refuses named disks that cannot be members, with advice that leads nobody to a disk that was
   * replaced. Members that are only missing are the affair of the assembly.
   *
   * @param isOutdated the request names disks that the array has no more
   */
  private void refuseMissing(List<Sight> unfit, FoundDisks atHand, boolean isOutdated)
      throws ArrayException {
    String whyNot = unfit.stream().map(Sight::whyNot).collect(joining("; "));
    FoundDisks strays =
        !atHand.isEmpty() && (isOutdated || atHand.missesLaterOnes())
            ? atHand.missedAmong(look.beside().ofArray(atHand.first().array()))
            : FoundDisks.NONE;
    if (!strays.isEmpty()) {
      FoundDisks all = atHand.plus(strays);
      throw ArrayException.failed(
          "%s to the array by what the superblocks say, though not named%s; start %s"
              .formatted(
                  belong(strays),
                  unfit.isEmpty() ? "" : " (" + whyNot + ")",
                  howToStart(all.filter(all::wants))));
    }
    if (!unfit.isEmpty()) {
      throw ArrayException.failed(whyNot + "; " + advice(atHand));
    }
  }

  private String howToStart(FoundDisks from) {
    return look.startup()
            .of(name)
            .filter(entry -> entry.typed() && entry.disks().equals(request.disks()))
            .isPresent()
        ? "the node with " + StartupArrays.option(name, from.names())
        : "the array with it: mirrorctl assemble %s %s".formatted(name, from.typed());
  }

  private String advice(FoundDisks atHand) {
    if (atHand.isEmpty()) {
      return "see whether these are the disks that are meant, and whether the node may read them";
    }
    if (atHand.isComplete()) {
      return "leave it out: the array starts without it";
    }
    Optional<LastDisks.Last> last = last(name, atHand.first().array());
    String unnamed =
        last.stream()
            .flatMap(of -> of.shown().stream())
            .filter(disk ->
                !request.disks().contains(disk) && !DiskPatterns.isAmong(disk, atHand.names()))
            .collect(joining(" and "));
    if (!unnamed.isEmpty()) {
      return "when it was last in use here the array had %s, which cannot be found now; name the disk as it is called now"
          .formatted(unnamed);
    }
    return (last.isEmpty() && atHand.missesLaterOnes()
            ? "the array counts on a disk that came in later (number %s): if that is another one, name it instead; "
                .formatted(atHand.absent().stream().map(String::valueOf).collect(joining(", ")))
            : "")
        + "reconnect the missing disk if possible. Otherwise, --run starts the array"
        + " without it, and data that only that disk holds is lost";
  }

  /**
   * Refuses to leave out a chosen disk that cannot be opened, if it is newer than the others: a
   * process that has it in use may have started the array from it.
   *
   * @param own its superblock, read after the others were opened
   */
  public static void refuseNewer(IOException why, Optional<Superblock> own, List<Superblock> opened)
      throws ArrayException {
    long events = opened.stream().mapToLong(Superblock::events).reduce(0, Math::max);
    if (own.isPresent() && own.get().events() > events) {
      throw ArrayException.refused(
          "%s, and the array went on there without the other disks".formatted(why.getMessage()));
    }
  }
}
