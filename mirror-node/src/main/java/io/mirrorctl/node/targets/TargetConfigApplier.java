package io.mirrorctl.node.targets;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.stream.Stream;

/**
 * The component that applies the targets from a node's configuration file. LUNs and initiators that
 * the file does not list are removed. LUNs that already match the file keep their reservations.
 *
 * <p>The file is applied only when the node starts. After startup, the stored targets take
 * precedence over the configuration file. A failover therefore does not change the targets, even if
 * the new node has a different configuration file.
 *
 * <p>Threading: any thread.
 */
public final class TargetConfigApplier {
  private static final System.Logger LOG = System.getLogger(TargetConfigApplier.class.getName());

  private final List<WantedTarget> configured;
  private final TargetRegistry registry;
  private final TargetOperations operations;
  private final BackingArrayProvider arrays;

  /** The configured LUNs that could not be mapped yet, in the order of the file. */
  private final Set<TargetChangeRequest.Map> pending = new CopyOnWriteArraySet<>();

  /**
   * Whether this process has already applied its configuration file, or has decided not to apply
   * it.
   */
  private boolean started;

  /**
   * The names of the targets whose configuration conflicts with another head's; see {@link
   * #compareWithOtherHeads}.
   */
  private Set<String> conflicting = Set.of();

  public TargetConfigApplier(List<WantedTarget> configured, NodeTargetManager targets) {
    this.configured = configured;
    this.registry = targets.registry();
    this.operations = targets.operations();
    this.arrays = registry.arrays();
  }

  /**
   * Finds the configured targets that {@link #applyOnce} must skip. A target is skipped if this
   * node and another head configure it differently. Without this check, the order in which the
   * nodes boot would decide whose configuration takes effect. As an exception, a target is applied
   * if its entry in the configuration file has been edited since this node last started.
   */
  public synchronized void compareWithOtherHeads(ClusterTargetStore store) throws IOException {
    if (!configured.isEmpty()) {
      conflicting = TargetConfigDigests.conflictingTargets(store, registry.node(), configured);
    }
  }

  /**
   * Stores a digest of each configured target in the cluster, so that the heads can detect
   * conflicting configuration files.
   */
  public void recordStart(ClusterTargetStore store) throws IOException {
    if (!configured.isEmpty()) {
      TargetConfigDigests.record(store, registry.node(), configured);
    }
  }

  /**
   * Applies the configuration file on the first call, unless {@link #adoptRunning} was called
   * before.
   *
   * @return the arrays whose LUNs are still pending
   */
  public synchronized Set<String> applyOnce() throws IOException {
    return started
        ? pending.stream().map(TargetChangeRequest.Map::array).collect(toSet())
        : apply();
  }

  /**
   * Leaves the targets as they are instead of applying the configuration file, because another head
   * is already serving them. Logs a warning for each target that differs from the configuration
   * file.
   */
  public synchronized void adoptRunning() {
    started = true;
    pending.clear();
    configured.forEach(this::warnIfDifferent);
  }

  private void warnIfDifferent(WantedTarget entry) {
    if (registry.all().stream().noneMatch(entry::matches)) {
      LOG.log(
          Level.WARNING,
          "the configuration file of node {0} and the cluster have different settings for target {1}; the settings in the file are ignored. To change the target, use mirrorctl target. Then update the file on every node with the output of mirrorctl config",
          registry.node(),
          entry.name());
    }
  }

  /**
   * Cancels the pending mapping of a configured LUN if an operator has mapped the LUN's array or
   * deleted the LUN's target.
   */
  public void onTargetChanged(TargetChangeRequest change) {
    if (change instanceof TargetChangeRequest.Map map) {
      pending.removeIf(lun -> lun.array().equals(map.array()));
    } else if (change instanceof TargetChangeRequest.Delete) {
      pending.removeIf(lun -> lun.target().equals(change.target()));
    }
  }

  /**
   * Returns the configuration that reproduces all current targets, including the configured LUNs
   * that could not be mapped yet.
   */
  public List<WantedTarget> current() {
    return registry.all().stream().map(this::current).toList();
  }

