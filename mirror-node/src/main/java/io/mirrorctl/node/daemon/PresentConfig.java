package io.mirrorctl.node.daemon;

import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.net.Endpoint;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Supplier;

/**
 * What runs on a node now, in the form of its configuration file: a node that starts from that does
 * the same.
 *
 * <p>Threading: any thread.
 */
final class PresentConfig {
  private static final String NBD = "nbd";

  private final NodeConfig config;
  private final NodeArrays arrays;
  private final Scans scans;
  private final Supplier<List<Endpoint>> nbd;

  /**
   * @param nbd where the node offers its arrays, with the ports that the system chose
   */
  PresentConfig(NodeConfig config, NodeArrays arrays, Scans scans, Supplier<List<Endpoint>> nbd) {
    this.config = config;
    this.arrays = arrays;
    this.scans = scans;
    this.nbd = nbd;
  }

  /** The keys of the file, in order, with their values. */
  Map<String, Object> keys() {
    Map<String, Object> keys = new LinkedHashMap<>();
    keys.put("name", config.name());
    keys.putAll(config.settings());
    if (keys.containsKey(NBD)) {
      keys.put(NBD, nbd.get().stream().map(Endpoint::toString).toList());
    }
    Set<String> disks = new LinkedHashSet<>();
    config.scan().disks().stream().map(PresentConfig::lasting).forEach(disks::add);
    List<Map<String, Object>> entries = entries(disks);
    Object targets = keys.remove("targets");
    if (!disks.isEmpty()) {
      keys.put("disks", disks);
    }
    if (!entries.isEmpty()) {
      keys.put("arrays", entries);
    }
    if (targets != null) {
      keys.put("targets", targets);
    }
    return keys;
  }

  private static String lasting(String pattern) {
    return DeviceNames.HOST.isKernels(pattern) && !DiskPatterns.isWild(pattern)
        ? DeviceNames.HOST.pattern(pattern)
        : pattern;
  }

  /**
   * The arrays that are in use, those that were and come back, and those that are waited for.
   *
   * @param places where the node looks for disks; gets what is missing there
   */
  private List<Map<String, Object>> entries(Set<String> places) {
    Map<String, WantedArray> configured = new HashMap<>();
    config.scan().arrays().forEach(array -> configured.put(array.name(), array));
    List<Map<String, Object>> entries = new ArrayList<>();
    for (NodeArray array : arrays.all()) {
      boolean run = isRun(Optional.ofNullable(configured.get(array.name())));
      if (arrays.find(array.uuid()).count() > 1) { // a UUID names one array in a file
        List<String> disks = array.usedDisks().stream().map(DeviceNames.HOST::best).toList();
        entries.add(entry(array.request(), "disks", disks, run));
      } else {
        cover(array.usedDisks(), places);
        entries.add(entry(array.request(), "uuid", MdUuid.format(array.uuid()), run));
      }
    }
    for (Reassembly gone : arrays.comingBack()) {
      NodeRequest.Assemble request = gone.request();
      cover(request.disks(), places);
      boolean run = isRun(Optional.ofNullable(configured.get(request.array())));
      entries.add(entry(request, "uuid", MdUuid.format(gone.array()), run));
    }
    for (ArraySummary missing : scans.missing()) {
      WantedArray wanted = configured.get(missing.name());
      if (wanted != null) {
        Object uuid = wanted.uuid().map(MdUuid::format).orElse("");
        entries.add(
            wanted.uuid().isPresent()
                ? entry(wanted.from(List.of("/")), "uuid", uuid, wanted.run())
                : entry(wanted.from(wanted.disks()), "disks", wanted.disks(), wanted.run()));
      }
    }
    return entries;
  }

  /** Adds where these disks will be after the next boot, as far as that is missing. */
  private static void cover(List<String> disks, Set<String> places) {
    List<String> covered = DiskPatterns.expand(List.copyOf(places));
    disks.stream()
        .filter(disk -> !DiskPatterns.isAmong(disk, covered))
        .map(DeviceNames.HOST::pattern)
        .forEach(places::add);
  }

  /** That an array was started without a disk once is no reason to do so again. */
  private static boolean isRun(Optional<WantedArray> configured) {
    return configured.filter(WantedArray::run).isPresent();
  }

  private static Map<String, Object> entry(
      NodeRequest.Assemble array, String key, Object members, boolean run) {
    Map<String, Object> entry = new LinkedHashMap<>();
    entry.put("name", array.array());
    entry.put(key, members);
    Map<String, Boolean> flags =
        Map.of("run", run, "readonly", array.readOnly(), "coherent", array.coherent());
    flags.entrySet().stream()
        .filter(Map.Entry::getValue)
        .sorted(Map.Entry.comparingByKey())
        .forEach(flag -> entry.put(flag.getKey(), true));
    return entry;
  }
}
