package io.mirrorctl.it;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * An external program that runs to completion, with its output captured.
 *
 * <p>A program that is not installed counts as {@linkplain HostPrerequisites#unmet an unmet
 * requirement}. The test fails, with the program's complete output, if the program does not exit
 * within the time limit ({@link TestTimeout} by default) or, in {@link #run}, exits with a nonzero
 * status. Any processes that it started are killed when the time limit expires.
 */
public final class Tool {
  private static final Map<String, String> DEBIAN_PACKAGES =
      Map.ofEntries(
          Map.entry("nbdinfo", "libnbd-bin"),
          Map.entry("nbdcopy", "libnbd-bin"),
          Map.entry("nbdfuse", "libnbd-bin"),
          Map.entry("iscsi-ls", "libiscsi-bin"),
          Map.entry("iscsi-inq", "libiscsi-bin"),
          Map.entry("iscsi-test-cu", "libiscsi-bin"),
          Map.entry("nbdsh", "python3-libnbd"),
          Map.entry("qemu-img", "qemu-utils"),
          Map.entry("qemu-io", "qemu-utils"),
          Map.entry("qemu-storage-daemon", "qemu-system-common"),
          Map.entry("mkfs.ext4", "e2fsprogs"),
          Map.entry("e2fsck", "e2fsprogs"),
          Map.entry("losetup", "mount"),
          Map.entry("fusermount3", "fuse3"),
          Map.entry("xz", "xz-utils"));

  private final List<String> command;
  private final Map<String, String> environment = new LinkedHashMap<>();
  private Duration limit = TestTimeout.AFTER;
  private byte[] input = {};
  private Path directory;

  private Tool(List<String> command) {
    this.command = List.copyOf(command);
  }

  /**
   * Creates a tool from a program and its arguments. Paths and numbers are converted to strings.
   */
  public static Tool of(Object... command) {
    return of(List.of(command));
  }

  /**
   * Creates a tool from a program and its arguments. Paths and numbers are converted to strings.
   */
  public static Tool of(List<?> command) {
    return new Tool(command.stream().map(Object::toString).toList());
  }

  public Tool limit(Duration newLimit) {
    limit = newLimit;
    return this;
  }

  public Tool input(String text) {
    input = text.getBytes(UTF_8);
    return this;
  }

  public Tool environment(String name, Object value) {
    environment.put(name, value.toString());
    return this;
  }

  public Tool directory(Path newDirectory) {
    directory = newDirectory;
    return this;
  }

  /** Runs the program, which must exit with status 0, and returns its output. */
  public Output run() {
    Output output = runUnchecked();
    if (output.status() != 0) {
      throw new AssertionError("%s failed: %s".formatted(command.getFirst(), output));
    }
    return output;
  }

  /** Runs the program and returns its output and exit status. */
  public Output runUnchecked() {
    Process process = start();
    var out = readAll(process.getInputStream());
    var err = readAll(process.getErrorStream());
    try {
      Thread.ofVirtual().start(() -> feed(process));
      if (!process.waitFor(limit.toMillis(), TimeUnit.MILLISECONDS)) {
        killTree(process);
        throw new AssertionError(
            "%s did not end within %d s: %s"
                .formatted(
                    command.getFirst(),
                    limit.toSeconds(),
                    new Output(command, -1, text(out), text(err))));
      }
      return new Output(command, process.exitValue(), text(out), text(err));
    } catch (InterruptedException e) {
      killTree(process);
      Thread.currentThread().interrupt();
      throw new AssertionError("interrupted while %s ran".formatted(command), e);
    }
  }

  private Process start() {
    var builder = new ProcessBuilder(command);
    builder.environment().put("LC_ALL", "C.UTF-8");
    builder.environment().putAll(environment);
    builder.environment().merge("PATH", "/usr/sbin:/sbin", (path, sbin) -> path + ":" + sbin);
    if (directory != null) {
      builder.directory(directory.toFile());
    }
    try {
      return builder.start();
    } catch (IOException e) {
      String program = command.getFirst();
      throw HostPrerequisites.unmet(
          "cannot start %s: %s; on Debian it is in the package %s"
              .formatted(program, e.getMessage(), DEBIAN_PACKAGES.getOrDefault(program, program)));
    }
  }

  private void feed(Process process) {
    try (var stdin = process.getOutputStream()) {
      stdin.write(input);
    } catch (IOException e) {
      // The program exited without reading all of its input, which is allowed.
    }
  }

  private static CompletableFuture<byte[]> readAll(InputStream stream) {
    var all = new CompletableFuture<byte[]>();
    Thread.ofVirtual()
        .start(() -> {
          try {
            all.complete(stream.readAllBytes());
          } catch (IOException e) {
            all.completeExceptionally(new UncheckedIOException(e));
          }
        });
    return all;
  }

  private static String text(CompletableFuture<byte[]> bytes) {
    return new String(bytes.join(), UTF_8);
  }

  /** Kills a process and all its descendants immediately, and waits until they have exited. */
  static void killTree(Process process) {
    var all = Stream.concat(process.descendants(), Stream.of(process.toHandle())).toList();
    all.forEach(ProcessHandle::destroyForcibly);
    all.forEach(one -> one.onExit().join());
  }

  /**
   * The output and exit status of a program.
   *
   * @param status the exit status
   * @param out the standard output
   * @param err the standard error
   */
  public record Output(List<String> command, int status, String out, String err) {
    private static final int MAX_ARGUMENT_LENGTH = 200;

    @Override
    public String toString() {
      return "status %d%n$ %s%n%s%s".formatted(status, commandLine(), out, err);
    }

    /** Returns an abbreviated command line, because a class path would obscure everything else. */
    private String commandLine() {
      return command.stream()
          .map(argument -> argument.length() > MAX_ARGUMENT_LENGTH ? "..." : argument)
          .collect(Collectors.joining(" "));
    }
  }
}