  private WantedTarget current(TargetRecord target) {
    String name = target.name();
    Stream<TargetChangeRequest.Map> waiting =
        pending.stream()
            .filter(lun -> lun.target().equals(name) && !isMapped(lun.array()))
            .filter(lun -> lun.lun().stream().noneMatch(target.lunNumbers()::contains));
    return new WantedTarget(
        name,
        target.mode(),
        Stream.concat(target.luns().stream().map(lun -> lun.toMapRequest(name)), waiting).toList(),
        target.initiators().stream()
            .map(entry ->
                new TargetChangeRequest.Allow(name, entry.name(), entry.chap(), entry.mutual()))
            .toList());
  }

  private boolean isMapped(String array) {
    return registry.all().stream()
        .flatMap(target -> target.luns().stream())
        .anyMatch(lun -> lun.array().equals(array));
  }

  /**
   * Applies the parts of the configuration that can be applied at node startup.
   *
   * @return the arrays that are configured as LUNs but are not running yet
   */
  synchronized Set<String> apply() throws IOException {
    Set<String> missing = new LinkedHashSet<>();
    for (WantedTarget entry : configured) {
      if (conflicting.contains(entry.name()) && registry.localRecord(entry.name()).isPresent()) {
        warnIfDifferent(entry);
        continue;
      }
      createIfMissing(entry);
      operations.allowOnly(
          entry.name(), entry.initiators().stream().map(TargetRecord.Initiator::of).toList());
      applyLuns(entry, missing);
    }
    started = true;
    return missing;
  }

  private void createIfMissing(WantedTarget entry) throws IOException {
    Optional<TargetRecord> existing = registry.localRecord(entry.name());
    if (existing.isEmpty()) {
      var _ = operations.change(new TargetChangeRequest.Create(entry.name(), entry.mode()));
    } else if (!existing.get().mode().equals(entry.mode())) {
      throw TargetOperations.refused(
          ("target %s was created %s, but the configuration defines it %s; the mode of a"
                  + " target cannot be changed, so correct the file. If you delete the target"
                  + " instead, it is recreated from the file, and LUN mappings and access rules"
                  + " that are not in the file are lost")
              .formatted(
                  entry.name(), describeMode(existing.get().mode()), describeMode(entry.mode())));
    }
  }

  private static String describeMode(Optional<IscsiTargetMultipathMode> mode) {
    return mode.map(entry ->
            "with mode %s%s"
                .formatted(
                    entry.word(),
                    entry == IscsiTargetMultipathMode.BALANCED ? " and balanced" : ""))
        .orElse("without a mode");
  }

  private TargetRecord record(WantedTarget entry) {
    return registry.localRecord(entry.name()).orElseThrow();
  }

  private void applyLuns(WantedTarget entry, Set<String> missing) throws IOException {
    for (TargetRecord.Lun lun : record(entry).luns()) {
      if (entry.luns().stream().noneMatch(lun::matches)) {
        var _ = operations.change(new TargetChangeRequest.Unmap(entry.name(), lun.number()));
      }
    }
    Map<TargetChangeRequest.Map, Integer> former = formerNumbers(entry);
    // Start with the arrays that have a previous LUN number, because hosts already know those
    // numbers.
    Set<TargetChangeRequest.Map> luns = new LinkedHashSet<>(former.keySet());
    luns.addAll(entry.luns());
    for (TargetChangeRequest.Map map : luns) {
      if (!mapIfMissing(entry, map, former)) {
        missing.add(map.array());
      }
    }
  }

  /**
   * Returns the previous LUN numbers of the arrays that are about to be mapped again. This method
   * reads from the disks of each array.
   */
  private Map<TargetChangeRequest.Map, Integer> formerNumbers(WantedTarget entry)
      throws IOException {
    Map<TargetChangeRequest.Map, Integer> former = new LinkedHashMap<>();
    for (TargetChangeRequest.Map map : entry.luns()) {
      Optional<UUID> array = hasMatchingLun(map) ? Optional.empty() : runningArrayUuid(map.array());
      if (array.isPresent()) {
        formerNumber(entry.name(), array.get()).ifPresent(number -> former.put(map, number));
      }
    }
    return former;
  }

