package io.mirrorctl.core.block;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.regex.Matcher.quoteReplacement;

import com.google.common.base.Splitter;
import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;

/**
 * A mount as listed by the kernel.
 *
 * @param parent the ID of the mount that contains the mount point
 * @param device the device numbers, as {@code major:minor}
 * @param type the type of the file system
 * @param source the source of the mount
 * @param options the options of the file system, separated by commas
 * @param flags the options of this mount alone, such as {@code ro,noatime}
 * @param root the mounted directory within the file system, as an escaped field
 */
public record MountPoint(
    int id,
    int parent,
    Path path,
    String device,
    String type,
    String source,
    String options,
    String flags,
    String root) {
  /** The mount table of this process. */
  public static final Path OWN_TABLE = Path.of("/proc/self/mountinfo");

  private static final Pattern ESCAPED = Pattern.compile("\\\\([0-3][0-7]{2})");

  /**
   * Returns all mounts that are visible to this process, in the order in which they were mounted.
   */
  public static List<MountPoint> all() throws IOException {
    return read(OWN_TABLE);
  }

  /** Returns the mounts in the {@code mountinfo} file of any process. */
  public static List<MountPoint> read(Path table) throws IOException {
    // Only a line feed ends a line. The kernel does not escape a carriage return in a name.
    return Splitter.on('\n')
        .omitEmptyStrings()
        .splitToStream(Files.readString(table, ISO_8859_1))
        .map(MountPoint::parse)
        .toList();
  }

  /** Parses a line of {@code mountinfo} that has one character for each byte. */
  public static MountPoint parse(String line) {
    String[] fields = line.split(" ", 6);
    String[] afterSeparator = fields[5].substring(fields[5].indexOf(" - ") + 3).split(" ", 3);
    return new MountPoint(
        Integer.parseInt(fields[0]),
        Integer.parseInt(fields[1]),
        path(fields[4]),
        fields[2],
        afterSeparator[0],
        new String(unescape(afterSeparator[1]), UTF_8),
        afterSeparator.length > 2 ? afterSeparator[2] : "",
        fields[5].substring(0, fields[5].indexOf(' ')),
        fields[3]);
  }

  /**
   * Returns whether the file system is on a block device. Some file systems, such as btrfs, have
   * anonymous device numbers, and are recognized by their source.
   *
   * @param numbers the numbers of the block device, as {@code major:minor}
   */
  public boolean isOn(Path blockDevice, String numbers) {
    return device.startsWith("0:") ? source.equals(blockDevice.toString()) : device.equals(numbers);
  }

  /**
   * Returns whether this is a FUSE mount, such as NTFS. With FUSE, a user-space program keeps the
   * device open until the file system is unmounted.
   */
  public boolean isFuseMount() {
    return type.startsWith("fuse");
  }

  /**
   * Returns the mounts that must be removed before this one can be unmounted: those that are
   * mounted on it or inside it, and those that hide a directory on the way to it.
   */
  public List<MountPoint> obstacles(List<MountPoint> all) {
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

  public static boolean exists(Path path) throws IOException {
    return all().stream().anyMatch(mount -> mount.path.equals(path));
  }

  /**
   * Converts an escaped field of the mount table to a path. A file name may contain bytes that are
   * not valid text, so the path is built from a URL, which can encode any byte.
   */
  public static Path path(String field) {
    var url = new StringBuilder("file://");
    for (byte octet : unescape(field)) {
      url.append(octet == '/' ? "/" : "%" + HexFormat.of().toHexDigits(octet));
    }
    return Path.of(URI.create(url.toString()));
  }

  private static byte[] unescape(String field) {
    return ESCAPED
        .matcher(field)
        .replaceAll(match -> quoteReplacement(character(match.group(1))))
        .getBytes(ISO_8859_1);
  }

  private static String character(String octal) {
    return Character.toString(Integer.parseInt(octal, 8));
  }
}
