package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;

/** Queries an export without opening it, so that the server takes no lock for the client. */
public final class NbdExportInfoQuery {
  private NbdExportInfoQuery() {}

  /**
   * Returns the current size of an export.
   *
   * @throws DeviceException if the server is unreachable or does not serve the export
   */
  public static long sizeBytes(NbdUri uri, NbdClientConfig config, Env env) throws IOException {
    Deadline deadline = Deadline.in(config.connectTimeout(), env.ticker());
    try (ClientSocket socket = ClientSocket.connect(uri.address(), deadline)) {
      return new ClientHandshake(socket, uri, config.tls(), deadline).describe().usableBytes();
    } catch (IOException e) {
      throw connectFailure(uri, e);
    }
  }

  /**
   * Wraps the cause of a failed connection attempt in an exception whose message includes the
   * export's address.
   */
  static DeviceException connectFailure(NbdUri uri, IOException cause) {
    IoFailure kind = cause instanceof DeviceException known ? known.failure() : IoFailure.GONE;
    return new DeviceException(kind, uri + ": " + ServerOutageState.describe(cause), cause);
  }
}
