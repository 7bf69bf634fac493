package io.mirrorctl.attach;

import com.google.common.collect.Iterables;
import io.mirrorctl.attach.worker.AttachedDeviceGeometry;
import io.mirrorctl.attach.worker.FuseChannel;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The kernel mechanisms that expose an array as a block device on this host. If a process dies and
 * leaves its device behind, another process can clean up the device.
 */
public enum BlockDeviceBackend {
  /** The kernel's NBD client. */
  NBD {
    @Override
    Path make(Path directory, AttachedDeviceGeometry geometry, Server server, Env env)
        throws IOException {
      List<NativeFileDescriptor> sockets = NativeFileDescriptor.socketPair();
      try (NativeFileDescriptor kernelEnd = sockets.getFirst()) {
        server.serve(sockets.getLast());
        Path device = KernelNbdConfigurator.connect(kernelEnd, geometry);
        try {
          Files.writeString(directory.resolve(CLIENT_PID), Files.readString(sys(device, "pid")));
        } catch (IOException e) {
          ExternalProgramRunner.run("nbd-client", "-d", device.toString());
          throw e;
        }
        return device;
      }
    }

    @Override
    void grow(Path directory, Path device, long bytes) throws IOException {
      KernelNbdConfigurator.resize(device, bytes);
    }

    @Override
    boolean owns(Path directory, Path device) {
      Path recorded = directory.resolve(CLIENT_PID);
      try {
        String client = Files.readString(sys(device, "pid"));
        // Older releases did not record the client.
        return Files.notExists(recorded) || Files.readString(recorded).equals(client);
      } catch (IOException e) {
        return false; // The device is not configured.
      }
    }

    @Override
    void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
        throws IOException {
      if (device.isPresent() && owns(directory, device.get())) {
        ExternalProgramRunner.run("nbd-client", "-d", device.get().toString());
      }
    }

    @Override
    void abort(Path directory, Optional<Path> device, Env env) throws IOException {
      disconnect(directory, device, true, env);
    }

    @Override
    boolean isAvailable() {
      return ExternalProgramRunner.exists("nbd-client") && isLoaded();
    }

    private boolean isLoaded() {
      if (!Files.exists(Path.of("/dev/nbd0")) && ExternalProgramRunner.exists("modprobe")) {
        try {
          ExternalProgramRunner.run("modprobe", "nbd");
        } catch (IOException e) {
          return false;
        }
      }
      return Files.exists(Path.of("/dev/nbd0"));
    }

    @Override
    String requirements() {
      return "the nbd-client program (Debian package nbd-client) and the nbd kernel module";
    }
  },

  /** A loop device backed by a FUSE file that this process serves. */
  FUSE {
    private static final String FILE = "disk";

    // The backing file that the kernel reports after the file's file system has been unmounted.
    private static final String NOWHERE = "/";

    @Override
    Path make(Path directory, AttachedDeviceGeometry geometry, Server server, Env env)
        throws IOException {
      // Remove anything that a process killed at this point has left behind.
      disconnect(directory, Optional.empty(), true, env);
      boolean done = false;
      try {
        Path file = directory.resolve(FILE);
        Files.writeString(file, "");
        server.serve(FuseChannel.mount(file));
        // A loop device uses the file size that the kernel has cached, which is 0 until a stat.
        ExternalProgramRunner.run("stat", file.toString());
        String device =
            ExternalProgramRunner.run(
                "losetup",
                "--find",
                "--show",
                "--direct-io=on",
                "--sector-size",
                Integer.toString(geometry.sectorBytes()),
                file.toString());
        done = true;
        return Path.of(device);
      } finally {
        if (!done) {
          disconnect(directory, Optional.empty(), true, env);
        }
      }
    }

    @Override
    void grow(Path directory, Path device, long bytes) throws IOException {
      ExternalProgramRunner.run("losetup", "--set-capacity", device.toString());
    }

    @Override
    boolean owns(Path directory, Path device) {
      // The start of the path depends on symbolic links and on the reader's mount namespace.
      String backing = file(device);
      return backing.equals(NOWHERE)
          || backing.contains("/" + directory.getFileName() + "/" + FILE);
    }

    // The device is found through its backing file, even if no process has recorded the device's
    // name.
    @Override
    void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
        throws IOException {
      Path file = directory.resolve(FILE);
      // The backing file has been unmounted.
      Optional<Path> dead = device.filter(loop -> file(loop).equals(NOWHERE));
      for (Path loop : Iterables.concat(loops(file), dead.stream().toList())) {
        release(loop);
        if (!force) {
          String array = directory.getFileName().toString();
          OpenFileProcessFinder.awaitFree(array, loop, () -> isOver(file, loop), env);
        }
      }
      if (MountPoint.exists(file)) {
        List<String> unmount = force ? List.of("umount", "--lazy") : List.of("umount");
        ExternalProgramRunner.run(
            Stream.concat(unmount.stream(), Stream.of(file.toString())).toArray(String[]::new));
      }
    }

    @Override
    void abort(Path directory, Optional<Path> device, Env env) throws IOException {
      Path file = directory.resolve(FILE);
      if (MountPoint.exists(file)) {
        // The forced unmount aborts the FUSE connection, although the loop device makes the unmount
        // itself fail.
        var _ =
            ExternalProgramRunner.runUnchecked(
                "umount", "--force", "--no-canonicalize", file.toString());
      }
    }

    // If the loop device is open, the kernel removes it when the last program closes it.
    private void release(Path loop) throws IOException {
      try {
        ExternalProgramRunner.run("losetup", "--detach", loop.toString());
      } catch (IOException e) {
        // If there is no backing file, the kernel has just removed the device.
        if (!file(loop).isEmpty()) {
          throw e;
        }
      }
    }

    private List<Path> loops(Path file) throws IOException {
      try (Stream<Path> devices = Files.list(Path.of("/sys/block"))) {
        return devices
            .map(device -> Path.of("/dev").resolve(device.getFileName()))
            .filter(device -> isOver(file, device))
            .toList();
      }
    }

    private boolean isOver(Path file, Path device) {
      return file(device).startsWith(file.toString());
    }

    // Returns the backing file of a loop device, or an empty string if the device is not a loop
    // device or is unused.
    private String file(Path device) {
      try {
        return Files.readString(sys(device, "loop/backing_file")).strip();
      } catch (IOException e) {
        return "";
      }
    }

    @Override
    boolean isAvailable() {
      return Files.exists(FuseChannel.DEVICE);
    }

    @Override
    String requirements() {
      return FuseChannel.DEVICE + " and loop devices";
    }
  };

