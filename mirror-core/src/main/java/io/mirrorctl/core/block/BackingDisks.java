package io.mirrorctl.core.block;

import com.google.common.base.Splitter;
import com.google.common.collect.Iterables;
import com.google.common.primitives.Ints;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;

/** The disks below a file system, as sysfs describes them. No method accesses the disks. */
public final class BackingDisks {
  private static final int STAT_READS = 0;
  private static final int STAT_WRITES = 4;
  private static final int STAT_DISCARDS = 11;

  private final String number;
  private final Path device;

  BackingDisks(int major, int minor) {
    this.number = major + ":" + minor;
    this.device = Path.of("/sys/dev/block", number);
  }

  /**
   * Returns the kernel's names of the whole disks, below any partitions and stacked devices. A file
   * system without a known disk is represented by its device number.
   */
  public List<String> names() {
    Set<String> names = new TreeSet<>();
    try {
      collect(device, names);
      return List.copyOf(names);
    } catch (IOException e) {
      return List.of(number);
    }
  }

  private static void collect(Path device, Set<String> names) throws IOException {
    Path whole = whole(device);
    List<Path> below;
    try (Stream<Path> entries = Files.list(whole.resolve("slaves"))) {
      below = entries.toList();
    }
    if (below.isEmpty()) {
      names.add(whole.getFileName().toString());
    }
    for (Path next : below) {
      collect(next, names);
    }
  }

  private static Path whole(Path device) throws IOException {
    return (Files.exists(device.resolve("partition")) ? device.resolve("..") : device).toRealPath();
  }

  /** Returns the logical sector size of the file system's device, or 512 if it has no device. */
  public int sectorBytes() {
    try {
      Integer bytes =
          Ints.tryParse(
              Files.readString(whole(device).resolve("queue/logical_block_size")).strip());
      return bytes == null ? SectorRange.SECTOR_BYTES : bytes;
    } catch (IOException e) {
      return SectorRange.SECTOR_BYTES;
    }
  }

  /** Returns whether the file system's device seeks, which is assumed unless it denies it. */
  public boolean isRotating() {
    try {
      return !Files.readString(whole(device).resolve("queue/rotational")).strip().equals("0");
    } catch (IOException e) {
      return true;
    }
  }

  /** Returns how many requests the file system's device has completed, or 0 if that is unknown. */
  public long completedRequests() {
    try {
      List<String> fields =
          Splitter.on(' ')
              .omitEmptyStrings()
              .splitToList(Files.readString(device.resolve("stat")).strip());
      return Long.parseLong(fields.get(STAT_READS))
          + Long.parseLong(fields.get(STAT_WRITES))
          + Long.parseLong(Iterables.get(fields, STAT_DISCARDS, "0"));
    } catch (IOException e) {
      return 0;
    }
  }

  /**
   * Returns a text that differs each time XFS or ext4 is mounted from the device, but not between
   * mount namespaces. Each mount creates a directory in sysfs, which gets a new inode number.
   */
  String mountIdentity() {
    try {
      Path name = device.toRealPath().getFileName();
      for (String type : List.of("xfs", "ext4")) {
        Path mount = Path.of("/sys/fs", type).resolve(name);
        if (Files.exists(mount)) {
          return type + Files.getAttribute(mount, "unix:ino");
        }
      }
      return "";
    } catch (IOException e) {
      return "";
    }
  }
}
