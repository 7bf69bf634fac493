package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;
import java.nio.ByteBuffer;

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
    try (ClientSocket socket = ClientSocket.connect(uri, deadline)) {
      return new ClientHandshake(socket, uri, config.tls(), deadline).describe().usableBytes();
    } catch (IOException e) {
      throw connectFailure(uri, e);
    }
  }

  /**
   * Returns whether the server has proof that an export has never been written. Servers of earlier
   * releases and of other implementations have none.
   *
   * @throws DeviceException if the server is unreachable
   */
  public static boolean isNeverWritten(NbdUri uri, NbdClientConfig config, Env env)
      throws IOException {
    Deadline deadline = Deadline.in(config.connectTimeout(), env.ticker());
    try (ClientSocket socket = ClientSocket.connect(uri, deadline)) {
      var server = new HandshakeOptionChannel(socket, deadline);
      server.greet();
      server.startTls(config.tls(), uri);
      int option = NbdProtocolConstants.OPT_NEVER_WRITTEN;
      byte[] name = uri.export().getBytes(UTF_8);
      byte[] data = ByteBuffer.allocate(4 + name.length).putInt(name.length).put(name).array();
      boolean proven =
          server.request(option, data).type() == NbdProtocolConstants.REP_NEVER_WRITTEN
              && server.readReply(option).isAck();
      server.abort();
      return proven;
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
    return new DeviceException(
        kind, uri.withoutLocalSocket() + ": " + ServerOutageState.describe(cause), cause);
  }
}
