package io.mirrorctl.node.daemon;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * The settings of {@code assemble --scan}: which disks to search and which arrays to look for.
 *
 * @param disks where to search for members; see {@link MemberDiskScanner}
 * @param arrays the configured arrays, which are assembled when the node starts; if there are none,
 *     a scan assembles every complete array
 * @param last the file in which the node records the disks of its arrays so that it can find them
 *     again; if empty, the record does not outlive the process
 */
@Api
public record ScanConfig(List<String> disks, List<WantedArray> arrays, Optional<Path> last) {
  /** The empty configuration. */
  public static final ScanConfig NONE = new ScanConfig(List.of(), List.of());

  public ScanConfig {
    disks = List.copyOf(disks);
    arrays = List.copyOf(arrays);
  }

  /** Creates a configuration that does not record the disks in a file. */
  public ScanConfig(List<String> disks, List<WantedArray> arrays) {
    this(disks, arrays, Optional.empty());
  }

  /** Returns a copy that uses the given file to record which disks each array has. */
  public ScanConfig withLast(Path file) {
    return new ScanConfig(disks, arrays, Optional.of(file));
  }

  /** Returns a copy without the arrays named in the given requests. */
  @Internal
  public ScanConfig without(List<NodeRequest.Assemble> others) {
    Set<String> names = others.stream().map(NodeRequest.Assemble::array).collect(toSet());
    return new ScanConfig(
        disks, arrays.stream().filter(array -> !names.contains(array.name())).toList(), last);
  }
}
