package io.mirrorctl.node.daemon;

import static java.util.stream.Collectors.joining;
import static java.util.stream.Collectors.toMap;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * Which array is meant by a name and some disks: the one that its superblocks call so, or that had
 * the name when it was last in use here; or, as an array may be given any name, the one on those
 * disks, as long as nothing says that their names have changed places.
 */
final class MeantArray {
  private final NodeRequest.Assemble request;
  private final Map<UUID, List<DiskSearch.Found>> named;
  private final KnownDisks around;
  private final List<String> notices;

  /**
   * @param named members on the disks of the request
   * @param notices gets what people should know
   */
  MeantArray(
      NodeRequest.Assemble request,
      Collection<DiskSearch.Found> named,
      KnownDisks around,
      List<String> notices) {
    this.request = request;
    this.named = byArray(named);
    this.around = around;
    this.notices = notices;
  }

  private static Map<UUID, List<DiskSearch.Found>> byArray(Collection<DiskSearch.Found> members) {
    Map<UUID, List<DiskSearch.Found>> arrays = new LinkedHashMap<>();
    members.forEach(found ->
        arrays.computeIfAbsent(found.superblock().setUuid(), _ -> new ArrayList<>()).add(found));
    return arrays;
  }

  /**
   * Finds the array; empty if the disks show none, or several that all have other names.
   *
   * @throws ArrayException if the disks are those of another array, and this one's are not known
   */
  Optional<UUID> find() throws ArrayException {
    if (named.isEmpty()) {
      return moved().map(this::takeFrom);
    }
    List<UUID> called = calledSo(named);
    if (called.size() > 1) {
      return Optional.empty();
    }
    Optional<UUID> before = around.last(request.array()).map(LastDisks.Last::array);
    if (before.isPresent()
        && named.containsKey(before.get())
        && (called.isEmpty() || called.contains(before.get()))) {
      return before;
    }
    Optional<UUID> moved = moved();
    if (moved.isPresent()) {
      return Optional.of(takeFrom(moved.get()));
    }
    if (!called.isEmpty()) {
      return Optional.of(called.getFirst());
    }
    if (named.size() == 1) {
      UUID only = named.keySet().iterator().next();
      String calls = named.get(only).getFirst().superblock().arrayName();
      Optional<String> claim = around.claim(only, calls);
      if (claim.isEmpty()) {
        refuseBesideNamesake(named.get(only).getFirst().superblock());
        notices.add("its superblocks call it %s; here it is %s".formatted(calls, request.array()));
        return Optional.of(only);
      }
      List<UUID> others = calledSo(byArray(around.known()));
      if (others.size() != 1) {
        throw anothers(claim.get());
      }
      return Optional.of(takeFrom(others.getFirst()));
    }
    List<UUID> others = calledSo(byArray(around.known()));
    return others.size() == 1 ? Optional.of(takeFrom(others.getFirst())) : Optional.empty();
  }

  /**
   * Refuses an array that is called otherwise while one with the name that is asked for is in
   * sight: names of disks may have changed places. If the node knows the one that is asked for, and
   * has never had the other under its own name, somebody put that in its place.
   */
  private void refuseBesideNamesake(Superblock only) throws ArrayException {
    boolean hadOwnName =
        around
            .last(only.arrayName())
            .filter(last -> last.array().equals(only.setUuid()))
            .isPresent();
    if (around.last(request.array()).isPresent() && !hadOwnName) {
      return;
    }
    String wanted = madeBy(only) + request.array();
    Collection<DiskSearch.Found> namesakes =
        Stream.concat(around.known().stream(), around.beside().stream())
            .filter(found -> found.superblock().setName().equals(wanted))
            .collect(toMap(DiskSearch.Found::disk, found -> found, (one, _) -> one, TreeMap::new))
            .values();
    if (!namesakes.isEmpty()) {
      throw anothers("%s is on %s".formatted(request.array(), names(namesakes)));
    }
  }

  /** The host or cluster in an array's name, with the colon, if it has one. */
  private static String madeBy(Superblock superblock) {
    return superblock.setName().substring(0, superblock.setName().indexOf(':') + 1);
  }

  private List<UUID> calledSo(Map<UUID, List<DiskSearch.Found>> arrays) {
    return arrays.entrySet().stream()
        .filter(
            array -> array.getValue().getFirst().superblock().arrayName().equals(request.array()))
        .map(Map.Entry::getKey)
        .toList();
  }

  /**
   * The array that had this name here, on these very disks by their names, which hold another one
   * now, while it lives on elsewhere.
   */
  private Optional<UUID> moved() throws ArrayException {
    Optional<LastDisks.Last> last =
        around
            .last(request.array())
            .filter(before ->
                request.disks().stream()
                    .filter(disk -> DeviceNames.HOST.present(disk).equals(disk)) // may have moved
                    .anyMatch(before.disks()::contains));
    if (last.isEmpty()) {
      return Optional.empty();
    }
    if (!elsewhere(last.get(), around.known()).isEmpty()
        || !elsewhere(last.get(), around.host()).isEmpty()
        || isMeant(last.get().array())) {
      return last.map(LastDisks.Last::array);
    }
    List<DiskSearch.Found> strays = elsewhere(last.get(), around.beside());
    if (!strays.isEmpty() && !named.isEmpty()) {
      throw anothers("the one that was %s here is on %s".formatted(request.array(), names(strays)));
    }
    return Optional.empty();
  }

  /** Its members under names that it did not have. */
  private static List<DiskSearch.Found> elsewhere(
      LastDisks.Last last, List<DiskSearch.Found> among) {
    return among.stream()
        .filter(found -> found.superblock().setUuid().equals(last.array()))
        .filter(found -> !last.disks().contains(DeviceNames.HOST.present(found.disk())))
        .toList();
  }

  /**
   * Whether the array that had the name is still there, at its last places, and no other one was
   * made to have its name.
   */
  private boolean isMeant(UUID array) {
    List<DiskSearch.Found> members = inSight(array);
    return !named.containsKey(array)
        && (KnownMembers.of(members).isComplete()
            || (!members.isEmpty() && calledSo(named).isEmpty()));
  }

  private List<DiskSearch.Found> inSight(UUID array) {
    return DiskSearch.ofArray(array, List.of(around.known(), around.host()));
  }

  private UUID takeFrom(UUID array) {
    notices.add(
        "the names of disks have changed places: %s%s is on %s"
            .formatted(
                named.isEmpty() ? "" : described() + ", and ",
                request.array(),
                names(inSight(array))));
    return array;
  }

  private ArrayException anothers(String why) {
    return ArrayException.refused(
        "%s, and %s; name the disks of %s as they are called now, or the array that is meant by its uuid in the configuration file"
            .formatted(described(), why, request.array()));
  }

  /** What the named disks belong to. */
  private String described() {
    return named.values().stream()
        .map(members ->
            "%s %s to array %s (%s)"
                .formatted(
                    names(members),
                    members.size() == 1 ? "belongs" : "belong",
                    members.getFirst().superblock().arrayName(),
                    MdUuid.format(members.getFirst().superblock().setUuid())))
        .collect(joining(", "));
  }

  static String names(Collection<DiskSearch.Found> disks) {
    return disks.stream().map(DiskSearch.Found::disk).collect(joining(" and "));
  }
}
