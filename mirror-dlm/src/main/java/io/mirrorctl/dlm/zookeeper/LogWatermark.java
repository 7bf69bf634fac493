package io.mirrorctl.dlm.zookeeper;

import static java.nio.charset.StandardCharsets.US_ASCII;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;

/**
 * A file that holds the ID (zxid) of a transaction that the server has flushed to its log.
 *
 * <p>ZooKeeper silently accepts a log whose end is missing, and would then vote without
 * transactions that it has acknowledged. The watermark reveals that loss. It is written after the
 * log has been flushed, so it may be too low after a power failure, but never too high.
 */
final class LogWatermark {
  static final String FILE = "flushed-zxid";

  private final Path file;

  LogWatermark(ServerDataDirectory data) {
    file = data.snapshots().resolve(FILE);
  }

  /** Returns the watermark, or 0 if the file is missing or its content was lost in a crash. */
  long read() throws IOException {
    if (!Files.exists(file)) {
      return 0;
    }
    String text = new String(SizeLimitedFileIo.read(file), US_ASCII);
    return text.matches("\\p{XDigit}{16}\n") ? HexFormat.fromHexDigitsToLong(text.strip()) : 0;
  }

  /** Raises the watermark, without waiting until it is durable. */
  void raise(long zxid) throws IOException {
    write(zxid, "rw");
  }

  /** Durably resets the watermark, which must precede any deliberate truncation of the log. */
  void reset() throws IOException {
    write(0, "rwd");
  }

  private void write(long zxid, String mode) throws IOException {
    try (var out = new RandomAccessFile(file.toFile(), mode)) {
      out.write((HexFormat.of().toHexDigits(zxid) + "\n").getBytes(US_ASCII));
    }
  }
}
