package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.cli.host.HostSystem;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/**
 * The checks of the storage below a new pool. Unsuitable storage causes an {@link
 * IllegalArgumentException}.
 */
record PoolStorageCheck(HostSystem host) {
  /** The directories that the services see as read-only, because of {@code ProtectSystem=full}. */
  private static final List<String> READ_ONLY = List.of("/usr", "/boot", "/efi", "/etc");

  /** The vendor of the LUNs that nodes serve over iSCSI. */
  private static final String OWN_SCSI_VENDOR = "MIRRORCT";

  private static final int WRITABLE_BY_ALL = 0002;
  private static final int STICKY = 01000;

  private record Mount(String type, String device, String target, String options) {}

  /** Checks a directory, and returns the mount point of its file system. */
  String checkDirectory(Path directory) throws IOException {
    for (String protectedPath : READ_ONLY) {
      checkArgument(
          !directory.startsWith(protectedPath),
          "%s cannot be a pool, because the services may not write below %s; choose a directory in /srv or /var",
          directory,
          protectedPath);
    }
    checkParents(directory);
    Mount mount = mountOf(directory);
    checkArgument(
        List.of("xfs", "ext4").contains(mount.type),
        "%s is on a file system of type %s, but a pool needs local XFS or ext4; choose another directory, or a blank disk",
        directory,
        mount.type);
    checkArgument(
        !List.of(mount.options.split(",", -1)).contains("ro"),
        "%s is on a read-only file system; mount it for writing",
        directory);
    checkLocal(directory, host.path("/sys/dev/block/" + mount.device));
    PoolRisks.ofDirectory(host, directory, Path.of(mount.target))
        .ifPresent(risk -> {
          throw new IllegalArgumentException(directory + " cannot be a pool, because " + risk);
        });
    return mount.target;
  }

  /** Checks that no other user can put a directory of their own in the place of the pool. */
  private static void checkParents(Path pool) throws IOException {
    Object self = Files.getAttribute(Path.of("/proc/self"), "unix:uid");
    for (Path parent = pool.getParent(); parent != null; parent = parent.getParent()) {
      Object owner = Files.getAttribute(parent, "unix:uid");
      int mode = (int) Files.getAttribute(parent, "unix:mode");
      checkArgument(
          (owner.equals(0) || owner.equals(self))
              && (mode & (WRITABLE_BY_ALL | STICKY)) != WRITABLE_BY_ALL,
          "%s cannot be a pool, because another user can replace the contents of %s; choose a directory whose parents only root can change, such as one in /srv",
          pool,
          parent);
    }
  }

  void checkDisk(Path disk) throws IOException {
    String number = host.query("lsblk", "-dnro", "MAJ:MIN", disk.toString()).strip();
    checkLocal(disk, host.path("/sys/dev/block/" + number));
  }

  private Mount mountOf(Path path) throws IOException {
    JsonNode mounts =
        JsonMapper.shared()
            .readTree(
                host.query(
                    "findmnt", "-J", "-o", "FSTYPE,MAJ:MIN,TARGET,OPTIONS", "-T", path.toString()))
            .path("filesystems");
    JsonNode top = mounts.path(mounts.size() - 1); // It hides the others at its mount point.
    return new Mount(
        top.path("fstype").asString(),
        top.path("maj:min").asString().strip(),
        top.path("target").asString(),
        top.path("options").asString());
  }

  /**
   * Checks that no device below a pool is an attached array. The node would otherwise wait for
   * itself when it writes to the pool.
   *
   * @param device the sysfs directory of a device below the pool
   */
  private void checkLocal(Path pool, Path device) throws IOException {
    if (!Files.exists(device)) {
      return;
    }
    Path real = device.toRealPath();
    Path whole = Files.exists(real.resolve("partition")) ? real.resolve("..").normalize() : real;
    Path vendor = whole.resolve("device/vendor");
    boolean attached =
        String.valueOf(whole.getFileName()).startsWith("nbd")
            || (Files.exists(vendor) && Files.readString(vendor).startsWith(OWN_SCSI_VENDOR));
    Path loop = whole.resolve("loop/backing_file");
    if (Files.exists(loop)) {
      Path backing = Path.of(Files.readString(loop).strip());
      if (backing.toString().contains("/mirrorctl/attach/")) {
        attached = true;
      } else if (Files.exists(backing)) {
        Mount below = mountOf(backing);
        attached = below.type.startsWith("fuse");
        Path next = host.path("/sys/dev/block/" + below.device);
        // In a container, the backing file's path can denote a file on the loop device itself.
        if (Files.exists(next) && !next.toRealPath().startsWith(whole)) {
          checkLocal(pool, next);
        }
      }
    }
    checkArgument(
        !attached,
        "%s is on an attached array or another device that a program serves, where a pool could deadlock; use a local disk",
        pool);
    if (Files.isDirectory(whole.resolve("slaves"))) {
      try (Stream<Path> below = Files.list(whole.resolve("slaves"))) {
        for (Path next : below.toList()) {
          checkLocal(pool, next);
        }
      }
    }
  }
}
