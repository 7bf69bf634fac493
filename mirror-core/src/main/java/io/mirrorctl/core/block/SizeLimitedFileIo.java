package io.mirrorctl.core.block;

import com.google.common.base.CharMatcher;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;

/**
 * A utility that reads and writes whole small files, such as settings, keys, passwords and state.
 * Reads are limited in size, so reading a disk or {@code /dev/zero} by mistake uses no more memory
 * than reading a small file.
 */
public final class SizeLimitedFileIo {
  /** The maximum size of a file that can be read. */
  public static final int MAX_BYTES = 1 << 20;

  private SizeLimitedFileIo() {}

  /**
   * Reads all bytes of a file.
   *
   * @throws IOException if the file cannot be read or is larger than {@link #MAX_BYTES}; the
   *     message for an oversized file does not name the file
   */
  public static byte[] read(Path file) throws IOException {
    try (InputStream in = Files.newInputStream(file)) {
      byte[] bytes = in.readNBytes(MAX_BYTES + 1);
      if (bytes.length > MAX_BYTES) {
        throw new IOException("the file is larger than the limit of 1 MiB");
      }
      return bytes;
    }
  }

  /**
   * Reads a file as text.
   *
   * @throws CharacterCodingException if the file is not valid UTF-8
   * @throws IOException as for {@link #read}
   */
  public static String readText(Path file) throws IOException {
    return StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(read(file))).toString();
  }

  /**
   * Reads a secret or a settings file as UTF-8. A byte order mark is not part of the text.
   *
   * @throws UnusableTextException if the file is not valid UTF-8
   * @throws IOException as for {@link #read}
   */
  public static String readPlainText(Path file) throws IOException {
    try {
      return CharMatcher.is('\uFEFF').trimLeadingFrom(readText(file));
    } catch (CharacterCodingException _) {
      throw new UnusableTextException("it is not UTF-8 text");
    }
  }

  /** Thrown for a file in the wrong encoding. The message neither names nor quotes the file. */
  public static final class UnusableTextException extends IOException {
    private static final long serialVersionUID = 1L;

    private UnusableTextException(String cause) {
      super(cause + "; save it as plain UTF-8");
    }
  }

  /** Removes the line breaks at the end of a text. */
  public static String stripLine(String text) {
    return CharMatcher.anyOf("\r\n").trimTrailingFrom(text);
  }

  /**
   * Atomically replaces or creates a file. The file always has either its old or its new content,
   * and the new content is durable when this method returns. This method uses a temporary file,
   * whose name is the file's name plus {@code .new}. The result is private, unless the caller has
   * created that file with another mode.
   */
  public static void replace(Path file, byte[] content) throws IOException {
    Path temporary = file.resolveSibling(file.getFileName() + ".new");
    try (FileChannel out = PrivateFiles.open(temporary, StandardOpenOption.TRUNCATE_EXISTING)) {
      ByteBuffer bytes = ByteBuffer.wrap(content);
      while (bytes.hasRemaining()) {
        int _ = out.write(bytes);
      }
      out.force(true);
    }
    Files.move(
        temporary, file, StandardCopyOption.ATOMIC_MOVE, StandardCopyOption.REPLACE_EXISTING);
    flushDirectory(file);
  }

  /** Deletes a file if it exists. The deletion is durable when this method returns. */
  public static void delete(Path file) throws IOException {
    if (Files.deleteIfExists(file)) {
      flushDirectory(file);
    }
  }

  static void flushDirectory(Path file) throws IOException {
    try (FileChannel directory =
        FileChannel.open(file.toAbsolutePath().getParent(), StandardOpenOption.READ)) {
      directory.force(true);
    }
  }
}
