package io.mirrorctl.node.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.lang.ProcessBuilder.Redirect;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/**
 * A shell command that is used as a yes-or-no check, where exit status 0 means yes. The command
 * receives no input, and its output is discarded except for the last line of its standard error.
 *
 * @param name the name of the command in messages, as in "the fence command"
 * @param timeout the timeout after which the command and all its descendants are killed
 * @param io the executor that reads the command's standard error
 */
record ShellCommandPredicate(String name, String command, Duration timeout, Executor io) {
  /** The default timeout after which a command is killed. */
  static final Duration DEFAULT_TIMEOUT = Duration.ofSeconds(30);

  private static final Redirect NO_INPUT = Redirect.from(new File("/dev/null"));
  private static final int MAX_REASON_LENGTH = 200;

  /**
   * Runs the command and waits for it.
   *
   * @param environment the command's parameters, which are added to the environment of this process
   * @return the reason why the command did not succeed, or an empty result if it did
   */
  Optional<String> run(Map<String, String> environment) {
    Process process;
    try {
      process = start(environment);
    } catch (IOException e) {
      return Optional.of("the %s cannot be run: %s".formatted(name, e.getMessage()));
    }
    CompletableFuture<String> lastErrorLine =
        CompletableFuture.supplyAsync(() -> lastLine(process.getErrorStream()), io);
    try {
      if (!process.waitFor(timeout.toMillis(), TimeUnit.MILLISECONDS)) {
        return Optional.of(
            "the %s was killed: it did not finish within %d ms"
                .formatted(name, timeout.toMillis()));
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return Optional.of("the %s was killed: this node is stopping".formatted(name));
    } finally {
      kill(process);
    }
    if (process.exitValue() == 0) {
      return Optional.empty();
    }
    // Processes that the command started may keep its standard error open.
    String reason =
        lastErrorLine.completeOnTimeout("", 1, TimeUnit.SECONDS).exceptionally(_ -> "").join();
    return Optional.of(
        "the %s exited with status %d%s"
            .formatted(name, process.exitValue(), reason.isEmpty() ? "" : ": " + reason));
  }

  private Process start(Map<String, String> environment) throws IOException {
    var builder =
        new ProcessBuilder("/bin/sh", "-c", command)
            .redirectInput(NO_INPUT)
            .redirectOutput(Redirect.DISCARD);
    builder.environment().putAll(environment);
    return builder.start();
  }

  private static void kill(Process process) {
    Stream.concat(process.descendants(), Stream.of(process.toHandle()))
        .toList()
        .forEach(ProcessHandle::destroyForcibly);
  }

  /**
   * Returns the last non-blank line of the stream, truncated to {@link #MAX_REASON_LENGTH}
   * characters. The stream can be of any length.
   */
  private static String lastLine(InputStream stream) {
    var line = new StringBuilder();
    boolean lineEnded = true;
    try (var reader = new BufferedReader(new InputStreamReader(stream, UTF_8))) {
      for (int next = reader.read(); next >= 0; next = reader.read()) {
        if (next == '\n' || next == '\r') {
          lineEnded = true;
        } else if (lineEnded && !Character.isWhitespace(next)) {
          lineEnded = false;
          line.setLength(0);
        }
        if (!lineEnded && line.length() < MAX_REASON_LENGTH) {
          line.append((char) next);
        }
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return TerminalTextEscaper.escape(line.toString().strip());
  }
}
