package io.mirrorctl.attach;

import io.mirrorctl.attach.worker.AttachedDeviceGeometry;
import io.mirrorctl.attach.worker.FuseChannel;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The kernel mechanisms that expose an array as a block device on this host. If a process dies and
 * leaves its device behind, another process can clean up the device.
 *
 * <p>Neither the name of a device nor the path of its backing file shows who owns the device. The
 * kernel reuses names, and containers have different files at the same path. An attachment
 * therefore records the {@linkplain #binding binding} of its device.
 */
public enum BlockDeviceBackend {
  /** The kernel's NBD client. */
  NBD("pid") {
    @Override
    Path create(Path directory, AttachedDeviceGeometry geometry, Server server, Env env)
        throws IOException {
      List<NativeFileDescriptor> sockets = NativeFileDescriptor.socketPair();
      try (NativeFileDescriptor kernelEnd = sockets.getFirst()) {
        server.serve(sockets.getLast());
        return KernelNbdConfigurator.connect(kernelEnd, geometry);
      }
    }

    @Override
    void grow(Path directory, Path device, long bytes) throws IOException {
      KernelNbdConfigurator.resize(device, bytes);
    }

    @Override
    void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
        throws IOException {
      if (device.isPresent()) {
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
  FUSE("loop") {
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
        PrivateFiles.writeString(file, "");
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

    // losetup succeeds even if the kernel falls back to buffered I/O.
    @Override
    void checkUncached(Path device) throws IOException {
      if (!Files.readString(sysfsPath(device, "loop/dio")).strip().equals("1")) {
        throw new CommandException(
            ExitCode.FAILED,
            "the kernel has not enabled direct I/O for %s, so the device could hide the writes of other hosts; use --via nbd, or a newer kernel"
                .formatted(device));
      }
    }

    @Override
    void grow(Path directory, Path device, long bytes) throws IOException {
      ExternalProgramRunner.run("losetup", "--set-capacity", device.toString());
    }

    // Returns the path of the backing file as the kernel reports it, without accessing the file.
    private Path mountedFile(Path directory) throws IOException {
      return directory.toRealPath().resolve(BACKING_FILE);
    }

    @Override
    void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
        throws IOException {
      if (device.isPresent()) {
        release(directory, device.get(), force, env);
      }
      Path file = mountedFile(directory);
      if (!MountPoint.exists(file)) {
        return;
      }
      // A process that was killed may have created a loop device without recording it. Among the
      // devices whose backing file has this path, the unmount affects only those that use this
      // file.
      Map<Path, String> candidates = loopDevices(file);
      if (force || !candidates.isEmpty()) {
        ExternalProgramRunner.run("umount", "--lazy", file.toString());
      } else {
        ExternalProgramRunner.run("umount", file.toString());
      }
      for (Map.Entry<Path, String> candidate : candidates.entrySet()) {
        Path loop = candidate.getKey();
        if (backingFile(loop).equals(UNMOUNTED_BACKING_FILE)
            && binding(loop).equals(candidate.getValue())) {
          release(directory, loop, force, env);
        }
      }
    }

    @Override
    void abort(Path directory, Optional<Path> device, Env env) throws IOException {
      Path file = mountedFile(directory);
      if (MountPoint.exists(file)) {
        // The forced unmount aborts the FUSE connection, although the loop device makes the unmount
        // itself fail.
        var _ =
            ExternalProgramRunner.runUnchecked(
                "umount", "--force", "--no-canonicalize", file.toString());
      }
    }

    // If the loop device is open, the kernel removes it when the last program closes it.
    private void release(Path directory, Path loop, boolean force, Env env) throws IOException {
      String binding = binding(loop);
      if (binding.isEmpty()) {
        return;
      }
      try {
        ExternalProgramRunner.run("losetup", "--detach", loop.toString());
      } catch (IOException e) {
        // If the binding has ended, the kernel has just removed the device.
        if (binding(loop).equals(binding) && !backingFile(loop).isEmpty()) {
          throw e;
        }
      }
      if (!force) {
        String array = directory.getFileName().toString();
        OpenFileProcessFinder.awaitFree(array, loop, () -> binding(loop).equals(binding), env);
      }
    }

    // Returns the loop devices whose backing file has the given path in any mount namespace, with
    // their bindings.
    private Map<Path, String> loopDevices(Path file) throws IOException {
      try (Stream<Path> devices = Files.list(Path.of("/sys/block"))) {
        return devices
            .map(device -> Path.of("/dev").resolve(device.getFileName()))
            .filter(device -> backingFile(device).equals(file.toString()))
            .collect(Collectors.toMap(device -> device, this::binding));
      }
    }

    @Override
    boolean isAvailable() {
      return Files.exists(FuseChannel.DEVICE);
    }

    // The device file can exist although the module is missing or a container may not open it.
    @Override
    boolean works() {
      try {
        NativeFileDescriptor.open(FuseChannel.DEVICE).close();
        ExternalProgramRunner.run("losetup", "--find");
        return true;
      } catch (IOException e) {
        return false;
      }
    }

    @Override
    String requirements() {
      return FuseChannel.DEVICE + " and loop devices";
    }
  };

  /** The index of the field that counts written sectors in a block device's {@code stat} file. */
  private static final int SECTORS_WRITTEN_FIELD = 6;

  /** Serves the requests of a new device. */
  interface Server {
    /** Takes ownership of the descriptor on which the requests arrive. */
    void serve(NativeFileDescriptor requests) throws IOException;
  }

  /** The sysfs entry of a device that the kernel creates each time the device is configured. */
  private final String bindingEntry;

  BlockDeviceBackend(String bindingEntry) {
    this.bindingEntry = bindingEntry;
  }

  /**
   * Returns the binding of a device, or an empty string if the device is not configured. A binding
   * identifies one use of the device, from its configuration to its removal. It consists of the
   * boot ID and the inode number of a sysfs entry that exists for exactly that time. Sysfs assigns
   * inode numbers in sequence, and they are the same in all namespaces. Reading the number never
   * waits for the device, whereas a query of a loop device waits for its backing file.
   */
  String binding(Path device) {
    try {
      Object inode = Files.getAttribute(sysfsPath(device, bindingEntry), "unix:ino");
      return Files.readString(Path.of("/proc/sys/kernel/random/boot_id")).strip() + "/" + inode;
    } catch (IOException e) {
      return "";
    }
  }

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

  /** Verifies that the kernel keeps no cache between a new device and the worker. */
  void checkUncached(Path device) throws IOException {}

  /**
   * Grows the device to the new size of the array, even if the device is mounted.
   *
   * @param bytes the new size, which is larger than the current one
   */
  abstract void grow(Path directory, Path device, long bytes) throws IOException;

  /**
   * Removes the device, or any parts of the device that still exist.
   *
   * @param device the device, which the caller has just verified to be its own, or empty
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

  /** Returns whether this backend can be expected to create a device now. */
  boolean works() {
    return isAvailable();
  }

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

  /**
   * Returns the mounts of a block device and its partitions, most recent first. The caller must
   * unmount the file systems in the returned order.
   */
  static List<MountPoint> mounts(Path device) throws IOException {
    return mounts(device, MountPoint.all());
  }

  static List<MountPoint> mounts(Path device, List<MountPoint> table) throws IOException {
    Predicate<MountPoint> wanted = _ -> false;
    for (Path part : withPartitions(device)) {
      String numbers = Files.readString(sysfsPath(part, "dev")).strip();
      wanted = wanted.or(mount -> mount.isOn(part, numbers));
    }
    return table.stream().filter(wanted).toList().reversed();
  }

  /** Returns the mount points of a device and of devices stacked on it, such as LVM volumes. */
  static List<Path> mountDirectories(Path device) throws IOException {
    List<Path> found = new ArrayList<>();
    mounts(device).forEach(mount -> found.add(mount.path()));
    for (Path part : withPartitions(device)) {
      for (Path holder : holders(part)) {
        found.addAll(mountDirectories(holder));
      }
    }
    return found;
  }

  /** Returns the devices that are stacked directly on a disk or partition. */
  static List<Path> holders(Path device) throws IOException {
    try (Stream<Path> holders = Files.list(sysfsPath(device, "holders"))) {
      return holders.map(holder -> device.resolveSibling(holder.getFileName())).toList();
    }
  }

  /** Returns the loop devices on the given devices. The kernel does not list them as holders. */
  static List<Path> loopsOn(List<Path> devices) throws IOException {
    try (Stream<Path> all = Files.list(Path.of("/sys/block"))) {
      List<String> names = devices.stream().map(Path::toString).toList();
      return all.map(device -> Path.of("/dev").resolve(device.getFileName()))
          .filter(device -> names.contains(backingFile(device)))
          .toList();
    }
  }

  /** Returns the backing file of a loop device that is in use, and otherwise an empty string. */
  static String backingFile(Path device) {
    try {
      return Files.readString(sysfsPath(device, "loop/backing_file")).strip();
    } catch (IOException e) {
      return "";
    }
  }

  /** Returns the size of a block device as known to the kernel. */
  public static long sizeBytes(Path device) throws IOException {
    return Long.parseLong(Files.readString(sysfsPath(device, "size")).strip())
        * SectorRange.SECTOR_BYTES;
  }

  /** Returns the sysfs path of an attribute of a disk or partition. */
  static Path sysfsPath(Path device, String attribute) {
    return Path.of("/sys/class/block", device.getFileName().toString(), attribute);
  }

  /** Returns this backend, or throws an exception if it is not available on this host. */
  BlockDeviceBackend requireAvailable() throws CommandException {
    if (!isAvailable()) {
      throw new CommandException(
          ExitCode.FAILED,
          "--via %s is not available on this host; it requires %s"
              .formatted(name().toLowerCase(Locale.ROOT), requirements()));
    }
    return this;
  }
}
