package io.mirrorctl.net;

import io.mirrorctl.net.TlsRecords.Reading;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.ClosedChannelException;
import tlschannel.NeedsReadException;
import tlschannel.TlsChannel;

/**
 * Plain text through TLS, many records at a time.
 *
 * <p>Threading: one thread reads, one writes.
 */
final class TlsStream {
  /** What is encrypted before it is sent: it fits into the records, with answers of TLS. */
  private static final int MOST_AT_ONCE = 48 << 10;

  private final TlsRecords records;
  private final TlsChannel tls;

  /**
   * @param tls has shaken hands on the records
   */
  TlsStream(TlsRecords records, TlsChannel tls) {
    this.records = records;
    this.tls = tls;
    records.shaken();
  }

  /** Waits for at least one byte, and takes what else is here; -1 at the end of the stream. */
  int read(ByteBuffer into) throws IOException {
    int count = tls.read(into);
    return count < 0 ? count : count + readAs(Reading.LEAVE, into);
  }

  /** Takes what has arrived: 0 if that is nothing, or the end of the stream. */
  int readNow(ByteBuffer into) throws IOException {
    return readAs(Reading.LOOK, into);
  }

  private int readAs(Reading reading, ByteBuffer into) throws IOException {
    int start = into.position();
    records.setReading(reading);
    try {
      while (into.hasRemaining() && tls.read(into) >= 0) {
        // the next record
      }
    } catch (NeedsReadException e) {
      // that was all
    } finally {
      records.setReading(Reading.WAIT);
    }
    return into.position() - start;
  }

  /** Writes what can be written without waiting; whether that was all. */
  boolean writeNow(ByteBuffer[] from, int count) throws IOException {
    long bytes = 0;
    for (int i = 0; i < count; i++) {
      bytes += from[i].remaining();
    }
    if (bytes > MOST_AT_ONCE || !records.flushNow()) {
      return false;
    }
    int _ = encrypt(from, 0, count);
    return records.flushNow();
  }

  /** Writes all that remains in these buffers, and what is left of earlier ones. */
  void write(ByteBuffer[] from, int count) throws IOException {
    records.flush();
    int first = 0;
    while (first < count) {
      first = encrypt(from, first, count);
      records.flush(); // here, as the reader cannot go on while TLS waits in a write
    }
  }

  /** Encrypts as much as is sent at once; returns the buffer with which to go on. */
  private int encrypt(ByteBuffer[] from, int first, int count) throws IOException {
    int end = first;
    int bytes = 0;
    while (end < count && bytes < MOST_AT_ONCE) {
      bytes += from[end++].remaining();
    }
    int excess = Math.max(0, bytes - MOST_AT_ONCE);
    ByteBuffer last = from[end - 1];
    int limit = last.limit();
    last.limit(limit - excess);
    try {
      if (tls.write(from, first, end - first) < bytes - excess) {
        // the peer has ended the stream, which up to TLS 1.2 ends this side too
        throw new ClosedChannelException();
      }
    } finally {
      last.limit(limit);
    }
    return excess > 0 ? end - 1 : end;
  }

  /** Notifies the peer; blocks if the peer is slow. */
  void close() throws IOException {
    tls.close();
  }
}
