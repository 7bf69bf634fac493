package io.mirrorctl.node.daemon.disks;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner.FoundMember;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner.ProbeResult;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * An immutable set of disks that a scan has found. The query methods report what each disk's
 * superblock says about the other disks.
 *
 * <p>The queries about members are meaningful only if all disks belong to the same array.
 */
record ScannedDiskSet(ImmutableList<FoundMember> list) {
  static final ScannedDiskSet NONE = new ScannedDiskSet(ImmutableList.of());

  static ScannedDiskSet of(Stream<FoundMember> disks) {
    return new ScannedDiskSet(disks.collect(toImmutableList()));
  }

  /** Returns the scanned disks that are members of some array. */
  static ScannedDiskSet fromProbes(Collection<ProbeResult> probes) {
    return of(probes.stream().flatMap(probe -> probe.member().stream()));
  }

  /**
   * Returns the members of one array from several sets, without duplicates and sorted by their
   * kernel names.
   */
  static ScannedDiskSet merged(UUID array, ScannedDiskSet... sets) {
    Map<String, FoundMember> disks = new TreeMap<>();
    Stream.of(sets)
        .flatMap(set -> set.ofArray(array).stream())
        .forEach(member ->
            disks.putIfAbsent(
                PersistentDeviceNameResolver.HOST.currentName(member.disk()), member));
    return of(disks.values().stream());
  }

  Stream<FoundMember> stream() {
    return list.stream();
  }

  boolean isEmpty() {
    return list.isEmpty();
  }

  FoundMember first() {
    return list.getFirst();
  }

  ScannedDiskSet filter(Predicate<FoundMember> test) {
    return of(stream().filter(test));
  }

  ScannedDiskSet plus(ScannedDiskSet more) {
    return of(Stream.concat(stream(), more.stream()));
  }

  ScannedDiskSet minus(ScannedDiskSet others) {
    return filter(found -> !others.list.contains(found));
  }

  ScannedDiskSet ofArray(UUID array) {
    return filter(found -> found.array().equals(array));
  }

  /** Returns the UUIDs of the arrays to which these disks belong, in the order of the disks. */
  List<UUID> arrays() {
    return stream().map(FoundMember::array).distinct().toList();
  }

  /** Returns the arrays that have the given name in their superblocks. */
  List<UUID> arraysNamed(String name) {
    return arrays().stream()
        .filter(array -> ofArray(array).first().arrayName().equals(name))
        .toList();
  }

  /** Returns the paths or URLs of the disks. */
  List<String> names() {
    return stream().map(FoundMember::disk).toList();
  }

  /** Returns the names of the disks, formatted for use in a message. */
  String joinedNames() {
    return String.join(" and ", names());
  }

  /**
   * Returns the names of the disks for use in a command, preferring names that survive a reboot.
   */
  String asCommandArguments() {
    return stream()
        .map(FoundMember::disk)
        .map(PersistentDeviceNameResolver.HOST::preferredName)
        .map(ShellQuoter::quote)
        .collect(joining(" "));
  }

  /** Returns the disks as evidence, under the names that the given function derives from theirs. */
  List<StartEvidence.Disk> asEvidence(UnaryOperator<String> naming) {
    return stream()
        .map(found -> new StartEvidence.Disk(naming.apply(found.disk()), found.superblock()))
        .toList();
  }

  // Queries about the members, as recorded in the superblocks

  /** Returns the authoritative superblock, or an empty result if none of the disks has a role. */
  private Optional<Superblock> freshest() {
    return Superblock.freshest(stream().map(FoundMember::superblock));
  }

  /**
   * Returns the device numbers of the members that are missing from this set, according to the most
   * recent superblock.
   */
  Set<Integer> missingDevNumbers() {
    Set<Integer> missing = new TreeSet<>();
    freshest()
        .ifPresent(freshest -> {
          for (int role = 0; role < freshest.raidDisks(); role++) {
            freshest.holders(role).forEach(missing::add);
          }
          stream()
              .map(FoundMember::superblock)
              .filter(superblock -> superblock.keepsUpWith(freshest))
              .forEach(superblock -> missing.remove(superblock.devNumber()));
        });
    return missing;
  }

  /** Returns whether this set contains every disk that the array expects. */
  boolean isComplete() {
    return freshest().isPresent() && missingDevNumbers().isEmpty();
  }

  /** Returns whether this set contains a member for every role. */
  boolean hasAllRoles() {
    return isComplete()
        && freshest()
            .filter(newest ->
                IntStream.range(0, newest.raidDisks())
                    .allMatch(role -> newest.holders(role).findAny().isPresent()))
            .isPresent();
  }

  /** Returns whether this set lacks a member that was added after the array was created. */
  boolean lacksAddedDisks() {
    return missingDevNumbers().stream()
        .anyMatch(number -> number >= freshest().orElseThrow().raidDisks());
  }

  /**
   * Returns whether the array still needs the given disk. A disk that has been replaced is no
   * longer needed.
   */
  boolean isStillNeeded(FoundMember found) {
    return freshest()
        .filter(newest -> AssemblyPlan.isRemoved(found.superblock(), newest))
        .isEmpty();
  }

