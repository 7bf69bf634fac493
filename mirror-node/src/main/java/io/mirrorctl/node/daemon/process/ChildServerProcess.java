package io.mirrorctl.node.daemon.process;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/**
 * A node or disk server that runs as a child process, started with the command line of {@link
 * JavaCommandLine}.
 *
 * <p>Threading: one thread at a time.
 */
public final class ChildServerProcess {
  private static final long START_TIMEOUT_SECONDS = 300;
  private static final Duration POLL_INTERVAL = Duration.ofMillis(20);

  /**
   * The environment variables that the child process must not inherit. These variables set a
   * server's addresses and its connection to the service manager. They are intended for the user's
   * own node or disk server, not for the child process.
   */
  private static final List<String> EXCLUDED_VARIABLES =
      List.of("MIRRORCTL_HTTP", "MIRRORCTL_SOCKET", "NOTIFY_SOCKET", "WATCHDOG_USEC");

  private final ImmutableList<String> command;
  private final Path log;
  private final Path stateDirectory;
  private long logStartOffset;
  private Process process;

  /**
   * Starts the process, without waiting until it is serving.
   *
   * @param options the JVM options
   * @param arguments the arguments of {@code mirrorctl}: a server command and its options
   * @param log the file to which the output is appended
   * @param stateDirectory the state directory to use instead of the user's
   */
  public ChildServerProcess(
      List<String> options, List<String> arguments, Path log, Path stateDirectory)
      throws IOException {
    command = ImmutableList.copyOf(JavaCommandLine.command(options, arguments));
    this.log = log;
    this.stateDirectory = stateDirectory;
    restart();
  }

  /** Starts the same command again. The previous process must have exited. */
  public void restart() throws IOException {
    logStartOffset = Files.exists(log) ? Files.size(log) : 0;
    ProcessBuilder builder =
        new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()));
    builder.environment().keySet().removeAll(EXCLUDED_VARIABLES);
    builder.environment().put("XDG_STATE_HOME", stateDirectory.toString());
    process = builder.start();
    process.getOutputStream().close();
  }

  /**
   * Waits until the process is serving.
   *
   * @throws IOException if the process exits or does not become ready in time. The message includes
   *     the process's output. After a timeout, the process may still be running
   */
  public void awaitReady(Env env) throws IOException, InterruptedException {
    long startMillis = env.millis();
    while (output().lines().noneMatch(line -> line.startsWith("ready "))) {
      if (!process.isAlive() || env.millis() - startMillis > START_TIMEOUT_SECONDS * 1000) {
        throw new IOException(
            "%s: the server did not start serving: %s".formatted(log, output().strip()));
      }
      env.sleep(POLL_INTERVAL);
    }
  }

  /** Returns the output of the process since its last start. */
  private String output() throws IOException {
    byte[] all = Files.readAllBytes(log);
    int start = (int) Math.min(logStartOffset, all.length);
    return new String(all, start, all.length - start, UTF_8);
  }

  /** Returns the process ID of the most recently started child process. */
  public long pid() {
    return process.pid();
  }

  /** Sends SIGKILL and waits until the process has exited. */
  public void kill() {
    process.destroyForcibly();
    process.onExit().join();
  }

  /**
   * Sends SIGTERM. Returns the exit status, or empty if the process does not exit within the
   * timeout.
   */
  public Optional<Integer> terminate(Duration timeout) throws InterruptedException {
    process.destroy();
    return process.waitFor(timeout.toMillis(), TimeUnit.MILLISECONDS)
        ? Optional.of(process.exitValue())
        : Optional.empty();
  }

  /** Sends SIGSTOP, which suspends the process but leaves its connections open. */
  public void pause() throws IOException, InterruptedException {
    signal("STOP");
  }

  /** Sends SIGCONT. */
  public void resume() throws IOException, InterruptedException {
    signal("CONT");
  }

  /** Makes the process write a thread dump to its log. */
  public void dumpThreads() throws IOException, InterruptedException {
    signal("QUIT");
  }

  private void signal(String name) throws IOException, InterruptedException {
    if (process.isAlive()) {
      String kill = "kill -s %s %d".formatted(name, process.pid());
      new ProcessBuilder("sh", "-c", kill).start().waitFor();
    }
  }
}
