package io.mirrorctl.node.daemon.control;

import static io.mirrorctl.core.copy.ImageSink.MAX_PIECE_BYTES;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import org.jspecify.annotations.Nullable;

/**
 * Reads the messages of a control connection, which are lines of JSON and pieces of an image. A
 * piece is a zero byte, its offset (8 bytes), its length (4 bytes) and its data. Only an import and
 * an export have pieces. The sender of an image always ends it with a line, so an image that is cut
 * short is never taken as complete.
 *
 * <p>Threading: one thread at a time.
 */
final class ControlStream {
  private static final byte PIECE = 0;
  private static final int HEADER_BYTES = 1 + Long.BYTES + Integer.BYTES;

  private final SocketChannel channel;
  private final ByteBuffer input = ByteBuffer.allocate(4096).flip();
  private @Nullable ByteBuffer piece;

  ControlStream(SocketChannel channel) {
    this.channel = channel;
  }

  /** Sends a piece. The receiver may take any time, because it can be writing to a slow pipe. */
  static void writePiece(SocketChannel channel, long offset, ByteBuffer data) throws IOException {
    ByteBuffer header =
        ByteBuffer.allocate(HEADER_BYTES)
            .put(PIECE)
            .putLong(offset)
            .putInt(data.remaining())
            .flip();
    ByteBuffer[] parts = {header, data};
    while (header.hasRemaining() || data.hasRemaining()) {
      channel.write(parts);
    }
  }

  /**
   * Passes all pieces before the next line to a sink, and returns whether a line follows.
   *
   * @return false if the connection has ended, even within a piece
   */
  boolean readPieces(ImageSink sink) throws IOException {
    while (fill(1)) {
      if (input.get(input.position()) != PIECE) {
        return true;
      }
      if (!fill(HEADER_BYTES)) {
        return false;
      }
      long offset = input.position(input.position() + 1).getLong();
      int length = input.getInt();
      if (offset < 0
          || length < 0
          || length > MAX_PIECE_BYTES
          || (offset | length) % ChecksumArea.BLOCK_BYTES != 0) {
        throw new IOException(
            "a piece of %d bytes at offset %d is not valid".formatted(length, offset));
      }
      if (piece == null) {
        piece = ByteBuffer.allocateDirect(MAX_PIECE_BYTES);
      }
      int buffered = Math.min(length, input.remaining());
      piece.clear().limit(length).put(input.slice(input.position(), buffered));
      input.position(input.position() + buffered);
      while (piece.hasRemaining()) {
        if (channel.read(piece) < 0) {
          return false;
        }
      }
      sink.accept(offset, piece.flip());
    }
    return false;
  }

  /**
   * Reads a line, without its line break.
   *
   * @throws EOFException if the connection ends first
   */
  String readLine() throws IOException {
    var line = new ByteArrayOutputStream();
    while (fill(1)) {
      int start = input.position();
      while (input.hasRemaining()) {
        if (input.get() == '\n') {
          line.write(input.array(), start, input.position() - 1 - start);
          return line.toString(UTF_8);
        }
      }
      line.write(input.array(), start, input.position() - start);
    }
    throw new EOFException("the connection ended within a line");
  }

  private boolean fill(int bytes) throws IOException {
    while (input.remaining() < bytes) {
      int count = channel.read(input.compact());
      input.flip();
      if (count < 0) {
        return false;
      }
    }
    return true;
  }
}
