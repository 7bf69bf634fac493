package io.mirrorctl.node.image;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Set;

/** A running program that decodes an image. Closing kills it. */
record DecoderProcess(Process process, RawFile log) implements Closeable {
  private static final int MAX_MESSAGE_BYTES = 1 << 16;

  static DecoderProcess start(
      List<String> command, String packageName, RawFile image, SourceFiles files)
      throws IOException {
    if (!ExternalProgramRunner.exists(command.getFirst())) {
      throw ArrayException.failed(
          "importing %s requires the program %s; install the package %s"
              .formatted(image.name(), command.getFirst(), packageName));
    }
    RawFile log = files.createTemporary("the log of " + command.getFirst());
    ProcessBuilder builder =
        ExternalProgramRunner.builder(command)
            .redirectErrorStream(false)
            .redirectError(log.path().toFile());
    // These variables add options, such as one that ignores all streams but the first.
    builder
        .environment()
        .keySet()
        .removeAll(Set.of("GZIP", "BZIP", "BZIP2", "XZ_OPT", "XZ_DEFAULTS"));
    return new DecoderProcess(builder.start(), log);
  }

  /** Returns the beginning of standard error, as one line. */
  String messages() throws IOException {
    long length = Math.min(MAX_MESSAGE_BYTES, log.channel().size());
    String text = UTF_8.decode(log.prefix(length).bytes(0, length)).toString().strip();
    // After its diagnosis, bzip2 prints an unrelated errno and general advice.
    return text.replaceFirst("(?s)[;\n]\n.*", "")
        .replace("/*stdin*\\ ", "zstd")
        .replaceAll("\\s+", " ");
  }

  /** Waits for the program to exit, and returns false if it is still running after the timeout. */
  boolean exitsWithin(Duration timeout) throws InterruptedIOException {
    try {
      return process.waitFor(timeout);
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("the import was interrupted");
    }
  }

  @Override
  public void close() {
    process.destroyForcibly();
  }
}
