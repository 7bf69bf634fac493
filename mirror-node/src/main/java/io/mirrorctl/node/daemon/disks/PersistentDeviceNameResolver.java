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
 * A resolver for persistent block device names, which refer to the same disk after every boot. The
 * kernel numbers devices in the order in which it detects them, so {@code /dev/sdb} may be a
 * different disk after a reboot.
 *
 * <p>Threading: any thread. Reads directories below {@code /dev}, but never a disk.
 *
 * @param dev the directory of the device files
 * @param sys the directory in which the kernel lists the block devices
 */
public record PersistentDeviceNameResolver(Path dev, Path sys) {
  /** The device names of this host. */
  public static final PersistentDeviceNameResolver HOST =
      new PersistentDeviceNameResolver(Path.of("/dev"), Path.of("/sys/class/block"));

  /** Matches removable-media drives and RAM devices, which are not scanned. */
  private static final Pattern UNSUITABLE = Pattern.compile("(sr|fd|zram)\\d+");

  /**
   * Matches names that udev derives from the contents of a disk. These names are not unique,
   * because udev derives the same names for a clone of the disk.
   */
  private static final Pattern CONTENT_DERIVED =
      Pattern.compile("(lvm-pv-uuid|md-uuid|md-name)-.*");

  /** Matches names that identify the disk itself, rather than its path or model. */
  private static final Pattern WORLD_WIDE_NAME =
      Pattern.compile("(wwn|nvme-eui|nvme-uuid|dm-uuid)[-.].*");

  private static final Pattern LETTERED = Pattern.compile("(xvd|[hsv]d)[a-z]+\\d*");
  private static final Pattern NUMBERED = Pattern.compile("([a-z]+)[-\\d].*");

  /**
   * Returns whether the given disk name was assigned by the kernel, such as {@code /dev/sdb}. Such
   * a name might refer to another disk after a reboot.
   */
  public boolean isKernelAssigned(String disk) {
    if (NbdUri.hasNbdScheme(disk)) {
      return false;
    }
    Path path = Path.of(disk);
    return dev.equals(path.getParent()) && !Files.isSymbolicLink(path);
  }

  /** Returns whether this name is a link that udev created for a disk. */
  boolean isLink(String disk) {
    return !NbdUri.hasNbdScheme(disk) && Path.of(disk).startsWith(dev.resolve("disk"));
  }

  /**
   * Returns a disk name that survives a reboot. A kernel-assigned name is replaced with a link in
   * {@code by-id}, and the result is empty if no such link exists.
   */
  Optional<String> persistent(String disk) {
    return isKernelAssigned(disk) ? findByIdLink(Path.of(disk)) : Optional.of(disk);
  }

  /**
   * Returns the given disk names, excluding kernel-assigned names such as {@code /dev/sdb}. If all
   * names are kernel-assigned, returns the list unchanged.
   */
  List<String> persistent(List<String> disks) {
    List<String> persistentNames = disks.stream().filter(disk -> !isKernelAssigned(disk)).toList();
    return persistentNames.isEmpty() ? disks : persistentNames;
  }

  /** Returns the persistent name, or the given name if there is none. */
  public String preferredName(String disk) {
    return persistent(disk).orElse(disk);
  }

  /**
   * Returns whether another block device is stacked on the given disk. For example, a multipath
   * device is stacked on its path devices.
   */
  boolean hasHolders(String disk) {
    if (NbdUri.hasNbdScheme(disk) || !Path.of(disk).startsWith(dev)) {
      return false;
    }
    return !list(sys.resolve(name(Path.of(currentName(disk)))).resolve("holders")).isEmpty();
  }

  /**
   * Returns the block devices of this host. The list omits empty devices, devices that have another
   * device stacked on them, and devices that depend on an attachment.
   */
  public List<String> blockDevices() {
    return list(sys).stream()
        .filter(device -> !UNSUITABLE.matcher(name(device)).matches() && !isEmpty(device))
        .map(device -> dev.resolve(name(device)))
        .filter(Files::exists) // A container has only a few of the device files.
        .map(Path::toString)
        .filter(disk -> !hasHolders(disk))
        .filter(disk -> !AttachedDeviceDetector.HOST.dependsOnAttachment(disk))
        .toList();
  }

  private static boolean isEmpty(Path device) {
    try {
      return Files.readString(device.resolve("size")).strip().equals("0");
    } catch (IOException e) {
      return true; // The device has disappeared in the meantime.
    }
  }

  static List<Path> list(Path directory) {
    try (DirectoryStream<Path> entries = Files.newDirectoryStream(directory)) {
      return ImmutableList.sortedCopyOf(entries);
    } catch (IOException | DirectoryIteratorException e) {
      return List.of(); // The directory is not accessible.
    }
  }

  /** Returns the current kernel name of a disk that is named by a link below {@code /dev}. */
  public String currentName(String disk) {
    return NbdUri.hasNbdScheme(disk) || !Path.of(disk).startsWith(dev)
        ? disk
        : target(Path.of(disk)).toString();
  }

  /**
   * Returns a pattern that finds the disk after the next boot. The pattern matches the disk's
   * persistent name or, if there is none, all devices of the same type.
   */
  public String pattern(String disk) {
    return persistent(disk)
        .map(DiskSearchPatterns::literal)
        .orElseGet(() -> dev.resolve(namePrefix(disk)) + "*");
  }

  private static String namePrefix(String disk) {
    String name = Path.of(disk).getFileName().toString();
    Matcher lettered = LETTERED.matcher(name);
    Matcher numbered = NUMBERED.matcher(name);
    return lettered.matches() ? lettered.group(1) : numbered.matches() ? numbered.group(1) : name;
  }

  /** Returns the link in {@code by-path} that names the port of a device. */
  public Optional<String> findByPathLink(Path device) {
    return list(dev.resolve("disk/by-path")).stream()
        .filter(link -> target(link).equals(device))
        .findFirst()
        .map(Path::toString);
  }

  /** Returns the link in {@code by-id} that identifies a device best. */
  public Optional<String> findByIdLink(Path device) {
    return list(dev.resolve("disk/by-id")).stream()
        .filter(link -> !CONTENT_DERIVED.matcher(name(link)).matches())
        .filter(link -> target(link).equals(device))
        .min(Comparator.comparing(link -> !WORLD_WIDE_NAME.matcher(name(link)).matches()))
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
      return link; // The link has disappeared in the meantime.
    }
  }
}
