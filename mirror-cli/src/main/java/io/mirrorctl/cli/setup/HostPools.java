package io.mirrorctl.cli.setup;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.cli.host.SystemdUnitEscaper;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The pools of a host, and the settings that apply to all of them.
 *
 * @param overcommit the factor for all pools; if empty, each keeps its own
 * @param replaceAfter the value of the node's {@code replace-after}
 */
record HostPools(List<Entry> entries, Optional<Double> overcommit, Optional<String> replaceAfter) {
  static final HostPools NONE = new HostPools(List.of(), Optional.empty(), Optional.empty());

  /**
   * The directory below which disks are mounted. It is outside the state directory, which operators
   * copy and erase.
   */
  static final String MOUNT_ROOT = "/var/lib/mirrorctl-pools";

  HostPools {
    entries = List.copyOf(entries);
  }

  /**
   * One pool.
   *
   * @param mountPoint the mount point of the file system that contains the directory
   * @param disk the disk, if {@code setup} mounts it
   * @param port the port of the pool's server, or 0 outside a cluster
   */
  record Entry(
      String name, UUID uuid, String directory, String mountPoint, Optional<Disk> disk, int port) {
    Entry {
      requireNonNull(name);
      requireNonNull(uuid);
      requireNonNull(directory);
      requireNonNull(mountPoint);
    }

    /** Returns the pool as something that a disk server exports. */
    HostSetupSettings.Export export() {
      return new HostSetupSettings.Export(name, directory, port);
    }

    /** Returns the unit that mounts the pool, unless it is on the root file system. */
    Optional<String> mountUnit() {
      return mountPoint.equals("/")
          ? Optional.empty()
          : Optional.of(SystemdUnitEscaper.mountUnit(Path.of(mountPoint)));
    }

    /** Returns the device that is mounted. A disk's file system has the UUID of its pool. */
    Optional<String> mountSource() {
      return disk.map(known -> known.byUuid() ? "/dev/disk/by-uuid/" + uuid : known.path());
    }

    Entry withPort(int next) {
      return new Entry(name, uuid, directory, mountPoint, disk, next);
    }
  }

  /**
   * The disk of a pool.
   *
   * @param path the name that the disk had when it was set up
   * @param byUuid whether the host runs udev, which finds the disk under any name
   */
  record Disk(String path, boolean byUuid) {}

  /** Returns the pools that the other settings do not have. */
  List<Entry> notIn(HostPools other) {
    return entries.stream()
        .filter(own ->
            other.entries.stream()
                .noneMatch(one -> one.uuid.equals(own.uuid) && one.directory.equals(own.directory)))
        .toList();
  }

  /** Returns the pools whose names belong to other pools in the next settings. */
  List<Entry> replacedIn(HostPools next) {
    return entries.stream()
        .filter(own ->
            next.entries.stream()
                .anyMatch(one -> one.name.equals(own.name) && !one.uuid.equals(own.uuid)))
        .toList();
  }

  /** Returns the pools that the next settings neither have nor replace. */
  List<Entry> removedIn(HostPools next) {
    return notIn(next).stream().filter(own -> !replacedIn(next).contains(own)).toList();
  }
}
