package io.mirrorctl.nbd.client;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.ReplicaService;
import io.mirrorctl.net.Endpoint;
import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.net.SocketException;
import java.time.Duration;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;

/**
 * A connection that stays in the handshake phase, and carries the requests of a replica to a node
 * of its source.
 *
 * <p>Threading: one thread at a time. After a failure, the connection must be closed.
 */
public final class SourceConnection implements Closeable {

  private static final Duration SILENCE_TIMEOUT = Duration.ofSeconds(60);

  /** The time for the rest of a reply that has begun, which may be large on a slow link. */
  private static final Duration REPLY_TIMEOUT = Duration.ofMinutes(10);

  private final ClientSocket socket;
  private final HandshakeOptionChannel channel;
  private final Env env;

  private SourceConnection(ClientSocket socket, HandshakeOptionChannel channel, Env env) {
    this.socket = socket;
    this.channel = channel;
    this.env = env;
  }

  /**
   * Connects to a node, and checks that it serves the grant. The authority identifies the node,
   * because its address may be translated.
   */
  public static SourceConnection open(Endpoint address, SSLContext tls, Env env)
      throws IOException {
    Deadline deadline = Deadline.in(NbdClientConfig.DEFAULT.connectTimeout(), env.ticker());
    ClientSocket socket = ClientSocket.connect(address, deadline);
    try {
      var channel = new HandshakeOptionChannel(socket, deadline, ReplicaService.MAX_REPLY_BYTES);
      channel.greet();
      if (!channel.requestTls().isAck()) {
        throw new IOException("the server does not support TLS");
      }
      SSLEngine engine = tls.createSSLEngine();
      engine.setUseClientMode(true);
      socket.startTls(engine, deadline);
      var connection = new SourceConnection(socket, channel, env);
      Deadline answer = Deadline.in(SILENCE_TIMEOUT, env.ticker());
      // The server verifies the certificate only after this side's handshake is complete.
      var _ =
          connection.exchange(
              new byte[0],
              _ -> {
                if (answer.isExpired()) {
                  throw new IOException("the node does not answer");
                }
              });
      return connection;
    } catch (EOFException | SocketException | SSLException e) {
      socket.abort();
      throw new IOException("the grant was not accepted (%s)".formatted(e.getMessage()), e);
    } catch (IOException | RuntimeException | Error e) {
      socket.abort();
      throw e;
    }
  }

  /** Sends a request, and returns its result. The batches include the empty keep-alives. */
  public byte[] exchange(byte[] request, ReplicaService.Batches batches) throws IOException {
    channel.setDeadline(Deadline.in(SILENCE_TIMEOUT, env.ticker()));
    channel.sendOption(NbdProtocolConstants.OPT_REPLICATE, request);
    while (true) {
      channel.setDeadline(Deadline.in(SILENCE_TIMEOUT, env.ticker()));
      channel.awaitReply();
      channel.setDeadline(Deadline.in(REPLY_TIMEOUT, env.ticker()));
      HandshakeOptionChannel.Reply reply = channel.readReply(NbdProtocolConstants.OPT_REPLICATE);
      switch (reply.type()) {
        case NbdProtocolConstants.REP_BATCH -> batches.accept(reply.data().array());
        case NbdProtocolConstants.REP_RESULT -> {
          return reply.data().array();
        }
        default -> throw new IOException("the source refuses" + reply.messageSuffix());
      }
    }
  }

  @Override
  public void close() {
    socket.abort();
  }
}
