package io.mirrorctl.attach;

import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermission;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Stream;

/** Finds the processes on this host that use given files and block devices. */
final class OpenFileProcessFinder {
  /**
   * The maximum time that a program such as udev needs to probe a device. The program keeps the
   * device open during the probe.
   */
  private static final Duration PROBE_TIMEOUT = Duration.ofSeconds(5);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(50);

  /**
   * The name of the NBD client program. The client is not counted as a user of a device, because it
   * always keeps its own device open.
   */
  private static final String NBD_CLIENT = "nbd-client";

  /** Only files in here are examined, because a stat elsewhere can wait for a stalled array. */
  private static final Path DEV = Path.of("/dev");

  private static final int S_IFMT = 0xf000;
  private static final int S_IFBLK = 0x6000;

  private OpenFileProcessFinder() {}

  /**
   * Returns a description of one process that is using any of the given paths. A process uses a
   * path if it has opened that file, or anything inside that directory.
   */
  static Optional<String> describeFirstUser(List<Path> paths) {
    return findUsers(paths).stream().findFirst().map(OpenFileProcessFinder::describe);
  }

  /**
   * Returns a description of one process that is certain to use the file system that is mounted at
   * a directory. Unlike {@link #describeFirstUser}, this method ignores a process that uses the
   * same path on another file system, such as the directory beneath the mount.
   */
  static Optional<String> describeFirstUserOfMount(Path directory) {
    return usersOfMount(directory).findFirst().map(OpenFileProcessFinder::describe);
  }

  /** Returns all processes that {@link #describeFirstUserOfMount} could describe. */
  static Stream<ProcessHandle> usersOfMount(Path directory) {
    return ProcessHandle.allProcesses()
        .filter(process ->
            hasLink(
                process.pid(),
                link -> pointsInto(List.of(directory), link) && onSameDevice(link, directory)));
  }

  private static boolean onSameDevice(Path first, Path second) {
    try {
      return Files.getAttribute(first, "unix:dev").equals(Files.getAttribute(second, "unix:dev"));
    } catch (IOException e) {
      return false;
    }
  }

  /**
   * Returns all processes that are using any of the given paths. A process uses a path if it has
   * opened that file, or anything inside that directory. It uses a block device if it has opened
   * that device under any name in {@code /dev}, which a container can choose freely.
   */
  static List<ProcessHandle> findUsers(List<Path> paths) {
    Predicate<Path> wanted = leadsTo(paths);
    return ProcessHandle.allProcesses()
        .filter(process -> hasLink(process.pid(), wanted))
        .filter(process -> !program(process).equals(NBD_CLIENT))
        .toList();
  }

  /**
   * Returns the processes that have one of the given block devices open for writing, except init,
   * the NBD client, and those that run the same program as this process.
   */
  static List<ProcessHandle> findForeignWriters(List<Path> devices) {
    Predicate<Path> wanted = leadsTo(devices).and(OpenFileProcessFinder::isOpenForWriting);
    Optional<String> own = executable(ProcessHandle.current());
    return ProcessHandle.allProcesses()
        .filter(process -> process.pid() != 1 && hasLink(process.pid(), wanted))
        .filter(process ->
            executable(process)
                .filter(file -> own.isPresent() && !file.equals(own.get()))
                .filter(file -> !file.endsWith("/" + NBD_CLIENT))
                .isPresent())
        .toList();
  }

  /** The permissions of a descriptor's link show its access mode. */
  private static boolean isOpenForWriting(Path link) {
    try {
      return Files.getPosixFilePermissions(link, LinkOption.NOFOLLOW_LINKS)
          .contains(PosixFilePermission.OWNER_WRITE);
    } catch (IOException e) {
      return false;
    }
  }