  /**
   * Returns the LUN number that the array previously had in the target, according to the local
   * store or the LUN label on its disks.
   */
  private OptionalInt formerNumber(String target, UUID array) throws IOException {
    OptionalInt stored = numbers(target).previousNumberOf(array);
    Optional<LunLabelStore.LabelStorage> storage = arrays.labels().of(array);
    if (stored.isPresent() || storage.isEmpty()) {
      return stored;
    }
    try {
      return storage.get().read().label().stream()
          .filter(label -> label.target().equals(target))
          .mapToInt(LunLabel::lun)
          .findFirst();
    } catch (IOException e) {
      return OptionalInt.empty(); // Mapping the array will report the failure.
    }
  }

  private ReleasedLunNumbers numbers(String target) throws IOException {
    Optional<ServedTargets> servedSet = registry.servedSetOf(target);
    return (servedSet.isPresent() ? servedSet.get() : registry.requireFailoverTargets())
        .store()
        .releasedNumbers(target);
  }

  /** Returns the UUID of the array, or empty if the array cannot be mapped now. */
  private Optional<UUID> runningArrayUuid(String array) {
    try {
      return Optional.of(arrays.find(array).uuid());
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  /**
   * Maps the array as a LUN unless it is already mapped. Returns false if the array is not running.
   */
  private boolean mapIfMissing(
      WantedTarget entry, TargetChangeRequest.Map map, Map<TargetChangeRequest.Map, Integer> former)
      throws IOException {
    if (hasMatchingLun(map)) {
      pending.remove(map);
      return true;
    }
    pending.add(map);
    if (runningArrayUuid(map.array()).isEmpty()) {
      return false;
    }
    try {
      var _ = operations.change(withLunNumber(entry, map, former));
      pending.remove(map);
    } catch (CommandException e) {
      if (e.code() != ExitCode.PROTECTED) {
        throw e;
      }
      // Continue, so that the other LUNs are still mapped.
      LOG.log(Level.ERROR, "{0} is not mapped as a LUN yet: {1}", map.array(), e.getMessage());
    }
    return true;
  }

  private boolean hasMatchingLun(TargetChangeRequest.Map map) {
    return registry.localRecord(map.target()).stream()
        .flatMap(record -> record.luns().stream())
        .anyMatch(lun -> lun.matches(map));
  }

  /**
   * Adds a LUN number to the request, unless the request already specifies a number or the array
   * had a LUN number in this target before. The number is derived from the array's position in the
   * configuration, not from the order in which the arrays start. A node therefore assigns the same
   * numbers as before, even if it has lost its state.
   */
  private TargetChangeRequest.Map withLunNumber(
      WantedTarget entry, TargetChangeRequest.Map map, Map<TargetChangeRequest.Map, Integer> former)
      throws IOException {
    if (map.lun().isPresent() || former.containsKey(map)) {
      return map;
    }
    ReleasedLunNumbers numbers = numbers(entry.name());
    Set<Integer> taken = record(entry).lunNumbers();
    taken.addAll(former.values());
    entry.luns().forEach(other -> other.lun().ifPresent(taken::add));
    int number = 0;
    for (TargetChangeRequest.Map other : entry.luns()) {
      if (other.lun().isPresent() || hasMatchingLun(other) || former.containsKey(other)) {
        continue;
      }
      while (taken.contains(number) || numbers.wasReleased(number)) {
        number++;
      }
      if (other.equals(map)) {
        break;
      }
      number++;
    }
    return number > TargetRecord.MAX_LUN ? map : map.withLun(number);
  }

  /** Tries again to map the configured LUNs of an array that was not running earlier. */
  public synchronized void mapPendingLuns(String array) throws IOException {
    for (WantedTarget entry : configured) {
      for (TargetChangeRequest.Map map : entry.luns()) {
        if (map.array().equals(array) && pending.contains(map)) {
          var _ = mapIfMissing(entry, map, formerNumbers(entry));
        }
      }
    }
  }
}
