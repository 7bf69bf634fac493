package io.mirrorctl.node.host;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import com.google.common.base.Splitter;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.env.Env;
import java.io.File;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;

/**
 * Runs the programs of this host in a fixed locale, so that their output can be parsed.
 *
 * <p>A query has a timeout. An action has none, because it may take long, and killing it would
 * leave its outcome unknown. An interrupt ends neither, and remains set.
 */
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

  private static final Duration QUERY_TIMEOUT = Duration.ofMinutes(2);

  /** The exit status of a program, and its standard output and standard error, stripped. */
  public record ExitResult(int status, String output) {
    /** Returns the output of the command that had this result, if it has succeeded. */
    public String checkedOutput(List<String> command) throws ProgramFailedException {
      if (status != 0) {
        throw new ProgramFailedException(command, output);
      }
      return output;
    }
  }

  /** Reports an exit status other than 0. The message contains the program's output. */
  public static final class ProgramFailedException extends IOException {
    private static final long serialVersionUID = 1L;

    private final String output;

    ProgramFailedException(List<String> command, String output) {
      super("%s failed: %s".formatted(String.join(" ", command), output.replace('\n', ' ')));
      this.output = output;
    }

    public String output() {
      return output;
    }
  }

  /** Reports a query that gave no answer, which must not be mistaken for a negative one. */
  public static final class QueryTimeoutException extends IOException {
    private static final long serialVersionUID = 1L;

    QueryTimeoutException(List<String> command, Duration timeout) {
      super(
          "%s did not finish within %s seconds; check this host for overload or a stalled disk, and try again"
              .formatted(String.join(" ", command), timeout.toSeconds()));
    }
  }

  private ExternalProgramRunner() {}

  /** Returns whether a program is installed. */
  public static boolean exists(String name) {
    return find(name, ownPath() + ":" + SYSTEM_PATH).isPresent();
  }

  /**
   * Returns a process builder with the environment prepared, for a caller that streams the output
   * or supervises the process. Standard error is merged into standard output.
   */
  public static ProcessBuilder builder(List<String> command) {
    List<String> words = new ArrayList<>(command);
    String name = command.getFirst();
    // Java searches the PATH of this process, rather than that of the child.
    if (!name.contains("/") && find(name, ownPath()).isEmpty()) {
      find(name, SYSTEM_PATH).ifPresent(program -> words.set(0, program.toString()));
    }
    var builder = new ProcessBuilder(words);
    builder.environment().merge("PATH", SYSTEM_PATH, (own, more) -> own + ":" + more);
    builder.environment().keySet().removeAll(SERVICE_VARIABLES);
    builder.environment().put("LC_ALL", "C.UTF-8");
    builder.environment().remove("LANGUAGE"); // For messages, it takes precedence over LC_ALL.
    return builder.redirectErrorStream(true);
  }

  /**
   * Runs an action, and returns its output.
   *
   * @throws IOException if the program fails; the message contains its output
   */
  public static String run(String... command) throws IOException {
    return runUnchecked(command).checkedOutput(List.of(command));
  }

  /** Runs an action, whatever its exit status. */
  public static ExitResult runUnchecked(String... command) throws IOException {
    return collect(builder(List.of(command)).start());
  }

  /**
   * Runs a program that changes nothing and should answer promptly, whatever its exit status.
   *
   * @throws QueryTimeoutException after two minutes; the program is killed
   */
  public static ExitResult query(String... command) throws IOException {
    return query(QUERY_TIMEOUT, List.of(command));
  }

  static ExitResult query(Duration timeout, List<String> command) throws IOException {
    Process process = builder(command).start();
    // Another thread reads, because a program that waits for a stalled disk survives being killed.
    var result = new FutureTask<>(() -> collect(process));
    Env.system().ioOrHere().execute(result);
    try {
      return requireNonNull(Uninterruptibles.getUninterruptibly(result, timeout));
    } catch (ExecutionException e) {
      throw new IOException("cannot read the output of " + command.getFirst(), e);
    } catch (TimeoutException e) {
      Stream.concat(Stream.of(process.toHandle()), process.descendants())
          .forEach(ProcessHandle::destroyForcibly);
      throw new QueryTimeoutException(command, timeout);
    }
  }

  private static ExitResult collect(Process process) throws IOException {
    process.getOutputStream().close();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8).strip();
    boolean interrupted = false;
    try {
      // Process.onExit would need another thread, which an exhausted host may refuse.
      while (true) {
        try {
          return new ExitResult(process.waitFor(), output);
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private static String ownPath() {
    return System.getenv().getOrDefault("PATH", "");
  }

  private static Optional<File> find(String name, String searchPath) {
    // Unlike Path, File tolerates a directory whose name is invalid in the current locale.
    return Splitter.on(':')
        .omitEmptyStrings()
        .splitToStream(searchPath)
        .map(directory -> new File(directory, name))
        .filter(file -> file.isFile() && file.canExecute())
        .findFirst();
  }
}