  /** The name of a socket file that earlier releases leave in an attachment's directory. */
  static final String SOCKET = "nbd";

  /**
   * The name of the file that stores the NBD client's process ID. The stored value is the ID that
   * the kernel reports for the attachment's NBD connection.
   */
  static final String CLIENT_PID = "nbd-client.pid";

  /** The index of the field that counts written sectors in a block device's {@code stat} file. */
  private static final int SECTORS_WRITTEN = 6;

  /** Serves the requests of a new device. */
  interface Server {
    /** Takes ownership of the descriptor on which the requests arrive. */
    void serve(NativeFileDescriptor requests) throws IOException;
  }

  /** Returns whether a device still belongs to the attachment that uses the given directory. */
  abstract boolean owns(Path directory, Path device);

  /** Returns how many sectors have been written to a device, or 0 if it no longer exists. */
  static long sectorsWritten(Path device) {
    try {
      return Long.parseLong(
          Files.readString(sys(device, "stat")).strip().split(" +", -1)[SECTORS_WRITTEN]);
    } catch (IOException e) {
      return 0;
    }
  }

  /** Creates the device and returns its path. */
  abstract Path make(Path directory, AttachedDeviceGeometry geometry, Server server, Env env)
      throws IOException;

  /**
   * Grows the device to the new size of the array, even if the device is mounted.
   *
   * @param bytes the new size, which is larger than the current one
   */
  abstract void grow(Path directory, Path device, long bytes) throws IOException;

  /**
   * Removes the device, or any parts of the device that still exist.
   *
   * @param device the device, or empty if it is unknown
   * @param force whether to proceed without waiting for the device's users
   * @throws CommandException if a process keeps using the device
   */
  abstract void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
      throws IOException;

  /**
   * Fails all current and future requests of the device, even if a process still has its request descriptor open. That process might be
   * suspended, or might be blocked on the device itself.
   */
  abstract void abort(Path directory, Optional<Path> device, Env env) throws IOException;

  /** Returns whether this host meets the requirements of this mechanism. */
  abstract boolean isAvailable();

  abstract String requirements();

  /** Returns a block device and its partitions, or an empty list if the device does not exist. */
  static List<Path> withPartitions(Path device) throws IOException {
    Path disk = sys(device, "");
    if (!Files.exists(disk)) {
      return List.of();
    }
    try (Stream<Path> inside = Files.list(disk)) {
      return Stream.concat(
              Stream.of(device),
              inside
                  .filter(part -> Files.exists(part.resolve("partition")))
                  .map(part -> device.resolveSibling(part.getFileName())))
          .toList();
    }
  }

  /** Returns the mount points of a device and of devices stacked on it, such as LVM volumes. */
  static List<Path> directories(Path device) throws IOException {
    List<Path> found = new ArrayList<>();
    MountPoint.of(device).forEach(mount -> found.add(mount.path()));
    for (Path part : withPartitions(device)) {
      try (Stream<Path> holders = Files.list(sys(part, "holders"))) {
        for (Path holder : holders.toList()) {
          found.addAll(directories(device.resolveSibling(holder.getFileName())));
        }
      }
    }
    return found;
  }

  /** Returns the size of a block device as known to the kernel. */
  static long bytes(Path device) throws IOException {
    return Long.parseLong(Files.readString(sys(device, "size")).strip()) * SectorRange.SECTOR_BYTES;
  }

  /** Returns the sysfs path of an attribute of a disk or partition. */
  static Path sys(Path device, String attribute) {
    return Path.of("/sys/class/block", device.getFileName().toString(), attribute);
  }

  /** Returns the first mechanism that is available on this host. */
  public static BlockDeviceBackend best() throws CommandException {
    for (BlockDeviceBackend way : values()) {
      if (way.isAvailable()) {
        return way;
      }
    }
    throw new CommandException(
        ExitCode.FAILED,
        "this host cannot attach an array as a block device; install %s, or %s"
            .formatted(FUSE.requirements(), NBD.requirements()));
  }

  /** Returns this mechanism, or throws an exception if it is not available on this host. */
  public BlockDeviceBackend checked() throws CommandException {
    if (!isAvailable()) {
      throw new CommandException(
          ExitCode.FAILED,
          "--via %s is not available on this host; it requires %s"
              .formatted(name().toLowerCase(Locale.ROOT), requirements()));
    }
    return this;
  }
}