  /** {@link ProcessHandle#info} reads the process's memory, which can wait for a stalled array. */
  private static Optional<String> executable(ProcessHandle process) {
    try {
      Path file = Files.readSymbolicLink(Path.of("/proc", Long.toString(process.pid()), "exe"));
      return Optional.of(file.toString().replace(" (deleted)", "")); // An upgrade has replaced it.
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  static String describe(ProcessHandle process) {
    return "process %d (%s)".formatted(process.pid(), program(process));
  }

  private static String program(ProcessHandle process) {
    String command = process.info().command().orElse("?");
    return command.substring(command.lastIndexOf('/') + 1);
  }

  /** Returns a test for the links in {@code /proc} that use any of the given paths. */
  private static Predicate<Path> leadsTo(List<Path> paths) {
    List<Path> files = new ArrayList<>();
    Set<Long> devices = new HashSet<>();
    for (Path path : paths) {
      Optional<Long> number = path.startsWith(DEV) ? blockDeviceNumber(path) : Optional.empty();
      number.ifPresentOrElse(devices::add, () -> files.add(path));
    }
    return link ->
        (!files.isEmpty() && pointsInto(files, link))
            || (!devices.isEmpty()
                && pointsInto(List.of(DEV), link)
                && blockDeviceNumber(link).filter(devices::contains).isPresent());
  }

  private static Optional<Long> blockDeviceNumber(Path file) {
    try {
      Map<String, Object> status = Files.readAttributes(file, "unix:mode,rdev");
      return status.get("mode") instanceof Integer mode
              && (mode & S_IFMT) == S_IFBLK
              && status.get("rdev") instanceof Long number
          ? Optional.of(number)
          : Optional.empty();
    } catch (IOException e) {
      return Optional.empty(); // The file has been closed or removed.
    }
  }

  private static boolean hasLink(long pid, Predicate<Path> wanted) {
    Path process = Path.of("/proc", Long.toString(pid));
    try (Stream<Path> files = Files.list(process.resolve("fd"))) {
      return Stream.concat(Stream.of(process.resolve("cwd"), process.resolve("root")), files)
          .anyMatch(wanted);
    } catch (IOException | UncheckedIOException e) {
      return false; // The process has exited.
    }
  }

  private static boolean pointsInto(List<Path> paths, Path link) {
    try {
      return paths.stream().anyMatch(Files.readSymbolicLink(link)::startsWith);
    } catch (IOException e) {
      return false;
    }
  }

  /**
   * Finds a process that is using the block device, and returns a message for the user. The message
   * names the process and says what to do. The result is empty if no process is found.
   */
  static Optional<String> busyReason(Path device) throws IOException {
    String numbers = Files.readString(BlockDeviceBackend.sysfsPath(device, "dev")).strip();
    Optional<String> namespaceMount =
        ProcessHandle.allProcesses()
            .filter(process -> hasMounted(process.pid(), numbers))
            .findFirst()
            .map(process ->
                "%s has %s mounted in a mount namespace of its own, as containers do; stop it first"
                    .formatted(describe(process), device));
    return namespaceMount.isPresent()
        ? namespaceMount
        : describeFirstUser(BlockDeviceBackend.withPartitions(device))
            .map(user -> stillOpenMessage(user, device));
  }

  private static String stillOpenMessage(String user, Path device) {
    return "%s has %s open; stop it first".formatted(user, device);
  }

  /**
   * Returns whether the given process has mounted the device in another mount namespace. A mount in
   * another namespace might be invisible to the calling process.
   */
  private static boolean hasMounted(long pid, String numbers) {
    Path process = Path.of("/proc", Long.toString(pid));
    Path namespace = Path.of("ns", "mnt");
    try {
      return MountPoint.read(process.resolve("mountinfo")).stream()
              .anyMatch(mount -> mount.device().equals(numbers))
          && !Files.readSymbolicLink(process.resolve(namespace))
              .equals(Files.readSymbolicLink(Path.of("/proc/self").resolve(namespace)));
    } catch (IOException e) {
      return false; // The process has exited.
    }
  }

  /**
   * Waits until the given processes have closed the given files. Other processes are ignored,
   * because programs such as udev keep opening disks briefly to probe them.
   *
   * @throws CommandException if a process keeps a file open; the message names the array and the
   *     process
   */
  static void awaitClosed(String array, List<Path> files, List<ProcessHandle> users, Env env)
      throws IOException {
    List<ProcessHandle> remaining = new ArrayList<>(users);
    Predicate<Path> wanted = leadsTo(files);
    await(
        array,
        () -> {
          remaining.removeIf(user -> !user.isAlive() || !hasLink(user.pid(), wanted));
          return !remaining.isEmpty();
        },
        () -> stillOpenMessage(describe(remaining.getFirst()), files.getFirst()),
        env);
  }

  /**
   * Waits until a device is no longer in use. The wait is limited to the time that a program such
   * as udev needs to probe a device.
   *
   * @throws CommandException if the device is still in use; the message names the array and, if one
   *     can be found, a process that uses the device
   */
  static void awaitFree(String array, Path device, BooleanSupplier used, Env env)
      throws IOException {
    await(
        array,
        used,
        () -> {
          try {
            return busyReason(device)
                .orElse(device + " is in use, but the process that uses it cannot be found");
          } catch (IOException e) {
            return device + " was still in use when the wait timed out";
          }
        },
        env);
  }

  private static void await(String array, BooleanSupplier used, Supplier<String> reason, Env env)
      throws IOException {
    long deadline = env.millis() + PROBE_TIMEOUT.toMillis();
    while (used.getAsBoolean()) {
      if (env.millis() > deadline) {
        throw new CommandException(ExitCode.FAILED, array + ": " + reason.get());
      }
      try {
        env.sleep(POLL_INTERVAL);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while waiting for a device to become unused");
      }
    }
  }
}
