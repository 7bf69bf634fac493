package io.mirrorctl.node.daemon.disks;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.ShellWord;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.daemon.disks.DiskSearch.Found;
import io.mirrorctl.node.daemon.disks.DiskSearch.Sight;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * Disks that a look has found, and what their superblocks record about each other. Immutable.
 *
 * <p>Questions about members make sense for the disks of one array.
 */
record FoundDisks(ImmutableList<Found> list) {
  static final FoundDisks NONE = new FoundDisks(ImmutableList.of());

  static FoundDisks of(Stream<Found> disks) {
    return new FoundDisks(disks.collect(toImmutableList()));
  }

  /** The members of any array among what was seen. */
  static FoundDisks among(Collection<Sight> sights) {
    return of(sights.stream().flatMap(sight -> sight.member().stream()));
  }

  /** The members of one array in several places, each once, sorted by the kernel's names. */
  static FoundDisks merged(UUID array, FoundDisks... places) {
    Map<String, Found> disks = new TreeMap<>();
    Stream.of(places)
        .flatMap(place -> place.ofArray(array).stream())
        .forEach(member -> disks.putIfAbsent(DeviceNames.HOST.present(member.disk()), member));
    return of(disks.values().stream());
  }

  Stream<Found> stream() {
    return list.stream();
  }

  boolean isEmpty() {
    return list.isEmpty();
  }

  Found first() {
    return list.getFirst();
  }

  FoundDisks filter(Predicate<Found> test) {
    return of(stream().filter(test));
  }

  FoundDisks plus(FoundDisks more) {
    return of(Stream.concat(stream(), more.stream()));
  }

  FoundDisks minus(FoundDisks others) {
    return filter(found -> !others.list.contains(found));
  }

  FoundDisks ofArray(UUID array) {
    return filter(found -> found.array().equals(array));
  }

  /** Their arrays, in the order of the disks. */
  List<UUID> arrays() {
    return stream().map(Found::array).distinct().toList();
  }

  /** The arrays that have this name in their superblocks. */
  List<UUID> arraysCalled(String name) {
    return arrays().stream()
        .filter(array -> ofArray(array).first().arrayName().equals(name))
        .toList();
  }

  /** Their paths or URLs. */
  List<String> names() {
    return stream().map(Found::disk).toList();
  }

  /** Their names in a sentence. */
  String text() {
    return String.join(" and ", names());
  }

  /** Their names in a command, such that they survive a boot where they can. */
  String typed() {
    return stream()
        .map(Found::disk)
        .map(DeviceNames.HOST::best)
        .map(ShellWord::of)
        .collect(joining(" "));
  }

  // what they record about the members of their array

  /** The superblock that counts; empty if none of the disks has a role. */
  private Optional<Superblock> freshest() {
    return Superblock.freshest(stream().map(Found::superblock));
  }

  /** Numbers of the disks that the freshest superblock counts on, and that are not among these. */
  Set<Integer> absent() {
    Set<Integer> absent = new TreeSet<>();
    freshest()
        .ifPresent(freshest -> {
          for (int role = 0; role < freshest.raidDisks(); role++) {
            freshest.holders(role).forEach(absent::add);
          }
          stream()
              .map(Found::superblock)
              .filter(own -> own.keepsUpWith(freshest))
              .forEach(own -> absent.remove(own.devNumber()));
        });
    return absent;
  }

  /** Whether the array counts on no other disk. */
  boolean isComplete() {
    return freshest().isPresent() && absent().isEmpty();
  }

  /** Whether each role has its member among them. */
  boolean isWhole() {
    return isComplete()
        && freshest()
            .filter(of ->
                IntStream.range(0, of.raidDisks())
                    .allMatch(role -> of.holders(role).findAny().isPresent()))
            .isPresent();
  }

  /** Whether the array counts on absent disks that came in after it was made. */
  boolean missesLaterOnes() {
    return absent().stream().anyMatch(number -> number >= freshest().orElseThrow().raidDisks());
  }

  /** Whether the array still has a use for a disk: not for one that was replaced. */
  boolean wants(Found found) {
    Superblock own = found.superblock();
    return freshest()
        .filter(of -> own.isActive() && of.roleOf(own.devNumber()) >= of.raidDisks())
        .isEmpty();
  }

