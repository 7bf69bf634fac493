package io.mirrorctl.net;

import java.io.IOException;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * A blocking byte stream to a peer, in plain text or through TLS.
 *
 * <p>Threading: one thread may read while another writes. {@link #abort} may be called at any time
 * from anywhere, never blocks, and makes threads inside a read or write leave with an exception.
 */
public class Transport {
  private final @Nullable Line line;
  private final @Nullable TlsStream tls;

  /** For simulations, which override how bytes come and go. */
  protected Transport() {
    this(null, null);
  }

  private Transport(@Nullable Line line, @Nullable TlsStream tls) {
    this.line = line;
    this.tls = tls;
  }

  public static Transport plain(Line line) {
    return new Transport(line, null);
  }

  /** A stream through TLS, which itself runs on the line. */
  static Transport tls(Line line, TlsStream tls) {
    return new Transport(line, tls);
  }

  public Line line() {
    return line;
  }

  public boolean isTls() {
    return tls != null;
  }

  /** Reads at least one byte; -1 at the end of the stream. */
  public int read(ByteBuffer into) throws IOException {
    return tls == null ? line.read(into) : tls.read(into);
  }

  /** Reads what has arrived, without waiting: 0 if that is nothing, or cannot be known. */
  public int readNow(ByteBuffer into) throws IOException {
    return tls == null ? line.readNow(into) : tls.readNow(into);
  }

  /** Writes what can be written without waiting; whether that was all. */
  public boolean writeNow(ByteBuffer[] from, int count) throws IOException {
    return tls == null ? line.writeNow(from, count) : tls.writeNow(from, count);
  }

  /** Writes all that remains in these buffers. */
  public void write(ByteBuffer[] from, int count) throws IOException {
    if (tls != null) {
      tls.write(from, count);
      return;
    }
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
    if (tls != null) {
      tls.write(new ByteBuffer[] {from}, 1);
      return;
    }
    while (from.hasRemaining()) {
      line.write(from);
    }
  }

  /** Drops the connection at once. */
  public void abort() {
    line.abort();
  }

  /** Ends the stream in order; with TLS this notifies the peer, and blocks if the peer is slow. */
  public void close() {
    try {
      if (tls == null) {
        line.close();
      } else {
        tls.close();
      }
    } catch (IOException e) {
      line.abort();
    }
  }
}
