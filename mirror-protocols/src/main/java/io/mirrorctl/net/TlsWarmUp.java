package io.mirrorctl.net;

import java.nio.ByteBuffer;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;

/**
 * A TLS handshake that is performed in memory, once per process, to load the TLS classes. Java's
 * first handshake spends about a second of CPU time on loading classes. On a busy host, this class
 * loading would use up the handshake timeout of the first real connection.
 */
final class TlsWarmUp {
  /** An upper bound on the number of TLS records that a handshake needs in each direction. */
  private static final int MAX_RECORDS = 16;

  private static final int BUFFER_BYTES = 128 << 10;
  private static final AtomicBoolean STARTED = new AtomicBoolean();

  private TlsWarmUp() {}

  /**
   * Runs an in-memory handshake between two TLS engines that use the given context. Only the first
   * call has an effect. The handshake may stop early if the context's certificates do not allow it
   * to complete.
   */
  static void runOnce(SSLContext context) {
    if (STARTED.getAndSet(true)) {
      return;
    }
    SSLEngine client = context.createSSLEngine();
    client.setUseClientMode(true);
    SSLEngine server = context.createSSLEngine();
    server.setUseClientMode(false);
    server.setWantClientAuth(true);
    ByteBuffer toServer = ByteBuffer.allocate(BUFFER_BYTES);
    ByteBuffer toClient = ByteBuffer.allocate(BUFFER_BYTES);
    try {
      for (int i = 0; i < MAX_RECORDS; i++) {
        transfer(client, toServer, server);
        transfer(server, toClient, client);
      }
    } catch (SSLException e) {
      // A context need not trust its own certificate. Most of the classes are loaded by now.
    }
  }

  private static void transfer(SSLEngine from, ByteBuffer wire, SSLEngine to) throws SSLException {
    from.wrap(ByteBuffer.allocate(0), wire);
    to.unwrap(wire.flip(), ByteBuffer.allocate(to.getSession().getApplicationBufferSize()));
    wire.compact();
    for (Runnable task = to.getDelegatedTask(); task != null; task = to.getDelegatedTask()) {
      task.run();
    }
  }
}
