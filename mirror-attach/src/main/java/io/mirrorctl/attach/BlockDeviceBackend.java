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
    Path create(Path directory, AttachedDeviceGeometry geometry, Server server, Env env)
        throws IOException {
      List<NativeFileDescriptor> sockets = NativeFileDescriptor.socketPair();
      try (NativeFileDescriptor kernelEnd = sockets.getFirst()) {
        server.serve(sockets.getLast());
        Path device = KernelNbdConfigurator.connect(kernelEnd, geometry);
        try {
          Files.writeString(
              directory.resolve(CLIENT_PID_FILE), Files.readString(sysfsPath(device, "pid")));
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
      Path recorded = directory.resolve(CLIENT_PID_FILE);
      try {
        String client = Files.readString(sysfsPath(device, "pid"));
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
      return ExternalProgramRunner.exists("nbd-client") && loadModule();
    }

    private boolean loadModule() {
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
    private static final String BACKING_FILE = "disk";

    // The backing file that the kernel reports after the file's file system has been unmounted.
    private static final String UNMOUNTED_BACKING_FILE = "/";

    @Override
    Path create(Path directory, AttachedDeviceGeometry geometry, Server server, Env env)
        throws IOException {
      // Remove anything that a process killed at this point has left behind.
      disconnect(directory, Optional.empty(), true, env);
      boolean done = false;
      try {
        Path file = directory.resolve(BACKING_FILE);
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
      String backing = backingFile(device);
      return backing.equals(UNMOUNTED_BACKING_FILE)
          || backing.contains("/" + directory.getFileName() + "/" + BACKING_FILE);
    }

    // The device is found through its backing file, even if no process has recorded the device's
    // name.
    @Override
    void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
        throws IOException {
      Path file = directory.resolve(BACKING_FILE);
      // The backing file has been unmounted.
      Optional<Path> dead = device.filter(loop -> backingFile(loop).equals(UNMOUNTED_BACKING_FILE));
      for (Path loop : Iterables.concat(loopDevices(file), dead.stream().toList())) {
        release(loop);
        if (!force) {
          String array = directory.getFileName().toString();
          OpenFileProcessFinder.awaitFree(array, loop, () -> isBackingFileOf(file, loop), env);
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
      Path file = directory.resolve(BACKING_FILE);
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
        if (!backingFile(loop).isEmpty()) {
          throw e;
        }
      }
    }

    private List<Path> loopDevices(Path file) throws IOException {
      try (Stream<Path> devices = Files.list(Path.of("/sys/block"))) {
        return devices
            .map(device -> Path.of("/dev").resolve(device.getFileName()))
            .filter(device -> isBackingFileOf(file, device))
            .toList();
      }
    }

    private boolean isBackingFileOf(Path file, Path device) {
      return backingFile(device).startsWith(file.toString());
    }

    // Returns the backing file of a loop device, or an empty string if the device is not a loop
    // device or is unused.
    private String backingFile(Path device) {
      try {
        return Files.readString(sysfsPath(device, "loop/backing_file")).strip();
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
  static final String LEGACY_SOCKET = "nbd";

  /**
   * The name of the file that stores the NBD client's process ID. The kernel reports this ID for
   * the attachment's NBD connection.
   */
  static final String CLIENT_PID_FILE = "nbd-client.pid";

  /** The index of the field that counts written sectors in a block device's {@code stat} file. */
  private static final int SECTORS_WRITTEN_FIELD = 6;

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
          Files.readString(sysfsPath(device, "stat"))
              .strip()
              .split(" +", -1)[SECTORS_WRITTEN_FIELD]);
    } catch (IOException e) {
      return 0;
    }
  }

  /** Creates the device and returns its path. */
  abstract Path create(Path directory, AttachedDeviceGeometry geometry, Server server, Env env)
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
   * @param force whether to proceed without waiting for programs to stop using the device
   * @throws CommandException if a process keeps using the device
   */
  abstract void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
      throws IOException;

  /**
   * Fails all current and future requests of the device, even if a process still holds the
   * descriptor on which those requests arrive. Such a process might be suspended, or might be
   * blocked on the device itself.
   */
  abstract void abort(Path directory, Optional<Path> device, Env env) throws IOException;

  /** Returns whether the host meets the requirements of this backend. */
  abstract boolean isAvailable();

  abstract String requirements();

  /** Returns a block device and its partitions, or an empty list if the device does not exist. */
  static List<Path> withPartitions(Path device) throws IOException {
    Path disk = sysfsPath(device, "");
    if (!Files.exists(disk)) {
      return List.of();
    }
    try (Stream<Path> entries = Files.list(disk)) {
      return Stream.concat(
              Stream.of(device),
              entries
                  .filter(part -> Files.exists(part.resolve("partition")))
                  .map(part -> device.resolveSibling(part.getFileName())))
          .toList();
    }
  }

  /** Returns the mount points of a device and of devices stacked on it, such as LVM volumes. */
  static List<Path> mountDirectories(Path device) throws IOException {
    List<Path> found = new ArrayList<>();
    MountPoint.of(device).forEach(mount -> found.add(mount.path()));
    for (Path part : withPartitions(device)) {
      try (Stream<Path> holders = Files.list(sysfsPath(part, "holders"))) {
        for (Path holder : holders.toList()) {
          found.addAll(mountDirectories(device.resolveSibling(holder.getFileName())));
        }
      }
    }
    return found;
  }

  /** Returns the size of a block device as known to the kernel. */
  static long sizeBytes(Path device) throws IOException {
    return Long.parseLong(Files.readString(sysfsPath(device, "size")).strip())
        * SectorRange.SECTOR_BYTES;
  }

  /** Returns the sysfs path of an attribute of a disk or partition. */
  static Path sysfsPath(Path device, String attribute) {
    return Path.of("/sys/class/block", device.getFileName().toString(), attribute);
  }

  /** Returns the first backend that is available on this host. */
  public static BlockDeviceBackend firstAvailable() throws CommandException {
    for (BlockDeviceBackend backend : values()) {
      if (backend.isAvailable()) {
        return backend;
      }
    }
    throw new CommandException(
        ExitCode.FAILED,
        "this host cannot attach an array as a block device; install %s, or %s"
            .formatted(FUSE.requirements(), NBD.requirements()));
  }

  /** Returns this backend, or throws an exception if it is not available on this host. */
  public BlockDeviceBackend requireAvailable() throws CommandException {
    if (!isAvailable()) {
      throw new CommandException(
          ExitCode.FAILED,
          "--via %s is not available on this host; it requires %s"
              .formatted(name().toLowerCase(Locale.ROOT), requirements()));
    }
    return this;
  }
}
