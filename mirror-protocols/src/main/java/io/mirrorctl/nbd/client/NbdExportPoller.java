package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import java.io.Closeable;
import java.io.IOException;
import org.jspecify.annotations.Nullable;

/**
 * Queries an export repeatedly over one connection. The connection stays in the handshake phase, so
 * the server takes no lock for it and does not count it as a client of the export. After a query
 * has failed, the next one opens a new connection.
 *
 * <p>Threading: one thread at a time. An interrupt ends a query.
 */
public final class NbdExportPoller implements Closeable {
  private final NbdUri uri;
  private final NbdClientConfig config;
  private final Env env;
  private @Nullable ClientSocket socket;
  private @Nullable ClientHandshake server;

  public NbdExportPoller(NbdUri uri, NbdClientConfig config, Env env) {
    this.uri = uri;
    this.config = config;
    this.env = env;
  }

  /**
   * Returns the current size of the export.
   *
   * @throws DeviceException if the server is unreachable or does not serve the export
   */
  public long sizeBytes() throws DeviceException {
    Deadline deadline = Deadline.in(config.connectTimeout(), env.ticker());
    try {
      return connect(deadline).pollExport(deadline).usableBytes();
    } catch (IOException e) {
      close();
      throw NbdExportInfoQuery.connectFailure(uri, e);
    }
  }

  /**
   * Makes the server read a sector of the export. Servers of earlier releases read nothing and pass
   * the test.
   *
   * @throws DeviceException if the server is unreachable or the read fails
   */
  public void testRead() throws DeviceException {
    Deadline deadline = Deadline.in(config.connectTimeout(), env.ticker());
    try {
      connect(deadline).testRead(deadline);
    } catch (IOException e) {
      close();
      throw NbdExportInfoQuery.connectFailure(uri, e);
    }
  }

  private ClientHandshake connect(Deadline deadline) throws IOException {
    if (server == null) {
      socket = ClientSocket.connect(uri, deadline);
      server = new ClientHandshake(socket, uri, config.tls(), deadline);
    }
    return server;
  }

  @Override
  public void close() {
    if (socket != null) {
      socket.close();
    }
    socket = null;
    server = null;
  }
}
