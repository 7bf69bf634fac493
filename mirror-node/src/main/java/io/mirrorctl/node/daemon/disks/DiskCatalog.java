package io.mirrorctl.node.daemon.disks;

import static com.google.common.base.Suppliers.memoize;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.Streams;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.DiskSearch.Sight;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Where a node looks for the disks of its arrays, and what it remembers of them. It only reads.
 *
 * <p>Threading: any thread. Blocks: as {@link DiskSearch}.
 *
 * @param devices names the block devices of the host
 */
public record DiskCatalog(
    DiskSearch search, StartupArrays startup, LastDisks last, Supplier<List<String>> devices) {

  /**
   * Looks at the disks, and decides which of them an array is started from.
   *
   * @param wanted the array, if that is known
   * @param renamed arrays that the node has in use under another name than their superblocks'
   * @throws ArrayException as {@link ArrayDecision#of}
   */
  public ArrayDecision decide(
      NodeRequest.Assemble request, Optional<UUID> wanted, Set<String> renamed)
      throws ArrayException {
    try {
      return ArrayDecision.of(request, wanted, look(request, renamed));
    } catch (ArrayException e) {
      throw e.about(request.array());
    }
  }

  Look look(NodeRequest.Assemble request, Set<String> renamed) {
    return new Look(request.disks(), renamed);
  }

  /** Looks at the configured disks, and at the host's block devices for arrays that these lack. */
  public DiskSearch.Result scan(List<UUID> wanted) {
    DiskSearch.Result configured = search.look();
    List<UUID> unseen = wanted.stream().filter(array -> !configured.has(array)).toList();
    FoundDisks host = unseen.isEmpty() ? FoundDisks.NONE : members(devices.get());
    return configured.with(
        unseen.stream()
            .flatMap(array ->
                FoundDisks.NONE.provenAmong(host.ofArray(array), last.disksOf(array)).stream())
            .toList());
  }

  private FoundDisks members(List<String> disks) {
    return FoundDisks.among(search.look(disks));
  }

  /**
   * The disks that a decision uses. The named disks are read at once. Each wider circle is read
   * when the decision first needs it, and never again: a silent disk of another array must not
   * delay an array that is whole.
   */
  final class Look {
    private final List<String> names;
    private final Set<String> renamed;
    private final ImmutableList<Sight> named;
    private final Supplier<Map<String, Sight>> known = memoize(this::readKnown);
    private final Supplier<FoundDisks> host = memoize(() -> members(devices.get()));
    private final Supplier<FoundDisks> beside = memoize(this::readBeside);

    private Look(List<String> names, Set<String> renamed) {
      this.names = names;
      this.renamed = renamed;
      this.named = search.lookAtNamed(names);
    }

    /** The disks of the request, in their order. */
    ImmutableList<Sight> named() {
      return named;
    }

    /** Members on all disks that the node was given, or had in use. */
    FoundDisks known() {
      return FoundDisks.among(known.get().values());
    }

    /** Members on all block devices of the host. */
    FoundDisks host() {
      return host.get();
    }

    /** Members on disks that were not named, in the directories of those that were. */
    FoundDisks beside() {
      return beside.get();
    }

    /** Members on the disks that the node is to start an array from. */
    FoundDisks at(StartupArrays.Entry entry) {
      return members(entry.disks());
    }

    /**
     * Why disks cannot be used that may be the array's: those that it had when it was last in use
     * here, or else those that the node is configured to look at.
     */
    List<String> unusable(UUID array) {
      List<String> had = unusable(DeviceNames.HOST.lasting(noted(array)));
      return had.isEmpty() ? unusable(search.disks()) : had;
    }

    private List<String> unusable(List<String> disks) {
      return known.get().entrySet().stream()
          .filter(seen -> DiskPatterns.isAmong(seen.getKey(), disks))
          .map(Map.Entry::getValue)
          .filter(Sight.LeftOut.class::isInstance)
          .map(Sight::whyNot)
          .toList();
    }

    /** The array that had this name when it was last in use here. */
    Optional<LastDisks.Last> last(String name) {
      return last.of(name);
    }

    /** Names of the disks that an array had when it was last in use here. */
    List<String> noted(UUID array) {
      return last.disksOf(array);
    }

    StartupArrays startup() {
      return startup;
    }

    /** Whether an array is in use under this name, though its superblocks have another. */
    boolean isRenamed(String name) {
      return renamed.contains(name);
    }

    private Map<String, Sight> readKnown() {
      List<String> disks =
          DiskPatterns.distinct(
              Stream.of(startup.disks(), last.all(), search.disks())
                  .flatMap(List::stream)
                  .toList());
      Map<String, Sight> seen = new LinkedHashMap<>();
      Streams.forEachPair(disks.stream(), search.look(disks).stream(), seen::put);
      return seen;
    }

    private FoundDisks readBeside() {
      return members(
          DiskPatterns.distinct(
              names.stream().flatMap(disk -> DiskPatterns.beside(disk).stream()).toList()));
    }
  }
}