  /** Whether the array went on without a disk, whose number another one may have by now. */
  boolean isPast(Found found) {
    Superblock own = found.superblock();
    return freshest().filter(of -> own.isActive() && !own.keepsUpWith(of)).isPresent();
  }

  /** Whether a disk has a role in the array as that is now. */
  boolean hasRole(Found found) {
    return freshest().isPresent()
        && found.superblock().isActive()
        && wants(found)
        && !isPast(found);
  }

  /** The absent members among other disks of the array; of copies of one disk none. */
  FoundDisks missedAmong(FoundDisks others) {
    Optional<Superblock> freshest = freshest();
    Set<Integer> absent = absent();
    return others
        .filter(found ->
            freshest.isEmpty()
                || (absent.contains(found.superblock().devNumber())
                    && found.superblock().keepsUpWith(freshest.get())))
        .filter(others::isOnlyOne);
  }

  // which of them are copies

  /** The disks with the device UUID of this one: the member, copies, paths below multipath. */
  FoundDisks twinsOf(Found found) {
    return filter(one -> one.device().equals(found.device()));
  }

  private boolean isOnlyOne(Found found) {
    return twinsOf(found).list.size() == 1;
  }

  /**
   * Of twins, the member itself; several if nothing shows which it is. Superblocks do not: a copy
   * that was tried out may look newer than the member.
   *
   * @param noted names of the array's disks when it was last in use here
   */
  FoundDisks originals(List<String> noted) {
    FoundDisks whole = filter(twin -> !DeviceNames.HOST.isPart(twin.disk()));
    FoundDisks known = whole.filter(twin -> hasLastingName(twin, noted));
    return known.list.size() == 1 ? known : whole.isEmpty() ? this : whole;
  }

  /**
   * Disks that lack what the other members have, though their superblocks agree: a member that was
   * put back from a snapshot, or a copy of one that is gone. If a disk lags further, the assembly
   * knows that the array has gone on without it.
   *
   * @param noted as for {@link #originals}
   */
  FoundDisks olderStates(List<String> noted) {
    return filter(one -> one.hasKernelsName() && !hasLastingName(one, noted))
        .filter(one ->
            stream()
                .anyMatch(other ->
                    one.superblock().keepsUpWith(other.superblock()) && one.lacksWritesOf(other)));
  }

  /** Whether it is noted under a name that leads to the same disk after each boot. */
  private static boolean hasLastingName(Found found, List<String> noted) {
    return found.isAt(noted.stream().filter(name -> !DeviceNames.HOST.isKernels(name)).toList());
  }

  /**
   * Further members on block devices that nobody named, as after a boot that gave the devices other
   * names. Nobody vouches for these, so each has to show that it is the disk itself: a copy would
   * be overwritten, or served as if it were up to date. Copies of all members are not recognised
   * while every original is gone.
   *
   * @param host disks of the array on the block devices of the host
   * @param noted as for {@link #originals}
   */
  FoundDisks provenAmong(FoundDisks host, List<String> noted) {
    FoundDisks others =
        host.filter(found -> !DeviceNames.HOST.isPart(found.disk()) && !found.isAt(names()));
    FoundDisks all = plus(others);
    // where a disk of the array had a link in /dev/disk, the others were found by theirs
    List<String> links = noted.stream().filter(DeviceNames.HOST::isLink).toList();
    FoundDisks proven =
        others
            .filter(all::isOnlyOne)
            .filter(found -> links.isEmpty() || found.isAt(links))
            .filter(found -> all.stream().noneMatch(found::isOlderThan));
    return plus(proven).includesServedDisk(noted) ? NONE : proven;
  }

  /**
   * Whether these include more local disks than the array had. The extra disk belongs to a disk
   * server on this host that has not started yet, and opening it would lock that server out.
   */
  private boolean includesServedDisk(List<String> noted) {
    long served = noted.stream().filter(NbdUri::looksLike).count();
    long local = names().stream().filter(disk -> !NbdUri.looksLike(disk)).count();
    return served > 0
        && local > 0
        && (served == noted.size()
            || local > Math.max(1, first().superblock().raidDisks() - served));
  }
}
