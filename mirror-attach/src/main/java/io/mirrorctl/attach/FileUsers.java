package io.mirrorctl.attach;

import com.google.common.base.Splitter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.stream.Stream;

/** The processes of this host that use files and block devices. */
final class FileUsers {
  /** For how long programs such as udev look at a device at most. */
  private static final Duration LOOK = Duration.ofSeconds(5);

  private static final Duration LOOK_AGAIN = Duration.ofMillis(50);

  /** Holds the device that it serves. */
  private static final String NBD_CLIENT = "nbd-client";

  /** Where a line of {@code mountinfo} has the numbers of the device. */
  private static final int DEVICE = 2;

  private FileUsers() {}

  /** One that has any of these files open, or something in these directories. */
  static Optional<String> first(List<Path> paths) {
    return all(paths).stream().findFirst().map(FileUsers::name);
  }

  /** All of them. */
  static List<ProcessHandle> all(List<Path> paths) {
    return ProcessHandle.allProcesses()
        .filter(process -> uses(process.pid(), paths))
        .filter(process -> !program(process).equals(NBD_CLIENT))
        .toList();
  }

  private static String name(ProcessHandle process) {
    return "process %d (%s)".formatted(process.pid(), program(process));
  }

  private static String program(ProcessHandle process) {
    String command = process.info().command().orElse("?");
    return command.substring(command.lastIndexOf('/') + 1);
  }

  private static boolean uses(long pid, List<Path> paths) {
    Path process = Path.of("/proc", Long.toString(pid));
    try (Stream<Path> files = Files.list(process.resolve("fd"))) {
      return Stream.concat(Stream.of(process.resolve("cwd"), process.resolve("root")), files)
          .anyMatch(link -> leadsTo(paths, link));
    } catch (IOException | UncheckedIOException e) {
      return false; // it has ended
    }
  }

  private static boolean leadsTo(List<Path> paths, Path link) {
    try {
      return paths.stream().anyMatch(Files.readSymbolicLink(link)::startsWith);
    } catch (IOException e) {
      return false;
    }
  }

  /** Which process keeps a block device in use, with the way out, if one can be found. */
  static Optional<String> obstacle(Path device) throws IOException {
    String numbers = Files.readString(HostDisk.sys(device, "dev")).strip();
    Optional<String> elsewhere =
        ProcessHandle.allProcesses()
            .filter(process -> hasMounted(process.pid(), numbers))
            .findFirst()
            .map(process ->
                "%s has %s mounted in a mount namespace of its own, as containers do; end it first"
                    .formatted(name(process), device));
    return elsewhere.isPresent()
        ? elsewhere
        : first(HostDisk.parts(device)).map(user -> isOpen(user, device));
  }

  private static String isOpen(String user, Path device) {
    return "%s has %s open; end it first".formatted(user, device);
  }

  /** Whether it has a device mounted that this process may not see. */
  private static boolean hasMounted(long pid, String numbers) {
    Path process = Path.of("/proc", Long.toString(pid));
    Path namespace = Path.of("ns", "mnt");
    try (Stream<String> mounts =
        Files.lines(process.resolve("mountinfo"), StandardCharsets.ISO_8859_1)) {
      return mounts.anyMatch(line -> Splitter.on(' ').splitToList(line).get(DEVICE).equals(numbers))
          && !Files.readSymbolicLink(process.resolve(namespace))
              .equals(Files.readSymbolicLink(Path.of("/proc/self").resolve(namespace)));
    } catch (IOException | UncheckedIOException e) {
      return false; // it has ended
    }
  }

  /**
   * Waits until certain processes have closed certain files. Others may have opened them since:
   * udev and the like look at a disk again and again, each time for a moment.
   *
   * @throws CommandException naming the array and a process that keeps one open
   */
  static void awaitClosed(String array, List<Path> files, List<ProcessHandle> users, Env env)
      throws IOException {
    List<ProcessHandle> left = new ArrayList<>(users);
    await(
        array,
        () -> {
          left.removeIf(user -> !user.isAlive() || !uses(user.pid(), files));
          return !left.isEmpty();
        },
        () -> isOpen(name(left.getFirst()), files.getFirst()),
        env);
  }

  /**
   * Waits until a device is not used any more, but not longer than programs look at it.
   *
   * @throws CommandException naming the array and a process that uses it, if one can be found
   */
  static void awaitFree(String array, Path device, BooleanSupplier used, Env env)
      throws IOException {
    await(
        array,
        used,
        () -> {
          try {
            return obstacle(device).orElse(device + " is in use, and it does not show by what");
          } catch (IOException e) {
            return device + " was in use until now";
          }
        },
        env);
  }

  private static void await(String array, BooleanSupplier used, Supplier<String> obstacle, Env env)
      throws IOException {
    long until = env.millis() + LOOK.toMillis();
    while (used.getAsBoolean()) {
      if (env.millis() > until) {
        throw new CommandException(ExitCode.FAILED, array + ": " + obstacle.get());
      }
      try {
        env.sleep(LOOK_AGAIN);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while a device was in use");
      }
    }
  }
}
