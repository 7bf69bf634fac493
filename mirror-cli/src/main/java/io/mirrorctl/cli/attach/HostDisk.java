package io.mirrorctl.cli.attach;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * What makes a block device of this host from an array that this process reaches. Another process
 * can undo what one that died has left.
 */
enum HostDisk {
  /** The kernel's own client. */
  NBD {
    @Override
    Made make(Path directory, BlockDevice array, Consumer<String> whenEnded, Env env)
        throws IOException {
      Path socket = directory.resolve(SOCKET);
      Files.deleteIfExists(socket);
      var exports = new NbdExports();
      exports.add(array.name(), array, "array " + array.name());
      var server = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket)), exports);
      boolean done = false;
      try {
        // Without a device argument, the kernel chooses a free device atomically.
        Path device =
            connectedDevice(
                HostProgram.run(
                    "nbd-client",
                    "-unix",
                    socket.toString(),
                    "-name",
                    array.name(),
                    "-block-size",
                    sectorBytes(array)));
        Files.writeString(directory.resolve(CLIENT_PID), Files.readString(sys(device, "pid")));
        done = true;
        return new Made(device, server, () -> server.connections() > 0);
      } finally {
        if (!done) {
          server.close();
        }
      }
    }

    @Override
    void grow(Path directory, Path device, long bytes) throws IOException {
      KernelNbd.resize(device, bytes);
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
        HostProgram.run("nbd-client", "-d", device.get().toString());
      }
    }

    @Override
    boolean isPossible() {
      return HostProgram.exists("nbd-client") && isLoaded();
    }

    private boolean isLoaded() {
      if (!Files.exists(Path.of("/dev/nbd0")) && HostProgram.exists("modprobe")) {
        try {
          HostProgram.run("modprobe", "nbd");
        } catch (IOException e) {
          return false;
        }
      }
      return Files.exists(Path.of("/dev/nbd0"));
    }

    @Override
    String needs() {
      return "the program nbd-client (Debian: the package nbd-client) and the kernel's module nbd";
    }
  },

  /** A file that this process serves, and a loop device on that. */
  FUSE {
    private static final String FILE = "disk";

    // where the kernel says a file is whose file system was taken away
    private static final String NOWHERE = "/";

    @Override
    Made make(Path directory, BlockDevice array, Consumer<String> whenEnded, Env env)
        throws IOException {
      disconnect(directory, Optional.empty(), true, env); // a process killed here leaves it
      boolean done = false;
      try {
        Path file = directory.resolve(FILE);
        Files.writeString(file, "");
        FuseFile.mount(file, array, () -> whenEnded.accept(file + " was unmounted by force"), env);
        learnSize(file);
        String device =
            HostProgram.run(
                "losetup",
                "--find",
                "--show",
                "--direct-io=on",
                "--sector-size",
                sectorBytes(array),
                file.toString());
        done = true;
        Path loop = Path.of(device);
        // The server stops when the file is unmounted.
        return new Made(loop, () -> {}, () -> owns(directory, loop));
      } finally {
        if (!done) {
          disconnect(directory, Optional.empty(), true, env);
        }
      }
    }

    @Override
    void grow(Path directory, Path device, long bytes) throws IOException {
      learnSize(directory.resolve(FILE));
      HostProgram.run("losetup", "--set-capacity", device.toString());
    }

    @Override
    boolean owns(Path directory, Path device) {
      // The start of the path depends on symbolic links and on the reader's mount namespace.
      String backing = file(device);
      return backing.equals(NOWHERE)
          || backing.contains("/" + directory.getFileName() + "/" + FILE);
    }

    // a loop device takes the size that the kernel has for the file, which asks for it only here
    private void learnSize(Path file) throws IOException {
      HostProgram.run("stat", file.toString());
    }

    // the device is known by its file, also if nobody has written down which one it is
    @Override
    void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
        throws IOException {
      Path file = directory.resolve(FILE);
      Optional<Path> dead = device.filter(loop -> file(loop).equals(NOWHERE)); // it was unmounted
      for (Path loop : Iterables.concat(loops(file), dead.stream().toList())) {
        release(loop);
        if (!force) {
          String array = directory.getFileName().toString();
          FileUsers.awaitFree(array, loop, () -> isOver(file, loop), env);
        }
      }
      if (MountPoint.exists(file)) {
        List<String> unmount = force ? List.of("umount", "--lazy") : List.of("umount");
        HostProgram.run(
            Stream.concat(unmount.stream(), Stream.of(file.toString())).toArray(String[]::new));
      }
    }

    // while it is open, the kernel takes it away when the last program closes it
    private void release(Path loop) throws IOException {
      try {
        HostProgram.run("losetup", "--detach", loop.toString());
      } catch (IOException e) {
        if (!file(loop).isEmpty()) { // else that has just been so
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

    // what a loop device is over; empty if it is none, or not in use
    private String file(Path device) {
      try {
        return Files.readString(sys(device, "loop/backing_file")).strip();
      } catch (IOException e) {
        return "";
      }
    }

    @Override
    boolean isPossible() {
      return Files.exists(FuseFile.KERNEL);
    }

    @Override
    String needs() {
      return FuseFile.KERNEL + " and loop devices";
    }
  };

  /** The server's socket, in the attachment's directory. */
  static final String SOCKET = "nbd";

  /** The file with the process ID that the kernel shows for the attachment's NBD connection. */
  static final String CLIENT_PID = "nbd-client.pid";

  private static final Pattern CONNECTED = Pattern.compile("Connected (/dev/nbd[0-9]+)");

  /** The index of the count of written sectors in a block device's {@code stat} file. */
  private static final int SECTORS_WRITTEN = 6;

  /**
   * A block device of this host.
   *
   * @param server to be closed when the device has been taken away
   * @param connected whether the kernel still sends the device's requests to this process
   */
  record Made(Path device, Closeable server, BooleanSupplier connected) {}

  /** Returns whether a device still belongs to the attachment with this directory. */
  abstract boolean owns(Path directory, Path device);

  /** Returns the device that the output of {@code nbd-client} names. */
  static Path connectedDevice(String output) throws CommandException {
    Matcher device = CONNECTED.matcher(output);
    if (!device.find()) {
      throw new CommandException(
          ExitCode.FAILED,
          "nbd-client did not report a device (%s); install a version with netlink support, or use --via fuse"
              .formatted(output.replace('\n', ' ')));
    }
    return Path.of(device.group(1));
  }

  /** Returns how many sectors have been written to a device, or 0 if it no longer exists. */
  static long sectorsWritten(Path device) {
    try {
      return Long.parseLong(
          Files.readString(sys(device, "stat")).strip().split(" +", -1)[SECTORS_WRITTEN]);
    } catch (IOException e) {
      return 0;
    }
  }

  /**
   * Makes the device.
   *
   * @param whenEnded called with the reason if the device ends by itself; also while it is taken
   *     away
   */
  abstract Made make(Path directory, BlockDevice array, Consumer<String> whenEnded, Env env)
      throws IOException;

  /**
   * Gives the device the size that the array has got, also while it is mounted.
   *
   * @param bytes more than it has
   */
  abstract void grow(Path directory, Path device, long bytes) throws IOException;

  /**
   * Takes it away, as far as it is there.
   *
   * @param device empty if nobody knows which one it is
   * @param force without waiting for its users
   * @throws CommandException if somebody goes on using it
   */
  abstract void disconnect(Path directory, Optional<Path> device, boolean force, Env env)
      throws IOException;

  /** Whether this host has what it takes. */
  abstract boolean isPossible();

  abstract String needs();

  /** A block device and its partitions, if it is there. */
  static List<Path> parts(Path device) throws IOException {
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

  private static String sectorBytes(BlockDevice array) {
    return Integer.toString(array.blockSizes().minimum());
  }

  /** The size that the kernel has for a block device. */
  static long bytes(Path device) throws IOException {
    return Long.parseLong(Files.readString(sys(device, "size")).strip()) * SectorRange.SECTOR_BYTES;
  }

  /** What the kernel reports about a disk or partition. */
  static Path sys(Path device, String attribute) {
    return Path.of("/sys/class/block", device.getFileName().toString(), attribute);
  }

  /** The first that this host can do. */
  static HostDisk best() throws CommandException {
    for (HostDisk way : values()) {
      if (way.isPossible()) {
        return way;
      }
    }
    throw new CommandException(
        ExitCode.FAILED,
        "this host cannot make a disk of an array; install %s, or %s"
            .formatted(FUSE.needs(), NBD.needs()));
  }

  /** This one, if the host can do it. */
  HostDisk checked() throws CommandException {
    if (!isPossible()) {
      throw new CommandException(
          ExitCode.FAILED,
          "--via %s: this host lacks something; it takes %s"
              .formatted(name().toLowerCase(Locale.ROOT), needs()));
    }
    return this;
  }
}
