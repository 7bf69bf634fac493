package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.util.regex.Matcher.quoteReplacement;

import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * A mount as listed by the kernel.
 *
 * @param parent the ID of the mount that contains the mount point
 * @param device the device numbers, as {@code major:minor}
 * @param type the type of the file system
 * @param source the source of the mount
 */
record MountPoint(int id, int parent, Path path, String device, String type, String source) {
  private static final Pattern ESCAPED = Pattern.compile("\\\\([0-3][0-7]{2})");

  /**
   * Returns all mounts that are visible to this process, in the order in which they were mounted.
   */
  static List<MountPoint> all() throws IOException {
    try (Stream<String> lines = Files.lines(Path.of("/proc/self/mountinfo"), ISO_8859_1)) {
      return lines.map(MountPoint::parse).toList();
    }
  }

  static MountPoint parse(String line) {
    String[] fields = line.split(" ", 6);
    String[] afterSeparator = fields[5].substring(fields[5].indexOf(" - ") + 3).split(" ", 3);
    return new MountPoint(
        Integer.parseInt(fields[0]),
        Integer.parseInt(fields[1]),
        path(fields[4]),
        fields[2],
        afterSeparator[0],
        afterSeparator[1]);
  }

  /**
   * Returns the mounts of a block device and its partitions, most recent first. The caller must
   * unmount the file systems in the returned order.
   */
  static List<MountPoint> of(Path device) throws IOException {
    Set<String> wanted = new HashSet<>();
    for (Path part : BlockDeviceBackend.withPartitions(device)) {
      wanted.add(part.toString());
      wanted.add(Files.readString(BlockDeviceBackend.sysfsPath(part, "dev")).strip());
    }
    return all().stream()
        .filter(
            mount -> wanted.contains(mount.hasBlockDeviceNumbers() ? mount.device : mount.source))
        .toList()
        .reversed();
  }

  /**
   * Returns whether the mount's major and minor numbers identify a block device. If they do not,
   * the mount has an anonymous device number. Even some disk-based file systems, such as btrfs,
   * have anonymous device numbers.
   */
  private boolean hasBlockDeviceNumbers() {
    return !device.startsWith("0:");
  }

  /**
   * Returns whether this is a FUSE mount, such as NTFS. With FUSE, a user-space program keeps the
   * device open until the file system is unmounted.
   */
  boolean isFuseMount() {
    return type.startsWith("fuse");
  }

  /**
   * Returns the mounts that must be removed before this one can be unmounted: those that are
   * mounted on it or inside it, and those that hide a directory on the way to it.
   */
  List<MountPoint> obstacles(List<MountPoint> all) {
    List<MountPoint> found = new ArrayList<>();
    all.stream().filter(other -> other.parent == id && other.id != id).forEach(found::add);
    Optional<MountPoint> step = Optional.of(this);
    while (step.isPresent()) {
      MountPoint current = step.get();
      all.stream().filter(other -> other.hidesSibling(current)).forEach(found::add);
      step =
          all.stream()
              .filter(other -> other.id == current.parent && other.id != current.id)
              .findFirst();
    }
    return found;
  }

  private boolean hidesSibling(MountPoint other) {
    // A lookup starts at the process's root directory, and ignores a later mount on that directory.
    return parent == other.parent
        && path.getNameCount() > 0
        && other.path.startsWith(path)
        && !other.path.equals(path);
  }

  static boolean exists(Path path) throws IOException {
    return all().stream().anyMatch(mount -> mount.path.equals(path));
  }

  /**
   * Converts an escaped field of the mount table to a path. A file name may contain bytes that are
   * not valid text, so the path is built from a URL, which can encode any byte.
   */
  static Path path(String field) {
    String name =
        ESCAPED.matcher(field).replaceAll(match -> quoteReplacement(character(match.group(1))));
    var url = new StringBuilder("file://");
    for (byte octet : name.getBytes(ISO_8859_1)) {
      url.append(octet == '/' ? "/" : "%" + HexFormat.of().toHexDigits(octet));
    }
    return Path.of(URI.create(url.toString()));
  }

  private static String character(String octal) {
    return Character.toString(Integer.parseInt(octal, 8));
  }
}
