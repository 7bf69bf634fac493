package io.mirrorctl.node.daemon.disks;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Names of block devices that lead to the same disk after each boot. The kernel numbers devices in
 * the order in which it finds them, so {@code /dev/sdb} may be another disk tomorrow.
 *
 * <p>Threading: any thread. Reads directories below {@code /dev}, and no disk.
 *
 * @param dev where the devices are
 * @param sys where the kernel lists them
 */
public record DeviceNames(Path dev, Path sys) {
  /** Those of this host. */
  public static final DeviceNames HOST =
      new DeviceNames(Path.of("/dev"), Path.of("/sys/class/block"));

  /** Drives that wait for a medium, and memory. */
  private static final Pattern UNFIT = Pattern.compile("(sr|fd|zram)\\d+");

  /** What udev takes from the contents of a disk: a copy has it, too. */
  private static final Pattern OF_CONTENTS = Pattern.compile("(lvm-pv-uuid|md-uuid|md-name)-.*");

  /** Names of the disk itself, not of the way to it or of its model. */
  private static final Pattern WORLD_WIDE =
      Pattern.compile("(wwn|nvme-eui|nvme-uuid|dm-uuid)[-.].*");

  private static final Pattern LETTERED = Pattern.compile("(xvd|[hsv]d)[a-z]+\\d*");
  private static final Pattern NUMBERED = Pattern.compile("([a-z]+)[-\\d].*");

  /** Whether the kernel chose this name, so that another disk may have it after the next boot. */
  public boolean isKernels(String disk) {
    if (NbdUri.looksLike(disk)) {
      return false;
    }
    Path path = Path.of(disk);
    return dev.equals(path.getParent()) && !Files.isSymbolicLink(path);
  }

  /** Whether this is a link by which udev names a disk. */
  boolean isLink(String disk) {
    return !NbdUri.looksLike(disk) && Path.of(disk).startsWith(dev.resolve("disk"));
  }

  /** The name that survives a boot: a link in {@code by-id} for what the kernel named. */
  Optional<String> lasting(String disk) {
    return isKernels(disk) ? link(Path.of(disk)) : Optional.of(disk);
  }

  /** The names that the kernel did not choose; all if there are no others. */
  List<String> lasting(List<String> disks) {
    List<String> lasting = disks.stream().filter(disk -> !isKernels(disk)).toList();
    return lasting.isEmpty() ? disks : lasting;
  }

  /** The lasting name, or the present one if there is none. */
  public String best(String disk) {
    return lasting(disk).orElse(disk);
  }

  /** Whether another block device stands on this one, as a multipath device does on its paths. */
  boolean isPart(String disk) {
    if (NbdUri.looksLike(disk) || !Path.of(disk).startsWith(dev)) {
      return false;
    }
    return !list(sys.resolve(name(Path.of(present(disk)))).resolve("holders")).isEmpty();
  }

  /** The block devices of this host, without empty ones and those that others stand on. */
  public List<String> all() {
    return list(sys).stream()
        .filter(device -> !UNFIT.matcher(name(device)).matches() && !isEmpty(device))
        .map(device -> dev.resolve(name(device)))
        .filter(Files::exists) // a container has few of them
        .map(Path::toString)
        .filter(disk -> !isPart(disk))
        .toList();
  }

  private static boolean isEmpty(Path device) {
    try {
      return Files.readString(device.resolve("size")).strip().equals("0");
    } catch (IOException e) {
      return true; // gone meanwhile
    }
  }

  private static List<Path> list(Path directory) {
    try (DirectoryStream<Path> entries = Files.newDirectoryStream(directory)) {
      return ImmutableList.sortedCopyOf(entries);
    } catch (IOException | DirectoryIteratorException e) {
      return List.of(); // not ours to see
    }
  }

  /** The kernel's present name of a disk that is named by a link below {@code /dev}. */
  public String present(String disk) {
    return NbdUri.looksLike(disk) || !Path.of(disk).startsWith(dev)
        ? disk
        : target(Path.of(disk)).toString();
  }

  /**
   * Where to look for a disk after the next boot: the pattern of its name, or, if that does not
   * last, of all devices of its kind.
   */
  public String pattern(String disk) {
    return lasting(disk).map(DiskPatterns::literal).orElseGet(() -> dev.resolve(kind(disk)) + "*");
  }

  private static String kind(String disk) {
    String name = Path.of(disk).getFileName().toString();
    Matcher lettered = LETTERED.matcher(name);
    Matcher numbered = NUMBERED.matcher(name);
    return lettered.matches() ? lettered.group(1) : numbered.matches() ? numbered.group(1) : name;
  }

  private Optional<String> link(Path device) {
    return list(dev.resolve("disk/by-id")).stream()
        .filter(link -> !OF_CONTENTS.matcher(name(link)).matches())
        .filter(link -> target(link).equals(device))
        .min(Comparator.comparing(link -> !WORLD_WIDE.matcher(name(link)).matches()))
        .map(Path::toString);
  }

  private static String name(Path link) {
    return link.getFileName().toString();
  }

  private static Path target(Path link) {
    try {
      return Files.isSymbolicLink(link)
          ? link.resolveSibling(Files.readSymbolicLink(link)).normalize()
          : link;
    } catch (IOException e) {
      return link; // gone meanwhile
    }
  }
}
