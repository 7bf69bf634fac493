package io.mirrorctl.net;

import java.io.IOException;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * A blocking byte stream to a peer, in plain text unless it is a {@link TlsStream}.
 *
 * <p>Threading: one thread may read while another writes. {@link #abort} may be called at any time
 * from anywhere, never blocks, and makes threads inside a read or write leave with an exception.
 */
public class Transport {
  private final @Nullable Line line;

  /** For simulations, which override how bytes come and go. */
  protected Transport() {
    this(null);
  }

  Transport(@Nullable Line line) {
    this.line = line;
  }

  public static Transport plain(Line line) {
    return new Transport(line);
  }

  public Line line() {
    return line;
  }

  public boolean isTls() {
    return false;
  }

  /** Reads at least one byte; -1 at the end of the stream. */
  public int read(ByteBuffer into) throws IOException {
    return line.read(into);
  }

  /** Reads what has arrived, without waiting: 0 if that is nothing, or cannot be known. */
  public int readNow(ByteBuffer into) throws IOException {
    return line.readNow(into);
  }

  /** Writes what can be written without waiting; whether that was all. */
  public boolean writeNow(ByteBuffer[] from, int count) throws IOException {
    return line.writeNow(from, count);
  }

  /** Writes all that remains in these buffers. */
  public void write(ByteBuffer[] from, int count) throws IOException {
    int first = 0;
    while (first < count) {
      if (from[first].hasRemaining()) {
        line.write(from, first, count - first);
      } else {
        first++;
      }
    }
  }

  /** Writes all that remains in this buffer. */
  public void write(ByteBuffer from) throws IOException {
    while (from.hasRemaining()) {
      line.write(from);
    }
  }

  /** Drops the connection at once. */
  public void abort() {
    line.abort();
  }

  /** Ends the stream in order. */
  public void close() {
    line.abort();
  }
}
