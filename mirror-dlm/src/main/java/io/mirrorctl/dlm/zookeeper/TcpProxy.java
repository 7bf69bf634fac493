package io.mirrorctl.dlm.zookeeper;

import java.io.IOException;
import java.io.InputStream;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A TCP proxy that injects network faults between a client and a ZooKeeper server. Tests use it to
 * cut a node off from ZooKeeper.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class TcpProxy implements AutoCloseable {
  private static final int PING_XID = -2;
  private static final int XID_OFFSET = 4;
  private static final int BUFFER_BYTES = 1 << 16;

  private enum Fault {
    NONE,
    DROP_NEXT_REQUEST,
    DROP_NEXT_RESPONSE
  }

  private final InetSocketAddress target;
  private final ServerSocket listener;
  private final Set<Socket> sockets = ConcurrentHashMap.newKeySet();
  private final AtomicInteger connections = new AtomicInteger();
  private volatile boolean cut;
  private boolean held;
  private volatile Fault fault = Fault.NONE;

  /** Creates a proxy that listens on a free port and forwards to {@code host:port}. */
  public TcpProxy(String server) {
    this(
        server.substring(0, server.lastIndexOf(':')),
        Integer.parseInt(server.substring(server.lastIndexOf(':') + 1)));
  }

  /**
   * Creates a proxy that listens on a free loopback port. The proxy forwards to the same port
   * number at {@code host}, which is another address of this machine. Use this method for clients
   * that resolve the server's host name themselves.
   */
  public static TcpProxy toSamePortOn(String host) {
    return new TcpProxy(host, 0);
  }

  private TcpProxy(String host, int port) {
    try {
      listener = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    target = new InetSocketAddress(host, port == 0 ? port() : port);
    EmbeddedPasswords.addProxy(connectString(), host + ":" + target.getPort());
    Thread.startVirtualThread(this::accept);
  }

  public int port() {
    return listener.getLocalPort();
  }

  public String connectString() {
    return "127.0.0.1:" + port();
  }

  /** Closes all connections and rejects new ones. */
  public void cut() {
    cut = true;
    closeAll();
  }

  /**
   * Stops forwarding data without closing any connection, so that each side sees the other as
   * unresponsive.
   */
  public synchronized void hold() {
    held = true;
  }

  /** Resumes normal operation after {@link #cut} or {@link #hold}. */
  public synchronized void restore() {
    cut = false;
    held = false;
    notifyAll();
  }

  private synchronized void waitWhileHeld() throws IOException {
    try {
      while (held) {
        wait();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException();
    }
  }

  /**
   * Closes the connection when the client sends its next request, so that the server never receives
   * it. Pings do not count as requests.
   */
  public void dropNextRequest() {
    fault = Fault.DROP_NEXT_REQUEST;
  }

  /**
   * Closes the connection when the server sends its next response, so that the client never
   * receives it. Ping responses do not count.
   */
  public void dropNextResponse() {
    fault = Fault.DROP_NEXT_RESPONSE;
  }

  /** Returns the total number of connections that have been accepted. */
  public int connections() {
    return connections.get();
  }

  /** Returns whether a client is connected through this proxy. */
  public boolean hasConnections() {
    return !sockets.isEmpty();
  }

  private void accept() {
    while (!listener.isClosed()) {
      try {
        Socket client = listener.accept();
        if (cut) {
          client.close();
        } else {
          connect(client);
        }
      } catch (IOException _) {
        // The listener was closed, or the server is unreachable.
      }
    }
  }

  private void connect(Socket client) throws IOException {
    var server = new Socket();
    sockets.add(client);
    sockets.add(server);
    connections.incrementAndGet();
    try {
      server.connect(target);
    } catch (IOException e) {
      close(client, server);
      throw e;
    }
    Thread.startVirtualThread(() -> forward(client, server, Fault.DROP_NEXT_REQUEST));
    Thread.startVirtualThread(() -> forward(server, client, Fault.DROP_NEXT_RESPONSE));
  }

  private void forward(Socket from, Socket to, Fault dropFault) {
    try (InputStream in = from.getInputStream();
        OutputStream out = to.getOutputStream()) {
      byte[] frame = new byte[BUFFER_BYTES];
      while (true) {
        int length = in.read(frame);
        waitWhileHeld();
        if (length < 0 || cut) {
          break;
        }
        if (fault == dropFault && !isPing(frame, length)) {
          fault = Fault.NONE;
          break;
        }
        out.write(frame, 0, length);
        out.flush();
      }
    } catch (IOException _) {
      // One side has closed the connection.
    } finally {
      close(from, to);
    }
  }

  private static boolean isPing(byte[] frame, int length) {
    return length >= 2 * XID_OFFSET && ByteBuffer.wrap(frame).getInt(XID_OFFSET) == PING_XID;
  }

  private void close(Socket... pair) {
    for (Socket socket : pair) {
      sockets.remove(socket);
      try {
        socket.close();
      } catch (IOException _) {
        // The socket is unusable either way.
      }
    }
  }

  private void closeAll() {
    close(sockets.toArray(Socket[]::new));
  }

  @Override
  public void close() {
    EmbeddedPasswords.removeProxy(connectString());
    restore();
    try {
      listener.close();
    } catch (IOException _) {
      // The listener is unusable either way.
    }
    closeAll();
  }
}
