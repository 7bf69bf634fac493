package io.mirrorctl.net;

import java.io.IOException;
import java.nio.ByteBuffer;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import tlschannel.ClientTlsChannel;
import tlschannel.HeapBufferAllocator;
import tlschannel.ServerTlsChannel;
import tlschannel.TlsChannel;
import tlschannel.TlsChannelBuilder;

/** Shakes hands over TLS on connected lines. */
public final class TlsLines {
  private TlsLines() {}

  /**
   * As the side that was connected to.
   *
   * @param context that the engine is of
   * @throws SSLException if it does not come to an agreement; the peer has been sent the reason, as
   *     far as TLS can express it
   */
  public static Transport accept(Line line, SSLContext context, SSLEngine engine)
      throws IOException {
    var records = new TlsRecords(line);
    ServerTlsChannel.Builder builder =
        ServerTlsChannel.newBuilder(records, context).withEngineFactory(_ -> engine);
    return shakeHands(line, engine, records, onHeap(builder).build());
  }

  /** As the side that has connected; see {@link #accept}. */
  public static Transport connect(Line line, SSLEngine engine) throws IOException {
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

  private static Transport shakeHands(
      Line line, SSLEngine engine, TlsRecords records, TlsChannel channel) throws IOException {
    try {
      channel.handshake();
    } catch (SSLException e) {
      sendAlert(line, engine);
      throw e;
    }
    return Transport.tls(line, new TlsStream(records, channel));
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
}
