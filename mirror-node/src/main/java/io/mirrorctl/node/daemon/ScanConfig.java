package io.mirrorctl.node.daemon;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.node.daemon.disks.DiskSearch;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * What {@code assemble --scan} looks at and for.
 *
 * @param disks where members are looked for: see {@link DiskSearch}
 * @param arrays that are wanted, and assembled when the node starts; if there are none, a scan
 *     takes every array that is complete
 * @param last the file in which the node keeps what disks its arrays had, so that it finds them
 *     again; none: it does not outlive the process
 */
public record ScanConfig(List<String> disks, List<WantedArray> arrays, Optional<Path> last) {
  /** Nothing is configured. */
  public static final ScanConfig NONE = new ScanConfig(List.of(), List.of());

  public ScanConfig {
    disks = List.copyOf(disks);
    arrays = List.copyOf(arrays);
  }

  /** Without a file. */
  public ScanConfig(List<String> disks, List<WantedArray> arrays) {
    this(disks, arrays, Optional.empty());
  }

  /** The same with a file. */
  public ScanConfig withLast(Path file) {
    return new ScanConfig(disks, arrays, Optional.of(file));
  }

  /** The same without the arrays that are asked for otherwise, by name. */
  public ScanConfig without(List<NodeRequest.Assemble> others) {
    Set<String> names = others.stream().map(NodeRequest.Assemble::array).collect(toSet());
    return new ScanConfig(
        disks, arrays.stream().filter(array -> !names.contains(array.name())).toList(), last);
  }
}
