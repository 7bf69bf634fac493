package io.mirrorctl.node.daemon.control;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The server for the control socket. It handles each connection on its own thread. A client that
 * misbehaves or stalls does not affect other clients.
 */
public final class ControlServer implements Closeable {
  private static final System.Logger LOG = System.getLogger(ControlServer.class.getName());
  private static final int MAX_CLIENTS = 128;

  /**
   * The number of connections that the server accepts beyond {@link #MAX_CLIENTS}. These clients
   * only receive an error reply. Any further clients are disconnected without a reply.
   */
  private static final int MAX_REJECTED_CLIENTS = 16;

  private final ControlSocketFile socket;
  private final Service service;
  private final Env env;
  private final Set<ControlConnection> connections = ConcurrentHashMap.newKeySet();
  private volatile boolean closed;

  /** The handler that executes requests. */
  public interface Service {
    Object serve(NodeRequest<?> request, Listener listener)
        throws IOException, InterruptedException;
  }

  /**
   * The receiver of a request's progress reports. If the client has disconnected, the methods throw
   * an exception, which ends the request.
   */
  public interface Listener {
    Listener NO_OP =
        new Listener() {
          @Override
          public void progress(Object value) {}

          @Override
          public void heartbeat() {}
        };

    void progress(Object value) throws IOException;

    /**
     * Sends a heartbeat, which shows the client that the node is alive and detects whether the
     * client is still connected.
     */
    void heartbeat() throws IOException;

    /** Sends a piece of an image, and waits for as long as the client takes to accept it. */
    default void sendPiece(long offset, ByteBuffer data) throws IOException {
      throw new IOException("this client receives no image");
    }

    /** Passes the image that the client sends to a sink, and returns only if it is complete. */
    default void receiveImage(ImageSink sink) throws IOException {
      throw new IOException("this client sends no image");
    }
  }

  public ControlServer(ControlSocketFile socket, Service service, Env env) {
    this.socket = socket;
    this.service = service;
    this.env = env;
  }

  public void start() {
    env.io().execute(() -> socket.acceptAll(env, this::admit));
  }

  private void admit(SocketChannel client) throws IOException {
    if (!socket.isAuthorized(client)) {
      LOG.log(Level.WARNING, "control socket: refused a connection from another user");
      client.close();
      return;
    }
    boolean full = connections.size() >= MAX_CLIENTS;
    if (full) {
      LOG.log(
          Level.WARNING,
          "control socket: refused a client because {0} clients are already connected",
          MAX_CLIENTS);
      if (connections.size() >= MAX_CLIENTS + MAX_REJECTED_CLIENTS) {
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
            .formatted(MAX_CLIENTS));
  }

  /** Stops accepting requests, and aborts any running wait or monitor requests. */
  @Override
  public void close() throws IOException {
    closed = true;
    socket.stopListening();
    connections.forEach(ControlConnection::close);
  }
}
