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
 * Files that are read and written as a whole: settings, keys, passwords, states. What is no such
 * file, a disk or {@code /dev/zero} say, costs no more memory than one.
 */
public final class SmallFile {
  /** The most that is read. */
  public static final int MOST_BYTES = 1 << 20;

  private static final String BYTE_ORDER_MARK = "\uFEFF";

  private SmallFile() {}

  /**
   * All bytes of a file.
   *
   * @throws IOException if it cannot be read, or has more than {@link #MOST_BYTES}; the message
   *     does not name the file then
   */
  public static byte[] read(Path file) throws IOException {
    try (InputStream in = Files.newInputStream(file)) {
      byte[] bytes = in.readNBytes(MOST_BYTES + 1);
      if (bytes.length > MOST_BYTES) {
        throw new IOException("it is larger than 1 MiB, the limit for such files");
      }
      return bytes;
    }
  }

  /**
   * A file as text.
   *
   * @throws CharacterCodingException if it is not in UTF-8
   * @throws IOException as {@link #read}
   */
  public static String readText(Path file) throws IOException {
    return StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(read(file))).toString();
  }

  /** The only line of a text, without what editors put before and after it. */
  public static String onlyLine(String text) {
    String line = text.startsWith(BYTE_ORDER_MARK) ? text.substring(1) : text;
    return CharMatcher.anyOf("\r\n").trimTrailingFrom(line);
  }

  /**
   * Gives a file other content, or makes it. It has the old content or the new one at any time, and
   * lastingly the new one when this returns. Uses the name with {@code .new} appended.
   */
  public static void replace(Path file, byte[] content) throws IOException {
    Path fresh = file.resolveSibling(file.getFileName() + ".new");
    try (FileChannel out =
        FileChannel.open(
            fresh,
            StandardOpenOption.CREATE,
            StandardOpenOption.WRITE,
            StandardOpenOption.TRUNCATE_EXISTING)) {
      ByteBuffer bytes = ByteBuffer.wrap(content);
      while (bytes.hasRemaining()) {
        int _ = out.write(bytes);
      }
      out.force(true);
    }
    Files.move(fresh, file, StandardCopyOption.ATOMIC_MOVE, StandardCopyOption.REPLACE_EXISTING);
    flushDirectory(file);
  }

  /** Deletes a file, if it is there; it does not come back when this has returned. */
  public static void delete(Path file) throws IOException {
    if (Files.deleteIfExists(file)) {
      flushDirectory(file);
    }
  }

  static void flushDirectory(Path of) throws IOException {
    try (FileChannel directory =
        FileChannel.open(of.toAbsolutePath().getParent(), StandardOpenOption.READ)) {
      directory.force(true);
    }
  }
}
