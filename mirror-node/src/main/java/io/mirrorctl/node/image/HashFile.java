package io.mirrorctl.node.image;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.google.common.hash.Hasher;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.ImageSink;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The file that holds the SHA-256 of a backup, in the format of {@code sha256sum}. It is written
 * last, so it also marks the backup as complete.
 */
record HashFile(Path directory, BackupName backup) {
  private static final int MAX_BYTES = 1024;
  private static final Pattern LINE = Pattern.compile("([0-9a-f]{64}) [ *](\\S+)\\s*");

  /** Receives the number of bytes that have been hashed. An exception cancels the computation. */
  @FunctionalInterface
  interface Progress {
    void report(long doneBytes) throws IOException;
  }

  /** Returns the SHA-256 of a file, in hexadecimal digits. */
  static String compute(RawFile file, Progress progress) throws IOException {
    Hasher hasher = Hashing.sha256().newHasher();
    ByteBuffer piece =
        ByteBuffer.allocate((int) Math.min(ImageSink.MAX_PIECE_BYTES, file.sizeBytes()));
    for (long offset = 0; offset < file.sizeBytes(); offset += piece.limit()) {
      file.read(
          offset, piece.clear().limit((int) Math.min(piece.capacity(), file.sizeBytes() - offset)));
      hasher.putBytes(piece.flip());
      progress.report(offset + piece.limit());
    }
    return hasher.hash().toString();
  }

  Path path() {
    return directory.resolve(backup.hashFileName());
  }

  boolean exists() {
    return Files.isRegularFile(path());
  }

  ByteBuffer encode(String hash) {
    return ISO_8859_1.encode(hash + "  " + backup.fileName() + "\n");
  }

  /** Returns the recorded hash. */
  String read() throws IOException {
    try (InputStream in = Files.newInputStream(path())) {
      Matcher line = LINE.matcher(new String(in.readNBytes(MAX_BYTES), ISO_8859_1));
      if (!line.matches() || !line.group(2).equals(backup.fileName())) {
        throw ArrayException.failed(
            "%s is damaged: it does not contain the hash and the name of its backup; copy it again, or remove it and repeat its export"
                .formatted(path()));
      }
      return line.group(1);
    }
  }
}
