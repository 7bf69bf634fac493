package io.mirrorctl.cli.demo;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/**
 * The demo's input file. The demo writes the beginning of this file to the mirror.
 *
 * <p>Threading: safe to call from any thread.
 */
final class DemoInputFile implements DemoDataSource, Closeable {
  private final Path path;
  private final FileChannel channel;
  private final long bytes;

  private DemoInputFile(Path path, FileChannel channel, long bytes) {
    this.path = path;
    this.channel = channel;
    this.bytes = bytes;
  }

  /** Opens the input file. The demo uses at most the first {@code maxBytes} bytes. */
  static DemoInputFile open(Path path, long maxBytes) throws IOException {
    if (!Files.isRegularFile(path)) {
      throw new CommandException(ExitCode.FAILED, path + ": the input must be a readable file");
    }
    FileChannel channel = FileChannel.open(path, StandardOpenOption.READ);
    long bytes = Math.min(channel.size(), maxBytes);
    if (bytes == 0) {
      channel.close();
      throw new CommandException(ExitCode.FAILED, path + ": the input file is empty");
    }
    return new DemoInputFile(path, channel, bytes);
  }

  Path path() {
    return path;
  }

  /** Returns the number of bytes of the file that are used. */
  long bytes() {
    return bytes;
  }

  /** Fills the buffer from the given offset, with zeroes past the end of the input. */
  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    long at = offset;
    ByteBuffer wanted = into.slice(into.position(), Math.clamp(bytes - at, 0, into.remaining()));
    while (wanted.hasRemaining()) {
      int count = channel.read(wanted, at);
      if (count < 0) {
        throw new IOException(path + " was truncated while it was being read");
      }
      at += count;
    }
    into.position(into.position() + wanted.position());
    while (into.hasRemaining()) {
      into.put((byte) 0);
    }
  }

  @Override
  public void close() throws IOException {
    channel.close();
  }
}
