package io.mirrorctl.node.daemon.disks;

import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The arrays that the node assembles at startup, according to its command line and its
 * configuration file. This class also determines whether an array now has disks that the startup
 * configuration would not find.
 */
public final class StartupAssemblyList {
  private final ImmutableList<Entry> entries;
  private final ImmutableList<String> patterns;

  /**
   * An array that is assembled at startup.
   *
   * @param disks the members by name, unless the array is identified by its UUID
   * @param uuid the array's UUID, unless its disks are listed
   * @param typed whether the array was specified with the option --assemble
   */
  record Entry(String name, List<String> disks, Optional<UUID> uuid, boolean typed) {}

  public StartupAssemblyList(List<NodeRequest.Assemble> fromCommandLine, ScanConfig config) {
    var all = ImmutableList.<Entry>builder();
    fromCommandLine.forEach(
        array -> all.add(new Entry(array.array(), array.disks(), Optional.empty(), true)));
    config
        .arrays()
        .forEach(array -> all.add(new Entry(array.name(), array.disks(), array.uuid(), false)));
    this.entries = all.build();
    this.patterns = ImmutableList.copyOf(config.disks());
  }

  /** Returns all disks that are named explicitly. */
  List<String> disks() {
    return entries.stream().flatMap(entry -> entry.disks().stream()).distinct().toList();
  }

  public Optional<Entry> of(String name) {
    return entries.stream().filter(entry -> entry.name().equals(name)).findFirst();
  }

  ImmutableList<Entry> all() {
    return entries;
  }

  /**
   * Returns a message if the node's startup configuration would miss any of the given disks of an
   * array. The message says how to change the configuration. The result is empty if no change is
   * needed.
   */
  public Optional<String> configurationGap(String name, UUID array, Collection<String> disks) {
    Optional<Entry> entry = of(name);
    if (entry.isEmpty()) {
      return Optional.empty();
    }
    List<String> covered =
        entry.get().uuid().isPresent() ? DiskSearchPatterns.expand(patterns) : entry.get().disks();
    List<String> uncovered =
        disks.stream().filter(disk -> !DiskSearchPatterns.isAmong(disk, covered)).toList();
    return uncovered.isEmpty()
        ? Optional.empty()
        : Optional.of(
            "the configuration of this node does not cover %s, which the array now uses; %s"
                .formatted(
                    String.join(" and ", uncovered), remedy(entry.get(), array, disks, uncovered)));
  }

  private static String remedy(
      Entry entry, UUID array, Collection<String> disks, List<String> uncovered) {
    List<String> names =
        disks.stream().map(PersistentDeviceNameResolver.HOST::preferredName).toList();
    if (entry.typed()) {
      return "start it with " + assembleOption(entry.name(), names);
    }
    if (entry.uuid().isPresent()) {
      return "add the following under disks: in its configuration file: " + patterns(uncovered);
    }
    return names.stream().noneMatch(PersistentDeviceNameResolver.HOST::isKernelAssigned)
        ? "%s needs this line below arrays: in its configuration file: disks: %s"
            .formatted(entry.name(), yaml(names))
        : ("because these names may change after a reboot, %s needs uuid: \"%s\" instead"
                + " of its disks: in the configuration file, and %s under the top-level disks:")
            .formatted(entry.name(), MdUuid.format(array), patterns(disks));
  }

  private static String patterns(Collection<String> disks) {
    return yaml(disks.stream().map(PersistentDeviceNameResolver.HOST::pattern).distinct().toList());
  }

  static String assembleOption(String name, Collection<String> disks) {
    return "--assemble "
        + ShellQuoter.quote(
            name
                + "="
                + disks.stream()
                    .map(disk -> disk.replace("\\", "\\\\").replace(",", "\\,"))
                    .collect(joining(",")));
  }

  /** Formats a list for a YAML file. The result uses JSON syntax, which is valid YAML. */
  private static String yaml(Collection<String> disks) {
    return ControlSocketJsonSettings.MAPPER.writeValueAsString(disks).replace("\",\"", "\", \"");
  }
}
