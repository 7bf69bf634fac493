package io.mirrorctl.core.block;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.MappedDevice.Target;
import java.util.List;
import java.util.Set;
import java.util.function.Function;

/**
 * Whether a volume takes its storage from a pool of the device mapper (dm-thin) that gives out
 * nothing but zeroes: what has no storage reads as zeroes there, and goes on doing so around what
 * is written into it later.
 */
final class ThinVolume {
  /** Pool features that change nothing about that. */
  private static final ImmutableSet<String> HARMLESS =
      ImmutableSet.of("no_discard_passdown", "error_if_no_space");

  /** Where a pool's features begin, after its two disks, its block and its low water mark. */
  private static final int FEATURES = 5;

  private ThinVolume() {}

  /**
   * As things are now: the pool's administrator can change it. False if it cannot be determined.
   */
  static boolean isOne(FileStatus device) {
    return isOne(new MappedDevice(device.deviceMajor(), device.deviceMinor()), MappedDevice::table);
  }

  /**
   * @param tables of devices; none for those that have no table
   */
  static boolean isOne(MappedDevice device, Function<MappedDevice, ? extends List<Target>> tables) {
    List<Target> parts = tables.apply(device);
    return !parts.isEmpty() && parts.stream().allMatch(part -> isThin(part, tables));
  }

  private static boolean isThin(
      Target part, Function<MappedDevice, ? extends List<Target>> tables) {
    if (part.arguments().size() != 2) {
      return false; // a thin volume with a third one reads from there what it does not have
    }
    return MappedDevice.parse(part.arguments().getFirst())
        .map(below ->
            switch (part.type()) {
              case "thin" -> givesZeroes(tables.apply(below));
              case "linear" -> isOne(below, tables);
              default -> false;
            })
        .orElse(false);
  }

  private static boolean givesZeroes(List<Target> pool) {
    if (pool.size() != 1 || !pool.getFirst().type().equals("thin-pool")) {
      return false;
    }
    List<String> arguments = pool.getFirst().arguments();
    return arguments.size() >= FEATURES - 1
        && Set.copyOf(arguments.subList(Math.min(FEATURES, arguments.size()), arguments.size()))
            .stream()
            .allMatch(HARMLESS::contains);
  }
}
