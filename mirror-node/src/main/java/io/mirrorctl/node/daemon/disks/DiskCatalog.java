package io.mirrorctl.node.daemon.disks;

import static com.google.common.base.Suppliers.memoize;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableMap;
import com.google.common.collect.Streams;
import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner.ProbeResult;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * A catalog of the places where a node searches for member disks, and of the disks that each array
 * used before. The catalog never writes.
 *
 * <p>Threading: any thread. Blocks as {@link MemberDiskScanner} does.
 *
 * @param configured the arrays of the command line and the configuration file, by precedence
 * @param hostDevices lists the block devices of the host
 */
public record DiskCatalog(
    MemberDiskScanner scanner,
    List<DesiredArray> configured,
    LastKnownDisks lastKnownDisks,
    Supplier<List<String>> hostDevices) {

  /**
   * Probes the candidate disks and selects the ones to use for starting an array.
   *
   * @param expectedUuid the UUID of the array, if it is known
   * @param renamed the arrays that the node runs under a name that differs from the one in their
   *     superblocks
   * @throws ArrayException as described for {@link AssemblyDiskSelector#of}
   */
  public AssemblyDiskSelector selectDisks(
      NodeRequest.Assemble request, Optional<UUID> expectedUuid, Set<String> renamed)
      throws ArrayException {
    try {
      return AssemblyDiskSelector.of(request, expectedUuid, survey(request, renamed));
    } catch (ArrayException e) {
      throw e.about(request.array());
    }
  }

  /** Returns the declaration of an array in the command line or the configuration file. */
  public Optional<DesiredArray> configured(String name) {
    return configured.stream().filter(array -> array.name().equals(name)).findFirst();
  }

  /** Returns advice if the node's configuration would miss any of the given disks of an array. */
  public Optional<String> configurationGap(String name, UUID array, List<String> disks) {
    return configured(name)
        .flatMap(entry -> ConfigurationGap.find(entry, scanner.patterns(), array, disks));
  }

  Survey survey(NodeRequest.Assemble request, Set<String> renamed) {
    return new Survey(request.disks(), renamed);
  }

  /**
   * Scans the configured disks. If one of the given arrays is not found on them, this method also
   * scans the host's block devices.
   */
  public MemberDiskScanner.Result scan(List<UUID> wanted) {
    MemberDiskScanner.Result scanned = scanner.probe();
    List<UUID> notFound = wanted.stream().filter(array -> !scanned.containsArray(array)).toList();
    ScannedDiskSet host = notFound.isEmpty() ? ScannedDiskSet.NONE : members(hostDevices.get());
    return scanned.with(
        notFound.stream()
            .flatMap(array ->
                ScannedDiskSet.NONE
                    .verifiedMembersIn(host.ofArray(array), lastKnownDisks.disksOf(array))
                    .stream())
            .toList());
  }

  /**
   * Scans for one array like {@link #scan}, but does not wait long for unrelated disks once all
   * members have been found. The disks of other remembered arrays are probed only if a member is
   * still missing, because it may have taken one of their names.
   *
   * @param hints the paths, patterns and URLs at which the array's members were last seen
   */
  MemberDiskScanner.Result scanFor(UUID array, List<String> hints) {
    List<String> recorded = lastKnownDisks.disksOf(array);
    List<String> expected =
        Stream.concat(
                recorded.stream(),
                hints.stream().filter(hint -> !DiskSearchPatterns.hasWildcard(hint)))
            .toList();
    MemberDiskScanner.Result scanned = probeOwnDisksFirst(array, hints, expected);
    if (scanned.containsArray(array)) {
      return scanned;
    }
    var host = new ScannedDiskSet(scanner.probeFor(array, hostDevices.get(), expected).members());
    return scanned.with(
        ScannedDiskSet.NONE.verifiedMembersIn(host.ofArray(array), recorded).list());
  }

  private MemberDiskScanner.Result probeOwnDisksFirst(
      UUID array, List<String> hints, List<String> expected) {
    List<String> own = scanner.disksWith(hints);
    MemberDiskScanner.Result first = scanner.probeFor(array, own, expected);
    ScannedDiskSet found = new ScannedDiskSet(first.members()).ofArray(array);
    if (found.hasAllRoles()) {
      return first;
    }
    List<String> others =
        scanner.disks().stream().filter(disk -> !DiskSearchPatterns.isAmong(disk, own)).toList();
    if (others.isEmpty()) {
      return first;
    }
    // The members are included, so that the probe can tell when the array is complete.
    MemberDiskScanner.Result second =
        scanner.probeFor(
            array, Stream.concat(found.names().stream(), others.stream()).toList(), expected);
    return new MemberDiskScanner.Result(
        own.size() + others.size(),
        second.members(),
        ImmutableList.<String>builder()
            .addAll(first.exclusions())
            .addAll(second.exclusions())
            .build());
  }

  private ScannedDiskSet members(List<String> disks) {
    return ScannedDiskSet.fromProbes(scanner.probe(disks));
  }

  /**
   * The disk probe results for one assemble request. {@link AssemblyDiskSelector} uses them to
   * select the disks. The disks named in the request are read immediately. Other sets of disks are
   * read only when the selection first needs them, and at most once. If the request names all of an
   * array's disks, an unresponsive disk of another array therefore does not delay the assembly.
   */
  final class Survey {
    private final List<String> names;
    private final Set<String> renamed;
    private final ImmutableList<ProbeResult> named;
    private final Supplier<Map<String, ProbeResult>> known = memoize(this::readKnown);
    private final Supplier<ScannedDiskSet> host = memoize(this::readHost);
    private final Supplier<ScannedDiskSet> siblings = memoize(this::readSiblings);

    private Survey(List<String> names, Set<String> renamed) {
      this.names = names;
      this.renamed = renamed;
      this.named = scanner.probeNamed(names);
    }

    /** Returns the disks of the request, in order. */
    ImmutableList<ProbeResult> named() {
      return named;
    }

    /**
     * Returns the array members found on the node's known disks. A disk is known if it is in the
     * node's configuration or if the node has used it.
     */
    ScannedDiskSet knownMembers() {
      return ScannedDiskSet.fromProbes(known.get().values());
    }

    /** Returns the members on all block devices of the host. */
    ScannedDiskSet hostMembers() {
      return host.get();
    }

    /**
     * Returns the array members among the siblings of the request's disks. A sibling is another
     * disk in the same directory.
     */
    ScannedDiskSet siblingMembers() {
      return siblings.get();
    }

    /** Returns those disks of a startup configuration entry that are array members. */
    ScannedDiskSet membersOf(DesiredArray entry) {
      return members(entry.disks());
    }

    /**
     * Returns the reasons why the array's candidate disks cannot be used. This method first checks
     * the disks that the array had when it last ran on this node. If that check finds no problem,
     * the method checks the disks that the node is configured to scan.
     */
    List<String> exclusionReasons(UUID array) {
      List<String> reasons =
          exclusionReasons(PersistentDeviceNameResolver.HOST.persistent(recordedDisks(array)));
      return reasons.isEmpty() ? exclusionReasons(scanner.disks()) : reasons;
    }

    private List<String> exclusionReasons(List<String> disks) {
      return known.get().entrySet().stream()
          .filter(seen -> DiskSearchPatterns.isAmong(seen.getKey(), disks))
          .map(Map.Entry::getValue)
          .filter(ProbeResult.Excluded.class::isInstance)
          .map(ProbeResult::whyNot)
          .toList();
    }

    /** Returns the record of the array that last ran on this node under the given name. */
    Optional<LastKnownDisks.ArrayDisks> last(String name) {
      return lastKnownDisks.of(name);
    }

    /** Returns the names of the disks that an array had when it last ran on this node. */
    List<String> recordedDisks(UUID array) {
      return lastKnownDisks.disksOf(array);
    }

    List<DesiredArray> configured() {
      return configured;
    }

    Optional<DesiredArray> configured(String name) {
      return DiskCatalog.this.configured(name);
    }

    /**
     * Returns whether an array is running under the given name although its superblocks record a
     * different name.
     */
    boolean isRenamed(String name) {
      return renamed.contains(name);
    }

    /** Returns whether the request is for a volume, which has no members outside its pools. */
    private boolean isVolume() {
      return names.stream().allMatch(PoolFileNames::isPoolFile);
    }

    private ScannedDiskSet readHost() {
      return isVolume() ? ScannedDiskSet.NONE : members(hostDevices.get());
    }

    private Map<String, ProbeResult> readKnown() {
      if (isVolume()) {
        return Map.of();
      }
      List<String> disks =
          DiskSearchPatterns.distinct(
              Stream.of(
                      configured.stream().flatMap(array -> array.disks().stream()).toList(),
                      // An attachment may have taken a recorded name since then.
                      lastKnownDisks.allDisks().stream()
                          .filter(disk -> !AttachedDeviceDetector.HOST.dependsOnAttachment(disk))
                          .toList(),
                      scanner.disks())
                  .flatMap(List::stream)
                  .toList());
      Map<String, ProbeResult> seen = new LinkedHashMap<>();
      Streams.forEachPair(disks.stream(), scanner.probe(disks).stream(), seen::put);
      return ImmutableMap.copyOf(seen);
    }

    private ScannedDiskSet readSiblings() {
      if (isVolume()) {
        return ScannedDiskSet.NONE;
      }
      return members(
          DiskSearchPatterns.distinct(
              names.stream().flatMap(disk -> DiskSearchPatterns.siblings(disk).stream()).toList()));
    }
  }
}
