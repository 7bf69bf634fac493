package io.mirrorctl.net;

import io.mirrorctl.net.TlsRecords.Reading;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.ClosedChannelException;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import tlschannel.ClientTlsChannel;
import tlschannel.HeapBufferAllocator;
import tlschannel.NeedsReadException;
import tlschannel.ServerTlsChannel;
import tlschannel.TlsChannel;
import tlschannel.TlsChannelBuilder;

/**
 * A transport through TLS, many records at a time.
 *
 * <p>Threading: one thread reads, one writes.
 */
public final class TlsStream extends Transport {
  /** Room among the records for their overhead, and for what TLS answers by itself. */
  private static final int SPARE_BYTES = 16 << 10;

  private final TlsRecords records;
  private final TlsChannel tls;

  /** What is encrypted before it is sent. */
  private int mostAtOnce = TlsRecords.BUFFER_BYTES - SPARE_BYTES;

  /** Whether the last read filled its buffer: only then can TLS hold the rest of a record. */
  private boolean wasFull;

  private TlsStream(Line line, TlsRecords records, TlsChannel tls) {
    super(line);
    this.records = records;
    this.tls = tls;
    records.shaken();
  }

  /**
   * As the side that was connected to.
   *
   * @param context that the engine is of
   * @throws SSLException if it does not come to an agreement; the peer has been sent the reason, as
   *     far as TLS can express it
   */
  public static TlsStream accept(Line line, SSLContext context, SSLEngine engine)
      throws IOException {
    var records = new TlsRecords(line);
    ServerTlsChannel.Builder builder =
        ServerTlsChannel.newBuilder(records, context).withEngineFactory(_ -> engine);
    return shakeHands(line, engine, records, onHeap(builder).build());
  }

  /** As the side that has connected; see {@link #accept}. */
  public static TlsStream connect(Line line, SSLEngine engine) throws IOException {
    var records = new TlsRecords(line);
    ClientTlsChannel.Builder builder = ClientTlsChannel.newBuilder(records, engine);
    return shakeHands(line, engine, records, onHeap(builder).build());
  }

  /** What the library would free by itself could still be in use elsewhere. */
  private static <T extends TlsChannelBuilder<T>> T onHeap(T builder) {
    return builder
        .withEncryptedBufferAllocator(new HeapBufferAllocator())
        .withPlainBufferAllocator(new HeapBufferAllocator())
        .withReleaseBuffers(false);
  }

  private static TlsStream shakeHands(
      Line line, SSLEngine engine, TlsRecords records, TlsChannel channel) throws IOException {
    try {
      channel.handshake();
    } catch (SSLException e) {
      sendAlert(line, engine);
      throw e;
    }
    return new TlsStream(line, records, channel);
  }

  private static void sendAlert(Line line, SSLEngine engine) {
    try {
      ByteBuffer alert = ByteBuffer.allocate(engine.getSession().getPacketBufferSize());
      engine.wrap(ByteBuffer.allocate(0), alert);
      alert.flip();
      while (alert.hasRemaining()) {
        line.write(alert);
      }
    } catch (IOException e) {
      // it will see the connection closed
    }
  }

  /**
   * Lets so many bytes leave by one {@link #writeNow}, and arrive by one read. To be called right
   * after the handshake.
   */
  public void widen(int bytes) {
    records.widen(bytes + SPARE_BYTES);
    mostAtOnce = bytes;
  }

  @Override
  public boolean isTls() {
    return true;
  }

  @Override
  public int read(ByteBuffer into) throws IOException {
    int count = readRecord(into);
    return count < 0 ? count : count + readAs(Reading.LEAVE, into);
  }

  @Override
  public int readNow(ByteBuffer into) throws IOException {
    return readAs(Reading.LOOK, into);
  }

  private int readAs(Reading reading, ByteBuffer into) throws IOException {
    int start = into.position();
    records.setReading(reading);
    try {
      while (into.hasRemaining() && (wasFull || records.hasRecord()) && readRecord(into) >= 0) {
        // the next record; asking TLS for one that is not there would cost an exception
      }
    } catch (NeedsReadException e) {
      wasFull = false;
    } finally {
      records.setReading(Reading.WAIT);
    }
    return into.position() - start;
  }

  private int readRecord(ByteBuffer into) throws IOException {
    int count = tls.read(into);
    wasFull = !into.hasRemaining();
    return count;
  }

  @Override
  public boolean writeNow(ByteBuffer[] from, int count) throws IOException {
    long bytes = 0;
    for (int i = 0; i < count; i++) {
      bytes += from[i].remaining();
    }
    if (bytes > mostAtOnce || !records.flushNow()) {
      return false;
    }
    int _ = encrypt(from, 0, count);
    return records.flushNow();
  }

  @Override
  public void write(ByteBuffer from) throws IOException {
    write(new ByteBuffer[] {from}, 1);
  }

  /** Also writes what is left of earlier buffers. */
  @Override
  public void write(ByteBuffer[] from, int count) throws IOException {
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
    while (end < count && bytes < mostAtOnce) {
      bytes += from[end++].remaining();
    }
    int excess = Math.max(0, bytes - mostAtOnce);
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
  @Override
  public void close() {
    try {
      tls.close();
    } catch (IOException e) {
      abort();
    }
  }
}
