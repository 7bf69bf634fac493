package io.mirrorctl.attach;

import io.mirrorctl.core.block.MountPoint;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * A detector for active swap areas on an attached array. Swapping to an attached array can deadlock
 * the host. The processes that serve the array need memory to write a page out, and might even be
 * swapped out themselves.
 */
final class ActiveSwapDetector {
  private static final Path PROC_SWAPS = Path.of("/proc/swaps");

  private ActiveSwapDetector() {}

  /** Returns the name of each active swap area, as {@code /proc/swaps} lists it. */
  static List<String> table() {
    try {
      return Files.readAllLines(PROC_SWAPS, StandardCharsets.ISO_8859_1).stream()
          .skip(1)
          .map(line -> line.split("\\s", 2)[0])
          .toList();
    } catch (IOException e) {
      return List.of(); // The kernel does not support swapping.
    }
  }

  /** Returns the swap partitions and swap files of a {@link #table} that are on a device. */
  static List<Path> swapAreasOn(List<String> table, Path device) throws IOException {
    if (table.isEmpty()) {
      return List.of();
    }
    List<Path> paths = new ArrayList<>(BlockDeviceBackend.withPartitions(device));
    BlockDeviceBackend.mounts(device).forEach(mount -> paths.add(mount.path()));
    return swapAreasUnder(table, paths);
  }

  /**
   * Returns the entries of {@code /proc/swaps} whose path equals one of the given paths or is
   * located under one of them.
   */
  static List<Path> swapAreasUnder(List<String> table, List<Path> paths) {
    return table.stream()
        .filter(line -> line.startsWith("/"))
        .map(line -> MountPoint.path(line.split("\\s", 2)[0]))
        .filter(area -> paths.stream().anyMatch(area::startsWith))
        .toList();
  }
}
