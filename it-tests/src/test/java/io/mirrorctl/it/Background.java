package io.mirrorctl.it;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.TimeUnit;

/**
 * A program, such as a server or a node, that runs in the background during a test. Its output goes
 * to a log file, which is included in every failure message.
 */
public final class Background implements AutoCloseable {
  /** A timeout that only a hung program exceeds, however busy the machine is. */
  private static final Duration TIMEOUT = TestTimeout.AFTER;

  /** The flags of a listening socket in {@code /proc/net/unix}. */
  private static final String LISTENING = " 00010000 ";

  private final List<String> command;
  private final Path log;
  private final Process process;

  private Background(List<String> command, Path log, Process process) {
    this.command = command;
    this.log = log;
    this.process = process;
  }

  /**
   * Starts a program. A program that is not installed is reported as {@linkplain
   * HostPrerequisites#unmet an unmet host requirement}.
   *
   * @param log the file to which the program's output is appended; the program's state is stored
   *     next to this file
   */
  public static Background start(List<String> command, Path log) {
    var builder = new ProcessBuilder(command);
    builder.environment().put("LC_ALL", "C.UTF-8");
    builder.environment().put("XDG_STATE_HOME", log.resolveSibling(".state").toString());
    // Most members in these tests are plain files. An explicit --fence takes precedence.
    builder.environment().put("MIRRORCTL_FENCE", "none");
    builder
        .redirectErrorStream(true)
        .redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()));
    try {
      Process process = builder.start();
      process.getOutputStream().close();
      return new Background(command, log, process);
    } catch (IOException e) {
      throw HostPrerequisites.unmet("cannot start %s: %s".formatted(command, e.getMessage()));
    }
  }

  /**
   * Waits until a condition holds. If the program exits first or the wait times out, the test fails
   * and the program is killed.
   */
  public void await(String what, Condition condition) {
    long start = System.nanoTime();
    try {
      while (!holds(condition)) {
        if (!process.isAlive()) {
          throw failure("ended with status %d, no %s".formatted(process.exitValue(), what), null);
        }
        if (System.nanoTime() - start > TIMEOUT.toNanos()) {
          throw failure("no %s within %d s".formatted(what, TIMEOUT.toSeconds()), null);
        }
        Thread.sleep(20);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw failure("interrupted while waiting for " + what, e);
    }
  }

  /** Waits until a Unix socket accepts connections. Its file exists before it does. */
  public void awaitListening(Path socket) {
    await(
        "socket",
        () ->
            new String(Files.readAllBytes(Path.of("/proc/net/unix")), StandardCharsets.UTF_8)
                .lines()
                .anyMatch(line -> line.contains(LISTENING) && line.endsWith(" " + socket)));
  }

  private static boolean holds(Condition condition) {
    try {
      return condition.holds();
    } catch (IOException e) {
      return false;
    }
  }

  /**
   * Makes a running Java program write a thread dump to its log. Other programs are not affected.
   */
  void dumpThreads() {
    if (!process.isAlive() || !command.getFirst().endsWith("/java")) {
      return;
    }
    signal("QUIT");
    try {
      Thread.sleep(1000);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private AssertionError failure(String what, Throwable cause) {
    dumpThreads();
    Tool.killTree(process);
    return new AssertionError(
        "%s: %s%n$ %s%n%s".formatted(command.getFirst(), what, String.join(" ", command), log()),
        cause);
  }

  /** Returns the program's output so far. */
  public String log() {
    try {
      return Files.readString(log);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  public long pid() {
    return process.pid();
  }

  public boolean isAlive() {
    return process.isAlive();
  }

  /** Sends SIGKILL and waits until the program has exited. */
  public void kill() {
    process.destroyForcibly();
    waitForExit();
  }

  /** Sends SIGTERM and returns the exit status. The program must exit within the timeout. */
  public int terminate() {
    process.destroy();
    return waitForExit();
  }

  /** Sends SIGSTOP. The program is suspended, but its connections stay open. */
  public void pause() {
    signal("STOP");
  }

  /** Sends SIGCONT. */
  public void resume() {
    signal("CONT");
  }

  private void signal(String name) {
    Tool.of("sh", "-c", "kill -s %s %d".formatted(name, pid())).run();
  }

  private int waitForExit() {
    try {
      if (!process.waitFor(TIMEOUT.toMillis(), TimeUnit.MILLISECONDS)) {
        throw failure("does not end", null);
      }
      return process.exitValue();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw failure("interrupted while it ended", e);
    }
  }

  /**
   * Stops the program gracefully if it is still running. If the program does not exit, this method
   * kills it and fails the test.
   */
  @Override
  public void close() {
    process.destroy();
    // A paused program exits only after it is resumed.
    Tool.of("sh", "-c", "kill -s CONT " + pid()).runUnchecked();
    waitForExit();
  }

  /** A condition to wait for. An exception means that the condition does not hold yet. */
  @FunctionalInterface
  public interface Condition {
    boolean holds() throws IOException;
  }
}
