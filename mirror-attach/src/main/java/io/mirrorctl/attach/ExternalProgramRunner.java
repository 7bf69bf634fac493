package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;

/** Runs external programs on this host and waits for them to exit. */
public final class ExternalProgramRunner {
  /**
   * The directories that contain system administration programs. These directories are searched
   * even if the caller's PATH omits them.
   */
  private static final String SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin";

  /**
   * The systemd variables that are removed from a child's environment. If the child inherited them,
   * systemd would attribute the child's status reports to the service that started it.
   */
  private static final List<String> SERVICE_VARIABLES =
      List.of("NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID");

  private ExternalProgramRunner() {}

  public static boolean exists(String name) {
    return Stream.of((System.getenv().getOrDefault("PATH", "") + ":" + SYSTEM_PATH).split(":", -1))
        .filter(directory -> !directory.isEmpty())
        .anyMatch(directory -> Files.isExecutable(Path.of(directory, name)));
  }

  /** Returns a process builder for the command, with the environment prepared. */
  static ProcessBuilder builder(List<String> command) {
    var builder = new ProcessBuilder(command);
    builder.environment().merge("PATH", SYSTEM_PATH, (own, more) -> own + ":" + more);
    builder.environment().keySet().removeAll(SERVICE_VARIABLES);
    builder.environment().put("LC_ALL", "C.UTF-8");
    return builder.redirectErrorStream(true);
  }

  /** The exit status and the output of a program. */
  public record ExitResult(int status, String output) {}

  /**
   * Runs a program and waits for it to exit.
   *
   * @return the program's output
   * @throws IOException if the program fails; the message contains its output
   */
  public static String run(String... command) throws IOException {
    ExitResult result = runUnchecked(command);
    if (result.status() != 0) {
      throw new IOException(
          "%s failed: %s".formatted(String.join(" ", command), result.output().replace('\n', ' ')));
    }
    return result.output();
  }

  public static ExitResult runUnchecked(String... command) throws IOException {
    Process process = builder(List.of(command)).start();
    process.getOutputStream().close();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8).strip();
    try {
      return new ExitResult(process.waitFor(), output);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while " + command[0] + " ran");
    }
  }
}
