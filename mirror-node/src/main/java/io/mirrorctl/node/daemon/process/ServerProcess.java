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
 * A node or a disk server as a process of its own, run as {@link OwnJava} says.
 *
 * <p>Threading: one thread at a time.
 */
public final class ServerProcess {
  private static final long START_SECONDS = 300;
  private static final Duration LOOK_AGAIN = Duration.ofMillis(20);

  /** Settings of the user's own server, and of the process that started that server. */
  private static final List<String> NOT_ITS =
      List.of("MIRRORCTL_HTTP", "MIRRORCTL_SOCKET", "NOTIFY_SOCKET", "WATCHDOG_USEC");

  private final ImmutableList<String> command;
  private final Path log;
  private final Path state;
  private long logged;
  private Process process;

  /**
   * Starts it; it may not serve yet when this returns.
   *
   * @param options of the Java machine
   * @param arguments of {@code mirrorctl}: a command that serves, and what it needs
   * @param log to which its output is appended
   * @param state directory for what it keeps, instead of the user's
   */
  public ServerProcess(List<String> options, List<String> arguments, Path log, Path state)
      throws IOException {
    command = ImmutableList.copyOf(OwnJava.command(options, arguments));
    this.log = log;
    this.state = state;
    restart();
  }

  /** Starts the same command, once the process has ended. */
  public void restart() throws IOException {
    logged = Files.exists(log) ? Files.size(log) : 0;
    ProcessBuilder builder =
        new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()));
    builder.environment().keySet().removeAll(NOT_ITS);
    builder.environment().put("XDG_STATE_HOME", state.toString());
    process = builder.start();
    process.getOutputStream().close();
  }

  /**
   * Waits until it serves.
   *
   * @throws IOException with what it said, if it ends or does not get there; then it may still run
   */
  public void awaitReady(Env env) throws IOException, InterruptedException {
    long since = env.millis();
    while (said().lines().noneMatch(line -> line.startsWith("ready "))) {
      if (!process.isAlive() || env.millis() - since > START_SECONDS * 1000) {
        throw new IOException("%s does not serve: %s".formatted(log, said().strip()));
      }
      env.sleep(LOOK_AGAIN);
    }
  }

  /** What it has said since its last start. */
  private String said() throws IOException {
    byte[] all = Files.readAllBytes(log);
    int start = (int) Math.min(logged, all.length);
    return new String(all, start, all.length - start, UTF_8);
  }

  /** The number of its present process. */
  public long pid() {
    return process.pid();
  }

  /** SIGKILL; the process is gone when this returns. */
  public void kill() {
    process.destroyForcibly();
    process.onExit().join();
  }

  /** SIGTERM; the exit status, or nothing if it does not end in this time. */
  public Optional<Integer> terminate(Duration limit) throws InterruptedException {
    process.destroy();
    return process.waitFor(limit.toMillis(), TimeUnit.MILLISECONDS)
        ? Optional.of(process.exitValue())
        : Optional.empty();
  }

  /** SIGSTOP: it stands still, its connections stay open. */
  public void pause() throws IOException, InterruptedException {
    signal("STOP");
  }

  /** SIGCONT. */
  public void resume() throws IOException, InterruptedException {
    signal("CONT");
  }

  /** Has it write into its log where its threads are. */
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
