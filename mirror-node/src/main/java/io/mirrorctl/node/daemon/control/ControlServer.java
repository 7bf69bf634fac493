package io.mirrorctl.node.daemon.control;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.channels.SocketChannel;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Answers the requests that come over the control socket, each connection by a thread of its own.
 * What one client sends or leaves undone has no effect on another.
 */
public final class ControlServer implements Closeable {
  private static final System.Logger LOG = System.getLogger(ControlServer.class.getName());
  private static final int MOST_CLIENTS = 128;

  /** How many excess clients at a time get a refusal; others are just disconnected. */
  private static final int MOST_TURNED_AWAY = 16;

  private final ControlSocket socket;
  private final Service service;
  private final Env env;
  private final Set<ControlConnection> connections = ConcurrentHashMap.newKeySet();
  private volatile boolean closed;

  /** Does what is asked. */
  public interface Service {
    Object serve(NodeRequest<?> request, Listener listener)
        throws IOException, InterruptedException;
  }

  /** Where progress goes. It throws if nobody is there any more, and the request ends then. */
  public interface Listener {
    Listener NOBODY =
        new Listener() {
          @Override
          public void progress(Object value) {}

          @Override
          public void heartbeat() {}
        };

    void progress(Object value) throws IOException;

    /** Only shows that the node lives, and finds out whether the client does. */
    void heartbeat() throws IOException;
  }

  public ControlServer(ControlSocket socket, Service service, Env env) {
    this.socket = socket;
    this.service = service;
    this.env = env;
  }

  public void start() {
    env.io().execute(() -> socket.acceptAll(env, this::admit));
  }

  private void admit(SocketChannel client) throws IOException {
    if (!socket.isForUs(client)) {
      LOG.log(Level.WARNING, "control socket: refused a client of another user");
      client.close();
      return;
    }
    boolean full = connections.size() >= MOST_CLIENTS;
    if (full) {
      LOG.log(
          Level.WARNING,
          "control socket: refused a client because {0} are already connected",
          MOST_CLIENTS);
      if (connections.size() >= MOST_CLIENTS + MOST_TURNED_AWAY) {
        client.close();
        return;
      }
    }
    ControlConnection connection =
        new ControlConnection(client, full ? ControlServer::refuse : service, env);
    connections.add(connection);
    try {
      env.io()
          .execute(() -> {
            try {
              connection.run();
            } finally {
              connections.remove(connection);
            }
          });
    } catch (RuntimeException | OutOfMemoryError e) {
      connection.close();
      connections.remove(connection);
      throw e;
    }
    if (closed) {
      connection.close();
    }
  }

  private static Object refuse(NodeRequest<?> request, Listener listener) throws IOException {
    throw ArrayException.failed(
        ("the node is already running its limit of %d commands at a time; try again when"
                + " some have finished")
            .formatted(MOST_CLIENTS));
  }

  /** Takes no more requests, and breaks those off that only wait or watch. */
  @Override
  public void close() throws IOException {
    closed = true;
    socket.stopListening();
    connections.forEach(ControlConnection::close);
  }
}
