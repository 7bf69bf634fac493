package io.mirrorctl.node.daemon;

import static com.google.common.base.Suppliers.memoize;
import static java.util.stream.Collectors.toSet;

import com.google.common.base.Supplier;
import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * Finds the disks that an array is to be started from, by what superblocks say. It only reads.
 *
 * <p>Threading: any thread. Blocks: as {@link DiskSearch}.
 */
final class MemberFinder {
  private final DiskSearch search;
  private final StartupArrays startup;
  private final LastDisks last;
  private final Supplier<List<String>> devices;

  /**
   * @param devices names the block devices of the host
   */
  MemberFinder(
      DiskSearch search, StartupArrays startup, LastDisks last, Supplier<List<String>> devices) {
    this.search = search;
    this.startup = startup;
    this.last = last;
    this.devices = devices;
  }

  /** Members of arrays on the host's block devices, wherever the node is configured to look. */
  List<DiskSearch.Found> onHost(List<UUID> arrays) {
    List<DiskSearch.Found> all =
        arrays.isEmpty() ? List.of() : DiskSearch.members(search.look(devices.get()));
    return arrays.stream()
        .flatMap(array -> HostMembers.of(array, List.of(), all, last.disksOf(array)).stream())
        .toList();
  }

  /**
   * Chooses.
   *
   * @param wanted the array, if that is known
   * @param running arrays that the node has in use
   */
  MemberChoice choose(
      NodeRequest.Assemble request, Optional<UUID> wanted, Collection<NodeArray> running)
      throws ArrayException {
    try {
      return MemberChoice.of(
          request, search.lookAtNamed(request.disks()), wanted, new Around(request, running));
    } catch (ArrayException e) {
      throw e.about(request.array());
    }
  }

  /** Looks at the disks of each kind once at most. */
  private final class Around implements KnownDisks {
    private final NodeRequest.Assemble request;
    private final Collection<NodeArray> running;
    private final Supplier<Map<String, DiskSearch.Sight>> known = memoize(this::lookAtKnown);
    private final Supplier<ImmutableList<DiskSearch.Found>> host =
        memoize(() -> DiskSearch.members(search.look(devices.get())));
    private final Supplier<ImmutableList<DiskSearch.Found>> beside = memoize(this::lookBeside);

    private Around(NodeRequest.Assemble request, Collection<NodeArray> running) {
      this.request = request;
      this.running = running;
    }

    @Override
    public List<DiskSearch.Found> known() {
      return DiskSearch.members(List.copyOf(known.get().values()));
    }

    private Map<String, DiskSearch.Sight> lookAtKnown() {
      List<String> disks = new ArrayList<>(startup.disks());
      disks.addAll(last.all());
      disks.addAll(search.disks());
      List<String> names = DiskPatterns.distinct(disks);
      List<DiskSearch.Sight> sights = search.look(names);
      Map<String, DiskSearch.Sight> seen = new LinkedHashMap<>();
      for (int i = 0; i < names.size(); i++) {
        seen.put(names.get(i), sights.get(i));
      }
      return seen;
    }

    @Override
    public List<String> unusable(UUID array) {
      List<String> had = unusable(DeviceNames.HOST.lasting(last.disksOf(array)));
      return had.isEmpty() ? unusable(search.disks()) : had;
    }

    private List<String> unusable(List<String> disks) {
      return known.get().entrySet().stream()
          .filter(seen -> disks.stream().anyMatch(disk -> DiskPatterns.isSame(disk, seen.getKey())))
          .map(Map.Entry::getValue)
          .filter(DiskSearch.Sight.LeftOut.class::isInstance)
          .map(DiskSearch.Sight::whyNot)
          .toList();
    }

    @Override
    public List<DiskSearch.Found> host() {
      return host.get();
    }

    @Override
    public List<DiskSearch.Found> beside() {
      return beside.get();
    }

    private ImmutableList<DiskSearch.Found> lookBeside() {
      List<String> disks =
          request.disks().stream().flatMap(disk -> DiskPatterns.beside(disk).stream()).toList();
      return DiskSearch.members(search.look(DiskPatterns.distinct(disks)));
    }

    @Override
    public Optional<LastDisks.Last> last(String name) {
      return last.of(name);
    }

    @Override
    public List<String> places(UUID array) {
      return last.disksOf(array);
    }

    @Override
    public Optional<String> option(List<String> disks) {
      return startup
          .of(request.array())
          .filter(entry -> entry.typed() && entry.disks().equals(request.disks()))
          .map(entry -> StartupArrays.option(entry.name(), disks));
    }

    @Override
    public Optional<String> claim(UUID array, String calledItself) {
      if (isNewName() && (MemberChoice.isLookedInto(request) || isInPlace(array))) {
        return Optional.empty();
      }
      for (StartupArrays.Entry entry : startup.all()) {
        if (entry.name().equals(request.array())) {
          continue;
        }
        if (entry.uuid().filter(array::equals).isPresent()) {
          return Optional.of("that is to be %s on this node".formatted(entry.name()));
        }
        if (entry.name().equals(calledItself) && !hasAnother(entry, array)) {
          return Optional.of(
              "that is to be in use here, too, from %s: the names of disks have changed places"
                  .formatted(String.join(" and ", entry.disks())));
        }
      }
      return running.stream()
          .filter(one -> one.name().equals(calledItself) && !one.isCalledSoOnDisk())
          .findFirst()
          .map(one -> "this node has another array in use as %s".formatted(one.name()));
    }

    /** Whether no array has the requested name here, so that nobody expects other data there. */
    private boolean isNewName() {
      return startup.of(request.array()).isEmpty() && last.of(request.array()).isEmpty();
    }

    /** Whether the disks are named as this node knows them for their array. */
    private boolean isInPlace(UUID array) {
      List<String> places = last.disksOf(array);
      return request.disks().stream()
          .allMatch(disk -> places.stream().anyMatch(place -> DiskPatterns.isSame(place, disk)));
    }

    /**
     * Whether the array of that name is not the one in question, but one that it shares it with.
     */
    private boolean hasAnother(StartupArrays.Entry entry, UUID array) {
      Set<UUID> own =
          DiskSearch.members(search.look(entry.disks())).stream()
              .filter(found -> found.superblock().arrayName().equals(entry.name()))
              .map(found -> found.superblock().setUuid())
              .collect(toSet());
      return entry.uuid().isPresent() || (!own.isEmpty() && !own.contains(array));
    }
  }
}
