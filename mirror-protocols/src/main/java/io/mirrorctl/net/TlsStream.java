package io.mirrorctl.net;

import io.mirrorctl.net.TlsRecordChannel.ReadMode;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.ClosedChannelException;
import java.util.Arrays;
import java.util.Comparator;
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
 * A transport that encrypts with TLS and transfers many records per system call.
 *
 * <p>Threading: one thread reads and one thread writes.
 */
public final class TlsStream extends BlockingByteStream {
  /** Extra buffer space for record overhead and for responses that TLS generates automatically. */
  private static final int SPARE_BYTES = 16 << 10;

  /** The number of bytes of a long write that are encrypted before they are sent. */
  private static final int BATCH_BYTES = 256 << 10;

  /** The size of an encrypted batch, even if the peer has negotiated the smallest records. */
  private static final int MAX_BUFFER_BYTES = BATCH_BYTES + BATCH_BYTES / 4;

  /**
   * The cipher suite that is used if the peer supports it. It needs a third less CPU time than
   * Java's first choice, AES-256, and is as strong as the key exchange.
   */
  private static final String PREFERRED_SUITE = "TLS_AES_128_GCM_SHA256";

  private final BlockingByteStream plain;
  private final TlsRecordChannel records;
  private final TlsChannel tls;

  /** The maximum number of bytes that {@link #writeNow} accepts. */
  private int maxWriteNowBytes = TlsRecordChannel.BUFFER_BYTES - SPARE_BYTES;

  /**
   * Whether the last read filled its destination buffer. If it did, the TLS layer might still hold
   * the rest of a TLS record. If the buffer was not filled, the TLS layer holds no unread data.
   */
  private boolean lastReadFilledBuffer;

  /** Whether the peer has announced that it sends no more data. */
  private boolean peerClosed;

  private TlsStream(BlockingByteStream plain, TlsRecordChannel records, TlsChannel tls) {
    super(plain.socket());
    this.plain = plain;
    this.records = records;
    this.tls = tls;
    records.markHandshakeComplete();
  }

  /**
   * Performs the handshake as the server.
   *
   * @param context the context that created the engine
   * @throws SSLException if the handshake fails; the peer has been sent the reason, as far as TLS
   *     can express it
   */
  public static TlsStream accept(PeerSocket socket, SSLContext context, SSLEngine engine)
      throws IOException {
    BlockingByteStream plain = plain(socket);
    var records = new TlsRecordChannel(plain, MAX_BUFFER_BYTES);
    ServerTlsChannel.Builder builder =
        ServerTlsChannel.newBuilder(records, context).withEngineFactory(_ -> engine);
    return handshake(plain, engine, records, withHeapBuffers(builder).build());
  }

  /** Performs the handshake as the client; see {@link #accept}. */
  public static TlsStream connect(PeerSocket socket, SSLEngine engine) throws IOException {
    return connect(plain(socket), engine);
  }

  /** Performs the handshake as the client, on top of an unencrypted stream. */
  public static TlsStream connect(BlockingByteStream plain, SSLEngine engine) throws IOException {
    var records = new TlsRecordChannel(plain, MAX_BUFFER_BYTES);
    ClientTlsChannel.Builder builder = ClientTlsChannel.newBuilder(records, engine);
    return handshake(plain, engine, records, withHeapBuffers(builder).build());
  }

  /**
   * Configures the TLS library to use heap buffers. Direct buffers would be unsafe, because the
   * library frees them automatically, even if other code still uses them.
   */
  private static <T extends TlsChannelBuilder<T>> T withHeapBuffers(T builder) {
    return builder
        .withEncryptedBufferAllocator(new HeapBufferAllocator())
        .withPlainBufferAllocator(new HeapBufferAllocator())
        .withReleaseBuffers(false);
  }

  private static TlsStream handshake(
      BlockingByteStream plain, SSLEngine engine, TlsRecordChannel records, TlsChannel channel)
      throws IOException {
    String[] suites = engine.getEnabledCipherSuites();
    Arrays.sort(suites, Comparator.comparing(suite -> !suite.equals(PREFERRED_SUITE)));
    engine.setEnabledCipherSuites(suites);
    try {
      channel.handshake();
    } catch (SSLException e) {
      sendAlert(plain, engine);
      throw e;
    }
    return new TlsStream(plain, records, channel);
  }

  private static void sendAlert(BlockingByteStream plain, SSLEngine engine) {
    try {
      ByteBuffer alert = ByteBuffer.allocate(engine.getSession().getPacketBufferSize());
      engine.wrap(ByteBuffer.allocate(0), alert);
      plain.write(alert.flip());
    } catch (IOException e) {
      // The peer will see the connection close instead.
    }
  }

