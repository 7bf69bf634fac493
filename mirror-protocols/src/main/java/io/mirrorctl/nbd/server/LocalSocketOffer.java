package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.server.OptionDataReader.MalformedOptionException;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ListeningSocket;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.PrivateDirectory;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/**
 * The private Unix socket to which a disk server refers the nodes on its own host, so that their
 * data need not be encrypted; see {@link NbdProtocolConstants#OPT_LOCAL_SOCKET}. Connections to the
 * socket belong to the same server as all others, so fencing treats them alike.
 */
final class LocalSocketOffer {
  private static final System.Logger LOG = System.getLogger(LocalSocketOffer.class.getName());

  private LocalSocketOffer() {}

  /**
   * Listens on a socket that is named after the server's first TCP address, which no other server
   * of this host can have. The result is empty if there is no such address, or after a failure.
   */
  static Optional<ListeningSocket> listen(Path directory, List<ListeningSocket> listeners) {
    for (ListeningSocket listener : listeners) {
      if (listener.address() instanceof Endpoint.Tcp address) {
        try {
          PrivateDirectory.create(directory);
          var socket = new Endpoint.Unix(directory.resolve(address.toString()));
          return Optional.of(ListeningSocket.openAll(List.of(socket), List.of()).getFirst());
        } catch (IOException e) {
          LOG.log(
              System.Logger.Level.INFO,
              "nodes on this host use TLS too, because the local socket cannot be created: {0}",
              e.toString());
          break;
        }
      }
    }
    return Optional.empty();
  }

  static void handle(
      NbdServerContext server,
      PeerSocket socket,
      OptionDataReader data,
      NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    int clientPort = data.u16();
    data.requireEnd();
    // With another port, the peer is a proxy, and its client may be on any host.
    if (socket.isOnThisHost() && socket.peerPort() == clientPort) {
      server.localSocket().ifPresent(replies::localSocket);
    }
    replies.ack();
  }
}
