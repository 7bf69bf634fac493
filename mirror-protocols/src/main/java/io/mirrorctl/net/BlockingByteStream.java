package io.mirrorctl.net;

import java.io.IOException;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * A blocking byte stream to a peer. The stream is unencrypted unless it is a {@link TlsStream}.
 *
 * <p>Threading: one thread may read while another writes. Any thread may call {@link #abort} at any
 * time. An abort never blocks, and makes a read or write in progress throw an exception.
 */
public class BlockingByteStream {
  private final @Nullable PeerSocket socket;

  /**
   * Creates a stream for a simulation. In simulation tests, a subclass overrides the read and write
   * methods.
   */
  protected BlockingByteStream() {
    this(null);
  }

  BlockingByteStream(@Nullable PeerSocket socket) {
    this.socket = socket;
  }

  public static BlockingByteStream plain(PeerSocket socket) {
    return new BlockingByteStream(socket);
  }

  public PeerSocket socket() {
    return socket;
  }

  public boolean isTls() {
    return false;
  }

  /** Reads at least one byte. Returns -1 at the end of the stream. */
  public int read(ByteBuffer into) throws IOException {
    return socket.read(into);
  }

  /**
   * Reads the available data without waiting. Returns 0 if no data is available, or if the
   * transport cannot determine whether data is available.
   */
  public int readNow(ByteBuffer into) throws IOException {
    return socket.readNow(into);
  }

  /** Writes as much as possible without waiting, and returns whether all data was written. */
  public boolean writeNow(ByteBuffer[] from, int count) throws IOException {
    return socket.writeNow(from, count);
  }

  /** Writes all remaining bytes of the buffers. */
  public void write(ByteBuffer[] from, int count) throws IOException {
    int first = 0;
    while (first < count) {
      if (from[first].hasRemaining()) {
        socket.write(from, first, count - first);
      } else {
        first++;
      }
    }
  }

  /** Writes all remaining bytes of the buffer. */
  public void write(ByteBuffer from) throws IOException {
    while (from.hasRemaining()) {
      socket.write(from);
    }
  }

  /** Closes the connection immediately. */
  public void abort() {
    socket.abort();
  }

  /** Closes the stream cleanly. */
  public void close() {
    socket.abort();
  }
}
