package io.mirrorctl.node.image;

import io.mirrorctl.core.block.StandardOutputSync;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;

/** An export to standard output, on which holes are written as zeroes. */
public final class ExportStream implements ExportTarget {
  private final FileChannel out = new FileOutputStream(FileDescriptor.out).getChannel();
  private final ByteBuffer zeroes = ByteBuffer.allocateDirect(MAX_PIECE_BYTES);
  private long position;

  @Override
  public void accept(long offset, ByteBuffer data) throws IOException {
    while (position < offset) {
      write(zeroes.clear().limit((int) Math.min(zeroes.capacity(), offset - position)));
    }
    write(data);
  }

  private void write(ByteBuffer data) throws IOException {
    try {
      while (data.hasRemaining()) {
        position += out.write(data);
      }
    } catch (IOException e) {
      throw failure(e);
    }
  }

  @Override
  public void finish(long sizeBytes) throws IOException {
    advanceTo(sizeBytes);
    try {
      StandardOutputSync.sync();
    } catch (IOException e) {
      throw failure(e);
    }
  }

  private static IOException failure(IOException cause) {
    return new IOException(
        "standard output cannot be written: %s; the image is incomplete, so discard it"
            .formatted(cause.getMessage()),
        cause);
  }

  @Override
  public void close() {
    // The process owns standard output.
  }
}
