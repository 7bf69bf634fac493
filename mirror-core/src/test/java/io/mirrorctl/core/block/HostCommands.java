package io.mirrorctl.core.block;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.charset.StandardCharsets;
import java.util.List;

/** Runs programs on the host for tests. */
public final class HostCommands {
  private HostCommands() {}

  /**
   * Runs a program and returns its output. If the program fails, the exception contains that
   * output.
   */
  public static String run(String... command) throws IOException {
    Result result = tryToRun(command);
    if (result.exitCode() != 0) {
      throw new IOException(List.of(command) + " failed: " + result.output());
    }
    return result.output();
  }

  /** The exit status and output of a program. */
  record Result(int exitCode, String output) {}

  static Result tryToRun(String... command) throws IOException {
    Process process;
    try {
      process = new ProcessBuilder(command).redirectErrorStream(true).start();
    } catch (IOException e) {
      throw HostPrerequisites.unmet(e.getMessage());
    }
    String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    try {
      return new Result(process.waitFor(), output.strip());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("waiting for " + List.of(command));
    }
  }
}
