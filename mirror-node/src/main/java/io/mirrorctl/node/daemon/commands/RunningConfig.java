package io.mirrorctl.node.daemon.commands;

import com.google.common.collect.Sets;
import io.mirrorctl.cluster.reconcile.ArrayReconciler;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.disks.DiskSearchPatterns;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * The current state of a node, expressed as a configuration file. A node that starts with this
 * configuration runs the same arrays and targets. Remembered arrays are omitted, because an entry
 * in the file would override their record, and {@code stop --forget} could no longer stop them.
 *
 * <p>Threading: any thread.
 *
 * @param nbdEndpoints the NBD endpoints of the node, with the ports that the operating system
 *     assigned
 */
record RunningConfig(
    NodeConfig config,
    RunningArrayRegistry arrays,
    Supplier<AutostartNames> autostart,
    IscsiFrontEnd iscsi,
    Supplier<List<Endpoint>> nbdEndpoints) {
  private static final String NBD = "nbd";

  /** Returns the keys of the configuration file, in order, with their values. */
  Map<String, Object> toMap() {
    Map<String, Object> keys = new LinkedHashMap<>();
    keys.put("name", config.name());
    keys.putAll(config.settings());
    if (keys.containsKey(NBD)) {
      keys.put(NBD, nbdEndpoints.get().stream().map(Endpoint::toString).toList());
    }
    Set<String> disks = new LinkedHashSet<>();
    config.scan().disks().stream().map(RunningConfig::persistentPattern).forEach(disks::add);
    List<Map<String, Object>> entries = wanted(disks).stream().map(RunningConfig::entry).toList();
    keys.remove("targets");
    List<Map<String, Object>> targets = iscsi.configEntries();
    if (!disks.isEmpty()) {
      keys.put("disks", disks);
    }
    if (!config.volumes().pools().isEmpty()) {
      keys.put("pools", config.volumes().pools().stream().map(RunningConfig::entry).toList());
    }
    if (!entries.isEmpty()) {
      keys.put("arrays", entries);
    }
    if (!targets.isEmpty()) {
      keys.put("targets", targets);
    }
    return keys;
  }

  private static String persistentPattern(String pattern) {
    return PersistentDeviceNameResolver.HOST.isKernelAssigned(pattern)
            && !DiskSearchPatterns.hasWildcard(pattern)
        ? PersistentDeviceNameResolver.HOST.pattern(pattern)
        : pattern;
  }

  /**
   * Returns the arrays to list in the configuration. The list contains the running arrays, the
   * offline arrays that will be reassembled, and the arrays that the node is waiting to start.
   *
   * @param patterns the patterns that the node uses to scan for disks. This method adds any missing
   *     patterns to the set
   */
  private List<WantedArray> wanted(Set<String> patterns) {
    List<WantedArray> all = new ArrayList<>();
    AutostartNames names = autostart.get();
    Set<String> omitted = Sets.difference(names.remembered(), names.configured());
    for (RunningArray array : arrays.all()) {
      if (omitted.contains(array.name())) {
        continue;
      }
      // In a configuration file, a UUID identifies only one array.
      if (arrays.find(array.uuid()).count() > 1) {
        List<String> disks =
            array.nonFaultyDisks().stream()
                .map(PersistentDeviceNameResolver.HOST::preferredName)
                .toList();
        all.add(wanted(array.request(), disks, Optional.empty()));
      } else {
        addMissingPatterns(array.nonFaultyDisks(), patterns);
        all.add(wanted(array.request(), List.of(), Optional.of(array.uuid())));
      }
    }
    for (ArrayReconciler.Entry<RunningArray> entry : arrays.table()) {
      if (entry.state() instanceof ArrayState.Waiting) {
        configured(entry.name()).ifPresent(all::add);
      } else if (entry.state() instanceof ArrayState.Offline<RunningArray> offline
          && !omitted.contains(entry.name())) {
        addMissingPatterns(offline.restart().disks(), patterns);
        all.add(wanted(offline.last().request(), List.of(), offline.restart().uuid()));
      }
    }
    return all;
  }

  /**
   * Returns the configuration entry for an array. The {@code run} setting, which allows a start
   * with missing disks, is copied from the existing configuration. Copying {@code run} from the
   * running array instead would turn an operator's one-time degraded start into a permanent
   * setting.
   */
  private WantedArray wanted(NodeRequest.Assemble array, List<String> disks, Optional<UUID> uuid) {
    boolean run = configured(array.array()).filter(WantedArray::run).isPresent();
    boolean all = configured(array.array()).filter(WantedArray::requiresAllDisks).isPresent();
    return new WantedArray(
        array.array(), disks, uuid, run, array.readOnly(), array.coherent(), all);
  }

  private Optional<WantedArray> configured(String name) {
    return config.scan().arrays().stream().filter(array -> array.name().equals(name)).findFirst();
  }

  /**
   * Adds patterns that will match these disks after the next boot, unless the existing patterns
   * already cover them.
   */
  private static void addMissingPatterns(List<String> disks, Set<String> patterns) {
    List<String> covered = DiskSearchPatterns.expand(List.copyOf(patterns));
    disks.stream()
        .filter(disk -> !DiskSearchPatterns.isAmong(disk, covered))
        .map(PersistentDeviceNameResolver.HOST::pattern)
        .forEach(patterns::add);
  }

  private static Map<String, Object> entry(PoolConfig pool) {
    Map<String, Object> entry = new LinkedHashMap<>();
    entry.put("name", pool.name());
    entry.put("uuid", pool.uuid().toString());
    entry.put(pool.isServed() ? "url" : "path", pool.location());
    return entry;
  }

  private static Map<String, Object> entry(WantedArray array) {
    Map<String, Object> entry = new LinkedHashMap<>();
    entry.put("name", array.name());
    array
        .uuid()
        .ifPresentOrElse(
            uuid -> entry.put("uuid", MdUuid.format(uuid)),
            () -> entry.put("disks", array.disks()));
    entry.put("coherent", array.coherent());
    entry.put("readonly", array.readOnly());
    entry.put("run", array.run());
    entry.values().removeIf(Boolean.FALSE::equals);
    if (array.requiresAllDisks()) {
      entry.put("run", false);
    }
    return entry;
  }
}
