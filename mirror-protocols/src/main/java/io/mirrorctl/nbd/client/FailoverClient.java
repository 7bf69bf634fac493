package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.HandshakeOptionChannel.Reply;
import io.mirrorctl.nbd.failover.FailoverCodec;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverService;
import io.mirrorctl.net.ProtocolViolation;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * The client of one node's failover records. It keeps one connection open in the handshake phase,
 * and opens further ones while that is busy.
 *
 * <p>Threading: thread-safe.
 */
public final class FailoverClient implements FailoverService, Closeable {
  private static final int OPTION = NbdProtocolConstants.OPT_FAILOVER;
  private static final int MAX_REPLY_BYTES = 16 << 20;

  private record Connection(ClientSocket socket, HandshakeOptionChannel server) {}

  private record Message(String json, int requests) {}

  private final NbdUri node;
  private final NbdClientConfig config;
  private final Env env;
  private final AtomicReference<@Nullable Connection> idle = new AtomicReference<>();
  private volatile boolean closed;

  /** Creates a client, which connects on first use. The URI's export is ignored. */
  public FailoverClient(NbdUri node, NbdClientConfig config, Env env) {
    this.node = node;
    this.config = config;
    this.env = env;
  }

  /**
   * Returns whether the node supports failover, which nodes of earlier releases and nodes outside a
   * cluster do not. This method blocks.
   *
   * @throws IOException if the node cannot be reached
   */
  public boolean isSupported() throws IOException {
    try {
      Connection connection = connect(newDeadline());
      try {
        return connection.server().request(OPTION).isAck();
      } finally {
        connection.socket().abort();
      }
    } catch (IOException e) {
      throw NbdExportInfoQuery.connectFailure(node, e);
    }
  }

  @Override
  public CompletableFuture<List<FailoverReply>> execute(List<FailoverRequest> requests) {
    return Await.start(
        env::ioWhenPossible,
        () -> {
          try {
            return call(requests);
          } catch (IOException e) {
            throw NbdExportInfoQuery.connectFailure(node, e);
          }
        });
  }

  private List<FailoverReply> call(List<FailoverRequest> requests) throws IOException {
    // The first encoding loads many classes, which must not use up the time of the node.
    var message =
        new Message(FailoverCodec.encode(new FailoverCodec.Requests(requests)), requests.size());
    Deadline deadline = newDeadline();
    Connection kept = idle.getAndSet(null);
    if (kept != null) {
      try {
        return call(kept, message, deadline);
      } catch (IOException e) {
        // The node may have restarted since the last request.
        if (deadline.isExpired()) {
          throw e;
        }
      }
    }
    return call(connect(deadline), message, deadline);
  }

  private List<FailoverReply> call(Connection connection, Message message, Deadline deadline)
      throws IOException {
    boolean kept = false;
    try {
      connection.server().setDeadline(deadline);
      List<FailoverReply> replies = exchange(connection.server(), message);
      kept = idle.compareAndSet(null, connection);
      return replies;
    } finally {
      if (!kept) {
        connection.socket().abort();
      } else if (closed) {
        close();
      }
    }
  }

  private static List<FailoverReply> exchange(HandshakeOptionChannel server, Message message)
      throws IOException {
    var text = new ByteArrayOutputStream();
    Reply reply = server.request(OPTION, message.json().getBytes(UTF_8));
    while (reply.type() == NbdProtocolConstants.REP_FAILOVER) {
      if (!reply.data().hasRemaining() || text.size() > MAX_REPLY_BYTES) {
        throw new ProtocolViolation("the reply to a failover request has an invalid length");
      }
      text.writeBytes(reply.data().array());
      reply = server.readReply(OPTION);
    }
    if (!reply.isAck()) {
      throw reply.type() == NbdProtocolConstants.REP_ERR_UNSUP
          ? HandshakeOptionChannel.unsupported(NbdProtocolConstants.NO_FAILOVER_SUPPORT)
          : reply.toException(IoFailure.OTHER, "the node rejected a failover request");
    }
    List<FailoverReply> replies =
        FailoverCodec.decode(text.toString(UTF_8), FailoverCodec.Replies.class).replies();
    if (replies.size() != message.requests()) {
      throw new ProtocolViolation(
          "received %d replies to %d failover requests"
              .formatted(replies.size(), message.requests()));
    }
    return replies;
  }

  /** The client waits slightly longer than the node, so that it receives the node's explanation. */
  private Deadline newDeadline() {
    return Deadline.in(Timeouts.FAILOVER_REQUEST.plusSeconds(1), env.ticker());
  }

  private Connection connect(Deadline deadline) throws IOException {
    ClientSocket socket = ClientSocket.connect(node, deadline);
    try {
      var server = new HandshakeOptionChannel(socket, deadline);
      server.greet();
      server.startTls(config.tls(), node);
      return new Connection(socket, server);
    } catch (IOException | RuntimeException e) {
      socket.abort();
      throw e;
    }
  }

  /** Closes the idle connection. Requests in flight close their connections when they end. */
  @Override
  public void close() {
    closed = true;
    Connection kept = idle.getAndSet(null);
    if (kept != null) {
      kept.socket().abort();
    }
  }
}
