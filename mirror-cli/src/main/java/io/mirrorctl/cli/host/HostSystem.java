package io.mirrorctl.cli.host;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The host system that a command configures.
 *
 * @param root the root directory of the host's files
 * @param programs runs programs on the host
 */
public record HostSystem(Path root, ProgramRunner programs) {
  /** The path of the file that records what {@code mirrorctl setup} has installed. */
  public static final String SETUP_STATE = "/etc/mirrorctl/setup.json";

  /** The directory in which the services store their state. */
  public static final String STATE_DIRECTORY = "/var/lib/mirrorctl";

  /** A runner for external programs. */
  @FunctionalInterface
  public interface ProgramRunner {
    /**
     * Runs a program to completion, and returns its output.
     *
     * @throws IOException with the program's output, if it fails
     */
    String run(List<String> command) throws IOException;
  }

  /** Returns the running system. */
  public static HostSystem local() {
    return new HostSystem(Path.of("/"), HostSystem::execute);
  }

  /** Resolves an absolute path against the directory that serves as this host's root. */
  public Path path(String absolute) {
    return root.resolve(absolute.substring(1));
  }

  public boolean runsSystemd() {
    return Files.isDirectory(path("/run/systemd/system"));
  }

  public void run(String... command) throws IOException {
    var _ = output(command);
  }

  /** Runs a program, and returns what it has written to standard output and standard error. */
  public String output(String... command) throws IOException {
    return programs.run(List.of(command));
  }

  /** Runs a query such as {@code systemctl is-active}, and returns whether its exit status is 0. */
  public boolean succeeds(String... command) {
    try {
      run(command);
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  /** Returns the text of a file, or empty if the file does not exist. */
  public Optional<String> read(String file) throws IOException {
    try {
      return Optional.of(new String(SizeLimitedFileIo.read(path(file)), UTF_8));
    } catch (NoSuchFileException e) {
      return Optional.empty();
    }
  }

  /**
   * Replaces a file atomically and durably. The file is readable only by its owner, even while it
   * is being written.
   */
  public void write(String file, String text) throws IOException {
    write(file, text, "rw-------");
  }

  /** Replaces a file atomically and durably with one that has a mode such as {@code rw-r--r--}. */
  public void write(String file, String text, String mode) throws IOException {
    Path target = path(file);
    Files.createDirectories(target.getParent());
    Path staged =
        path(file + ".new"); // SizeLimitedFileIo writes to this file and keeps its permissions.
    Files.deleteIfExists(staged);
    Files.createFile(
        staged, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------")));
    Files.setPosixFilePermissions(staged, PosixFilePermissions.fromString(mode));
    SizeLimitedFileIo.replace(target, text.getBytes(UTF_8));
  }

  private static String execute(List<String> command) throws IOException {
    // Run the program through env, which searches the extended PATH. Java would search the original
    // PATH.
    var builder = new ProcessBuilder(Stream.concat(Stream.of("env"), command.stream()).toList());
    builder
        .environment()
        .merge("PATH", "/usr/sbin:/usr/bin:/sbin:/bin", (own, more) -> own + ":" + more);
    Process process = builder.redirectErrorStream(true).start();
    process.getOutputStream().close();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    if (process.onExit().join().exitValue() != 0) {
      throw new IOException(
          "%s failed: %s".formatted(String.join(" ", command), output.strip().replace('\n', ' ')));
    }
    return output;
  }
}
