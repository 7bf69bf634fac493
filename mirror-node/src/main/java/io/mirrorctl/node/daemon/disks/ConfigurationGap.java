package io.mirrorctl.node.daemon.disks;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The advice for an array that has disks which its node's command line or configuration file would
 * not find at the next start.
 */
final class ConfigurationGap {
  private ConfigurationGap() {}

  /**
   * Returns how to change the declaration of an array so that it covers the given disks, or empty
   * if no change is needed.
   *
   * @param patterns the configured locations at which the node searches for members
   */
  static Optional<String> find(
      DesiredArray entry, List<String> patterns, UUID array, Collection<String> disks) {
    List<String> covered =
        entry.uuid().isPresent() ? DiskSearchPatterns.expand(patterns) : entry.disks();
    List<String> uncovered =
        disks.stream().filter(disk -> !DiskSearchPatterns.isAmong(disk, covered)).toList();
    return uncovered.isEmpty()
        ? Optional.empty()
        : Optional.of(
            "the configuration of this node does not cover %s, which the array now uses; %s"
                .formatted(
                    String.join(" and ", uncovered), remedy(entry, array, disks, uncovered)));
  }

  private static String remedy(
      DesiredArray entry, UUID array, Collection<String> disks, List<String> uncovered) {
    List<String> names =
        disks.stream().map(PersistentDeviceNameResolver.HOST::preferredName).toList();
    if (entry.source() == DesiredArray.Source.COMMAND_LINE) {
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
