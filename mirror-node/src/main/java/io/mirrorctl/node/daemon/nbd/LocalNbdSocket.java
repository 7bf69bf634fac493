package io.mirrorctl.node.daemon.nbd;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.PrivateDirectory;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The Unix domain socket through which attachments reach the node on their own host. The socket is
 * created next to the control socket. Like the control socket, this socket is accessible only to
 * the node's user and root, so it needs no TLS.
 */
public final class LocalNbdSocket implements Closeable {
  private static final System.Logger LOG = System.getLogger(LocalNbdSocket.class.getName());

  private volatile Optional<NbdServer> server = Optional.empty();
  private @Nullable Path directory;

  LocalNbdSocket() {}

  /** Returns the path of the socket of the node that has the given control socket. */
  public static Path pathFor(Path controlSocket) {
    return controlSocket.resolveSibling(controlSocket.getFileName() + ".d").resolve("nbd");
  }

  /** Starts listening. Attachments can also use the NBD addresses, so a failure is only logged. */
  synchronized void open(Path controlSocket, NbdExports exports, Env env) {
    Path socket = pathFor(controlSocket);
    Path path = requireNonNull(socket.getParent());
    try {
      PrivateDirectory.create(path);
      directory = path;
      server = Optional.of(NbdServer.start(serverConfig(socket), exports, env));
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot create the local NBD socket ({0}); attachments can reach this node only at an"
              + " address that --nbd specifies",
          e.getMessage());
    }
  }

  /** Each attachment holds two connections: one for its I/O, and one to poll the node. */
  static NbdServerConfig serverConfig(Path socket) {
    var usual = NbdServerConfig.on(new Endpoint.Unix(socket));
    return usual.withLimits(
        2 * usual.connections(),
        usual.requestsPerConnection(),
        usual.threads(),
        usual.inFlightBytes());
  }

  List<Endpoint> addresses() {
    return server.map(NbdServer::addresses).orElse(List.of());
  }

  @Override
  public synchronized void close() throws IOException {
    if (server.isPresent()) {
      server.get().close();
    }
    if (directory != null) {
      boolean _ = directory.toFile().delete();
    }
  }
}
