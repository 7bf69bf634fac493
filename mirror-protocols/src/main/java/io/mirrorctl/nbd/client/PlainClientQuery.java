package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/** Asks a node or a disk server whether it offers TLS, and which of its clients do not use it. */
public final class PlainClientQuery {
  private static final int MAX_REPLIES = 4096;

  /** A server's support for TLS. */
  public enum Support {
    /** The server does not offer TLS. */
    NONE,
    /** The server offers TLS, but cannot list its clients, as in earlier releases. */
    UNREPORTED,
    /** The server accepts clients with and without TLS. */
    OPTIONAL,
    /** The server accepts only clients with TLS. */
    REQUIRED
  }

  /**
   * A server's response.
   *
   * @param plainClients human-readable descriptions of the clients that use an export without TLS
   */
  public record Report(Support support, List<String> plainClients) {}

  private PlainClientQuery() {}

  /**
   * Queries a server over TLS, whatever the scheme of the URI is.
   *
   * @throws IOException if the server is unreachable, or the TLS handshake fails
   */
  public static Report query(NbdUri uri, NbdClientConfig config, Env env) throws IOException {
    config.tls().check(); // Loading TLS is slow, and must not count against the deadline.
    Deadline deadline = Deadline.in(config.connectTimeout(), env.ticker());
    try (ClientSocket socket = ClientSocket.connect(uri.address(), deadline)) {
      var server = new HandshakeOptionChannel(socket, deadline);
      server.greet();
      Report report =
          server.tryTls(config.tls(), uri).isAck()
              ? readReport(server)
              : new Report(Support.NONE, List.of());
      server.abort();
      return report;
    } catch (IOException e) {
      throw NbdExportInfoQuery.connectFailure(uri, e);
    }
  }

  private static Report readReport(HandshakeOptionChannel server) throws IOException {
    int option = NbdProtocolConstants.OPT_PLAIN_CLIENTS;
    server.sendOption(option, new byte[0]);
    Support support = Support.OPTIONAL;
    List<String> clients = new ArrayList<>();
    for (int i = 0; i < MAX_REPLIES; i++) {
      HandshakeOptionChannel.Reply reply = server.readReply(option);
      switch (reply.type()) {
        case NbdProtocolConstants.REP_TLS_ONLY -> support = Support.REQUIRED;
        case NbdProtocolConstants.REP_PLAIN_CLIENT ->
            clients.add(HandshakeOptionChannel.printable(UTF_8.decode(reply.data()).toString()));
        default -> {
          return new Report(reply.isAck() ? support : Support.UNREPORTED, List.copyOf(clients));
        }
      }
    }
    throw new ProtocolViolation("the server lists too many clients");
  }
}
