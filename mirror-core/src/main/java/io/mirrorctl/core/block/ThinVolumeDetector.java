package io.mirrorctl.core.block;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.DeviceMapperDevice.Target;
import java.util.List;
import java.util.Set;
import java.util.function.Function;

/**
 * A detector for device-mapper thin volumes (dm-thin) whose pool zeroes new blocks. If the pool
 * zeroes new blocks, the unallocated ranges of a volume read as zeroes. When the pool allocates a
 * block later, the unwritten parts of that block also read as zeroes.
 */
final class ThinVolumeDetector {
  /** The thin pool features that do not affect whether the pool zeroes new blocks. */
  private static final ImmutableSet<String> HARMLESS_FEATURES =
      ImmutableSet.of("no_discard_passdown", "error_if_no_space");

  /**
   * The index of the first feature argument in a thin pool's device-mapper table. In the table, the
   * feature arguments come after the metadata device, the data device, the block size, the low
   * water mark and the number of feature arguments.
   */
  private static final int FIRST_FEATURE_INDEX = 5;

  private ThinVolumeDetector() {}

  /**
   * Returns whether the device is currently a thin volume whose pool zeroes new blocks. The pool's
   * administrator can change this setting. Returns false if the setting cannot be determined.
   */
  static boolean isZeroingThinVolume(FileStatus device) {
    return isZeroingThinVolume(
        new DeviceMapperDevice(device.deviceMajor(), device.deviceMinor()),
        DeviceMapperDevice::table);
  }

  /**
   * Returns whether the device is a thin volume whose unwritten ranges read as zeroes.
   *
   * @param tables returns a device's table, or an empty list if it has none
   */
  static boolean isZeroingThinVolume(
      DeviceMapperDevice device, Function<DeviceMapperDevice, ? extends List<Target>> tables) {
    List<Target> parts = tables.apply(device);
    return !parts.isEmpty() && parts.stream().allMatch(part -> isThin(part, tables));
  }

  private static boolean isThin(
      Target part, Function<DeviceMapperDevice, ? extends List<Target>> tables) {
    if (part.arguments().size() != 2) {
      // A thin volume with a third argument reads its unallocated ranges from that external origin.
      return false;
    }
    return DeviceMapperDevice.parse(part.arguments().getFirst())
        .map(underlying ->
            switch (part.type()) {
              case "thin" -> isZeroingPool(tables.apply(underlying));
              case "linear" -> isZeroingThinVolume(underlying, tables);
              default -> false;
            })
        .orElse(false);
  }

  private static boolean isZeroingPool(List<Target> pool) {
    if (pool.size() != 1 || !pool.getFirst().type().equals("thin-pool")) {
      return false;
    }
    List<String> arguments = pool.getFirst().arguments();
    return arguments.size() >= FIRST_FEATURE_INDEX - 1
        && Set.copyOf(
                arguments.subList(
                    Math.min(FIRST_FEATURE_INDEX, arguments.size()), arguments.size()))
            .stream()
            .allMatch(HARMLESS_FEATURES::contains);
  }
}
