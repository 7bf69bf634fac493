package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.PoolProtocol;
import io.mirrorctl.net.ProtocolViolation;
import java.io.ByteArrayOutputStream;
import java.io.IOException;

/**
 * A connection that stays in the handshake phase, and carries requests to the server of a pool. The
 * default connect timeout limits connecting, and the silence of the server during a request.
 *
 * <p>Threading: one thread at a time. After a failure, the connection must be closed.
 */
final class PoolConnection implements AutoCloseable {
  /** The limit for a reply, which suffices for the listing of more than 20,000 files. */
  private static final int MAX_REPLY_PARTS = 1024;

  private final ClientSocket socket;
  private final HandshakeOptionChannel channel;
  private final Env env;

  private PoolConnection(ClientSocket socket, HandshakeOptionChannel channel, Env env) {
    this.socket = socket;
    this.channel = channel;
    this.env = env;
  }

  static PoolConnection open(NbdUri server, NbdClientTls tls, Env env) throws IOException {
    if (server.tls()) {
      tls.check(); // Loading TLS is slow, and must not count against the deadline.
    }
    Deadline deadline = deadline(env);
    ClientSocket socket = ClientSocket.connect(server.address(), deadline);
    try {
      var channel = new HandshakeOptionChannel(socket, deadline);
      channel.greet();
      channel.startTls(tls, server);
      return new PoolConnection(socket, channel, env);
    } catch (IOException | RuntimeException | Error e) {
      socket.abort();
      throw e;
    }
  }

  private static Deadline deadline(Env env) {
    return Deadline.in(NbdClientConfig.DEFAULT.connectTimeout(), env.ticker());
  }

  /** Sends the text of a request, and returns the text of the reply. */
  String exchange(String request) throws IOException {
    channel.setDeadline(deadline(env));
    channel.sendOption(PoolProtocol.OPT_POOL, request.getBytes(UTF_8));
    var text = new ByteArrayOutputStream();
    for (int parts = 0; parts < MAX_REPLY_PARTS; parts++) {
      HandshakeOptionChannel.Reply reply = channel.readReply(PoolProtocol.OPT_POOL);
      if (reply.type() != PoolProtocol.REP_POOL) {
        if (!reply.isAck()) {
          throw HandshakeOptionChannel.unsupported(
              "the server does not serve a pool" + reply.messageSuffix());
        }
        return text.toString(UTF_8);
      }
      if (!reply.data().hasRemaining()) {
        channel.setDeadline(deadline(env));
      }
      byte[] part = new byte[reply.data().remaining()];
      reply.data().get(part);
      text.writeBytes(part);
    }
    throw new ProtocolViolation("the reply is too long");
  }

  @Override
  public void close() {
    socket.abort();
  }
}