  /**
   * Enlarges the buffers to fit the given number of bytes. Afterwards, a single read or {@link
   * #writeNow} call can transfer up to {@code bytes} bytes. This method must be called immediately
   * after the handshake.
   */
  public void enlargeBuffers(int bytes) {
    records.enlargeBuffers(bytes + SPARE_BYTES);
    maxWriteNowBytes = bytes;
  }

  @Override
  public boolean isTls() {
    return true;
  }

  @Override
  public int read(ByteBuffer into) throws IOException {
    int count = readRecord(into);
    return count < 0 ? count : count + readInMode(ReadMode.BUFFERED_ONLY, into);
  }

  @Override
  public int readNow(ByteBuffer into) throws IOException {
    return readInMode(ReadMode.POLL_ONCE, into);
  }

  /** Returns whether all data that the peer will ever send has been read. */
  public boolean isAtEndOfStream() {
    return peerClosed || records.isAtEndOfStream();
  }

  /**
   * Returns whether a read might return data, or find the end of the stream, even if nothing more
   * arrives at the socket.
   */
  public boolean mayHaveBufferedInput() throws ProtocolViolation {
    return lastReadFilledBuffer || isAtEndOfStream() || records.hasBufferedRecord();
  }

  private int readInMode(ReadMode mode, ByteBuffer into) throws IOException {
    int start = into.position();
    records.setReadMode(mode);
    try {
      while (into.hasRemaining()
          && (lastReadFilledBuffer || records.hasRecord())
          && readRecord(into) >= 0) {
        // Continue with the next record. Asking TLS for a record that has not arrived would cost an
        // exception.
      }
    } catch (NeedsReadException e) {
      lastReadFilledBuffer = false;
    } finally {
      records.setReadMode(ReadMode.WAIT);
    }
    return into.position() - start;
  }

  private int readRecord(ByteBuffer into) throws IOException {
    int count = tls.read(into);
    peerClosed |= count < 0;
    lastReadFilledBuffer = !into.hasRemaining();
    return count;
  }

  @Override
  public boolean writeNow(ByteBuffer[] from, int count) throws IOException {
    long bytes = 0;
    for (int i = 0; i < count; i++) {
      bytes += from[i].remaining();
    }
    return bytes <= maxWriteNowBytes && writeUntilFull(from, count);
  }

  /**
   * Writes until the socket is full, however long the data is, and returns whether all data has
   * been sent. If not, the caller must call this method again, even if the buffers have been
   * consumed.
   */
  public boolean writeUntilFull(ByteBuffer[] from, int count) throws IOException {
    int first = 0;
    while (records.flushNow()) {
      if (first == count) {
        return true;
      }
      first = encrypt(from, first, count);
    }
    return false;
  }

  @Override
  public void write(ByteBuffer from) throws IOException {
    write(new ByteBuffer[] {from}, 1);
  }

  /** Writes any data that is left over from earlier writes, and then writes the given buffers. */
  @Override
  public void write(ByteBuffer[] from, int count) throws IOException {
    records.flush();
    int first = 0;
    while (first < count) {
      first = encrypt(from, first, count);
      // Flush outside TLS, because the reader cannot proceed while TLS is blocked in a write.
      records.flush();
    }
  }

  /**
   * Encrypts one batch of data, and returns the index in {@code from} at which the next batch
   * starts.
   */
  private int encrypt(ByteBuffer[] from, int first, int count) throws IOException {
    int maxBatchBytes = Math.max(BATCH_BYTES, maxWriteNowBytes);
    int end = first;
    int bytes = 0;
    while (end < count && bytes < maxBatchBytes) {
      bytes += from[end++].remaining();
    }
    int excess = Math.max(0, bytes - maxBatchBytes);
    ByteBuffer last = from[end - 1];
    int limit = last.limit();
    last.limit(limit - excess);
    try {
      if (tls.write(from, first, end - first) < bytes - excess) {
        // The peer has closed the stream. In TLS 1.2 and earlier, that also closes the local side.
        throw new ClosedChannelException();
      }
    } finally {
      last.limit(limit);
    }
    return excess > 0 ? end - 1 : end;
  }

  @Override
  public void abort() {
    plain.abort();
  }

  /** Notifies the peer and closes the stream. Blocks if the peer is slow. */
  @Override
  public void close() {
    try {
      tls.close();
    } catch (IOException e) {
      abort();
    }
  }
}