  /**
   * Returns whether the array has continued without the given disk, which makes the disk stale. The
   * array might have reassigned a stale disk's device number to another disk.
   */
  boolean isStale(FoundMember found) {
    Superblock superblock = found.superblock();
    return freshest()
        .filter(newest -> superblock.isActive() && !superblock.keepsUpWith(newest))
        .isPresent();
  }

  /**
   * Returns the disks in {@code others} that are members of the array but are missing from this
   * set. A disk is omitted if several copies of it exist.
   */
  ScannedDiskSet missingMembersIn(ScannedDiskSet others) {
    Optional<Superblock> freshest = freshest();
    Set<Integer> missing = missingDevNumbers();
    return others
        .filter(found ->
            freshest.isEmpty()
                || (missing.contains(found.superblock().devNumber())
                    && found.superblock().keepsUpWith(freshest.get())))
        .filter(others::isUnique);
  }

  // Detection of copies

  /**
   * Returns all disks that have the same device UUID as the given disk. The result includes the
   * member itself, its copies, and the individual paths of a multipath device.
   */
  ScannedDiskSet withSameDeviceUuid(FoundMember found) {
    return filter(one -> one.device().equals(found.device()));
  }

  private boolean isUnique(FoundMember found) {
    return withSameDeviceUuid(found).list.size() == 1;
  }

  /**
   * Picks the original from several disks that have the same device UUID. If the original is
   * indistinguishable from its copies, the result contains several disks. The disk with the newest
   * superblock is not necessarily the original, because a copy looks newer once it has been used,
   * for example in a test.
   *
   * @param recordedDisks the names of the array's disks when it was last in use on this node
   */
  ScannedDiskSet originals(List<String> recordedDisks) {
    ScannedDiskSet topLevel =
        filter(candidate -> !PersistentDeviceNameResolver.HOST.hasHolders(candidate.disk()));
    ScannedDiskSet known =
        topLevel.filter(candidate -> hasPersistentName(candidate, recordedDisks));
    return known.list.size() == 1 ? known : topLevel.isEmpty() ? this : topLevel;
  }

  /**
   * Returns the disks that have missed writes although their superblocks are up to date. Each
   * returned disk is either a member that was restored from a snapshot, or a copy whose original is
   * no longer present. Disks with an outdated superblock are not returned, because the assembly
   * itself detects them.
   *
   * @param recordedDisks see {@link #originals}
   */
  ScannedDiskSet rolledBackDisks(List<String> recordedDisks) {
    return filter(one -> one.hasKernelAssignedName() && !hasPersistentName(one, recordedDisks))
        .filter(one ->
            stream()
                .anyMatch(other ->
                    one.superblock().keepsUpWith(other.superblock()) && one.lacksWritesOf(other)));
  }

  /**
   * Returns whether the disk is recorded under a name that refers to the same disk after every
   * reboot.
   */
  private static boolean hasPersistentName(FoundMember found, List<String> recordedDisks) {
    return found.isAt(
        recordedDisks.stream()
            .filter(name -> !PersistentDeviceNameResolver.HOST.isKernelAssigned(name))
            .toList());
  }

  /**
   * Returns members of the array that the request did not name, for example because a reboot
   * renamed the block devices. No operator has confirmed these disks, so a disk is returned only if
   * there is evidence that it is the original and not a clone. A clone that was mistaken for the
   * member would be overwritten, or served as if it were up to date. This check cannot detect
   * clones if every original disk is missing and has a clone on this host.
   *
   * @param host the array's disks among the block devices of the host
   * @param recordedDisks see {@link #originals}
   */
  ScannedDiskSet verifiedMembersIn(ScannedDiskSet host, List<String> recordedDisks) {
    ScannedDiskSet others =
        host.filter(found ->
            !PersistentDeviceNameResolver.HOST.hasHolders(found.disk()) && !found.isAt(names()));
    ScannedDiskSet all = plus(others);
    // If any disk of the array had a link in /dev/disk, accept only disks that are found through
    // the recorded links.
    List<String> links =
        recordedDisks.stream().filter(PersistentDeviceNameResolver.HOST::isLink).toList();
    ScannedDiskSet proven =
        others
            .filter(all::isUnique)
            .filter(found -> links.isEmpty() || found.isAt(links))
            .filter(found -> all.stream().noneMatch(found::isOlderThan));
    return plus(proven).includesServedDisk(recordedDisks) ? NONE : proven;
  }

  /**
   * Returns whether this set appears to contain the backing disk of a disk server. This is assumed
   * if the array used a disk server when it last ran, and the scan has now found more local disks
   * than the array had then. The extra local disk presumably belongs to a disk server on this host
   * that has not started yet. If the node opened that disk directly, the disk server could no
   * longer open it.
   */
  private boolean includesServedDisk(List<String> recordedDisks) {
    long served = recordedDisks.stream().filter(NbdUri::hasNbdScheme).count();
    long local = names().stream().filter(disk -> !NbdUri.hasNbdScheme(disk)).count();
    return served > 0
        && local > 0
        && (served == recordedDisks.size()
            || local > Math.max(1, first().superblock().raidDisks() - served));
  }
}
