package io.mirrorctl.nbd;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** Runs programs of the host and waits for them to exit. */
public final class HostProgram {
  private static final int LIMIT_SECONDS = TestTimeout.SECONDS;

  private HostProgram() {}

  /**
   * The result of a program.
   *
   * @param out standard output
   * @param err standard error
   */
  public record Result(List<String> command, int status, String out, String err) {
    public Result mustSucceed() {
      if (status != 0) {
        throw new AssertionError("%s ended with %d: %s%s".formatted(command, status, out, err));
      }
      return this;
    }
  }

  /** Runs a program that must succeed, and returns its standard output. */
  public static String run(Object... command) throws Exception {
    return runUnchecked(command).mustSucceed().out();
  }

  /**
   * Runs a program and returns its result regardless of the exit status. The arguments are
   * converted to strings.
   */
  public static Result runUnchecked(Object... command) throws Exception {
    List<String> words = Arrays.stream(command).map(Object::toString).toList();
    Path out = Files.createTempFile("nbd", ".out");
    Path err = Files.createTempFile("nbd", ".err");
    try {
      var builder = new ProcessBuilder(words);
      builder.environment().put("LC_ALL", "C.UTF-8");
      Process process = start(builder.redirectOutput(out.toFile()).redirectError(err.toFile()));
      process.getOutputStream().close();
      boolean ended = process.waitFor(LIMIT_SECONDS, TimeUnit.SECONDS);
      if (!ended) {
        process.descendants().forEach(ProcessHandle::destroyForcibly);
        process.destroyForcibly().waitFor();
      }
      var result = new Result(words, process.exitValue(), text(out), text(err));
      if (!ended) {
        throw new AssertionError("did not end in %d s: %s".formatted(LIMIT_SECONDS, result));
      }
      return result;
    } finally {
      Files.delete(out);
      Files.delete(err);
    }
  }

  private static Process start(ProcessBuilder builder) {
    try {
      return builder.start();
    } catch (IOException e) {
      throw HostPrerequisites.unmet(e.getMessage());
    }
  }

  private static String text(Path file) throws IOException {
    return new String(Files.readAllBytes(file), StandardCharsets.UTF_8).strip();
  }
}
