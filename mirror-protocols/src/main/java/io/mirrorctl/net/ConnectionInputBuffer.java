package io.mirrorctl.net;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * The receive buffer of a connection. A single read from the socket can fetch many small requests.
 * A large payload is read directly into its destination.
 *
 * <p>Threading: used only by the thread that is currently reading from the connection.
 */
public final class ConnectionInputBuffer {
  /** The buffer size, enough for any handshake message or a few dozen small requests. */
  public static final int BUFFER_BYTES = 64 << 10;

  private final BlockingByteStream transport;
  private final ByteBuffer buffer;

  /**
   * Creates an empty receive buffer.
   *
   * @param memory the buffer, which this object owns until the connection ends
   */
  public ConnectionInputBuffer(BlockingByteStream transport, ByteBuffer memory) {
    this.transport = transport;
    this.buffer = memory.clear().limit(0);
  }

  /** Returns the number of bytes that have been received but not consumed. */
  public int buffered() {
    return buffer.remaining();
  }

  /**
   * Waits until the given number of bytes is in the buffer.
   *
   * @return false if the stream ended before the first byte
   * @throws EOFException if the stream ended after only some of the bytes
   */
  public boolean await(int bytes) throws IOException {
    while (buffer.remaining() < bytes) {
      buffer.compact();
      int count;
      try {
        count = transport.read(buffer);
      } finally {
        buffer.flip();
      }
      if (count < 0) {
        if (buffer.hasRemaining()) {
          throw unexpectedEof();
        }
        return false;
      }
    }
    return true;
  }

  /**
   * Reads the available data without waiting, and returns whether the given number of bytes is now
   * in the buffer.
   */
  public boolean tryFill(int bytes) throws IOException {
    if (buffer.remaining() < bytes && bytes <= buffer.capacity()) {
      buffer.compact();
      try {
        int _ = transport.readNow(buffer); // A later read reports the end of the stream again.
      } finally {
        buffer.flip();
      }
    }
    return buffer.remaining() >= bytes;
  }

  /**
   * Waits until the buffer holds the given number of bytes. Call this method in the middle of a
   * message, where the end of the stream is an error.
   */
  public void require(int bytes) throws IOException {
    if (!await(bytes)) {
      throw unexpectedEof();
    }
  }

  /**
   * Returns the buffer that {@link #await} filled. The caller consumes the bytes with the buffer's
   * relative {@code get} methods.
   */
  public ByteBuffer bytes() {
    return buffer;
  }

  /** Reads from the stream until the given buffer is full. */
  public void readFully(ByteBuffer into) throws IOException {
    int buffered = Math.min(buffer.remaining(), into.remaining());
    into.put(into.position(), buffer, buffer.position(), buffered);
    into.position(into.position() + buffered);
    buffer.position(buffer.position() + buffered);
    while (into.hasRemaining()) {
      if (transport.read(into) < 0) {
        throw unexpectedEof();
      }
    }
  }

  /** Skips the given number of bytes in the stream. */
  public void skip(long bytes) throws IOException {
    long left = bytes;
    while (left > 0) {
      require(1);
      int step = (int) Math.min(left, buffer.remaining());
      buffer.position(buffer.position() + step);
      left -= step;
    }
  }

  private static EOFException unexpectedEof() {
    return new EOFException("the connection was closed in the middle of a message");
  }
}
