package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ListeningSocket;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.status.HttpConnection.Response;
import io.prometheus.metrics.expositionformats.PrometheusTextFormatWriter;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A read-only HTTP server that reports the status of a process. The path {@code /metrics} serves
 * Prometheus metrics, and {@code /} serves a status page for browsers. The path {@code /health}
 * shows that the process responds. The path {@code /ready} shows whether the process is doing
 * everything that it is configured to do.
 *
 * <p>On a loopback address, the server refuses requests for other host names. Otherwise, any web
 * site could read the status through a browser on this host, by resolving its own name to that
 * address (DNS rebinding).
 *
 * <p>At most {@value #MAX_CONNECTIONS} connections are open at a time. At the connection limit, the
 * server makes room by closing the oldest connection that is waiting for its client. Idle or
 * streaming clients therefore cannot lock out other clients. In contrast, the JDK's own HTTP server
 * can only reject new connections at its limit. A client has {@value #CLIENT_TIMEOUT_SECONDS} s
 * after connecting to send its request, and the same time to read the response.
 *
 * <p>Threading: thread-safe; each connection runs on its own thread from {@link Env#io}.
 */
public final class HttpEndpoint implements Closeable {
  static final int MAX_CONNECTIONS = 32;
  static final int CLIENT_TIMEOUT_SECONDS = 10;

  private static final System.Logger LOG = System.getLogger(HttpEndpoint.class.getName());
  private static final int BACKLOG = 64;
  private static final Response NOT_FOUND =
      Response.text(404, "the available paths are /metrics, /health and /ready");

  /**
   * The minimum time that a connection must have been open before the server can close it to make
   * room for another. Until then, the client's request might still be in transit.
   */
  private static final long EVICTION_GRACE_MILLIS = 100;

  private final HttpAddress address;
  private final boolean loopback;
  private final ListeningSocket listener;
  private volatile Source source;
  private final Env env;

  private final ReentrantLock lock = new ReentrantLock();
  private final Condition connectionClosed = lock.newCondition();

  /** The open connections, oldest first. */
  @GuardedBy("lock")
  private final Set<HttpConnection> connections = new LinkedHashSet<>();

  /** The source of the data that the endpoint reports. */
  interface Source {
    MetricSnapshots metrics();

    /** Returns the current problems without blocking. */
    Health health();

    /** Returns the reasons why the process is not ready; empty if it is ready. */
    List<String> notReadyReasons();

    /** Returns the feed for the status page at {@code /}, or empty if there is no page. */
    default Optional<StatusPageFeed> statusFeed() {
      return Optional.empty();
    }
  }

  private HttpEndpoint(
      HttpAddress address, boolean loopback, ListeningSocket listener, Source source, Env env) {
    this.address = address;
    this.loopback = loopback;
    this.listener = listener;
    this.source = source;
    this.env = env;
  }

  /** Starts the server, which is listening when this method returns. */
  public static HttpEndpoint start(HttpAddress address, Source source, Env env) throws IOException {
    ServerSocketChannel socket = ServerSocketChannel.open();
    try {
      socket.bind(
          new InetSocketAddress(InetAddress.getByName(address.host()), address.port()), BACKLOG);
    } catch (IOException e) {
      socket.close();
      throw new IOException(
          "cannot listen on %s for HTTP: %s; give another address with --http"
              .formatted(address, e.getMessage()),
          e);
    }
    var bound = new HttpAddress(address.host(), socket.socket().getLocalPort());
    ListeningSocket listener =
        ListeningSocket.of(socket, new Endpoint.Tcp(bound.host(), bound.port()));
    boolean loopback = socket.socket().getInetAddress().isLoopbackAddress();
    var endpoint = new HttpEndpoint(bound, loopback, listener, source, env);
    env.io().execute(() -> listener.acceptAll("http", env, endpoint::admit));
    return endpoint;
  }

  /** Replaces the source of the reported data. */
  public void setSource(Source next) {
    source = next;
  }

  /**
   * Returns the listening address, including the port number if the operating system assigned it.
   */
  public HttpAddress address() {
    return address;
  }

  private void admit(SocketChannel socket) {
    var connection = new HttpConnection(socket.socket(), env);
    lock.lock();
    try {
      makeRoom();
      connections.add(connection);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      connection.close();
      return;
    } finally {
      lock.unlock();
    }
    try {
      env.io()
          .execute(() -> {
            try {
              connection.serve(this::route);
            } finally {
              onConnectionClosed(connection);
            }
          });
    } catch (RuntimeException | OutOfMemoryError e) {
      connection.close();
      onConnectionClosed(connection);
      throw e;
    }
    if (!listener.isOpen()) {
      connection.close();
    }
  }

  @GuardedBy("lock")
  private void makeRoom() throws InterruptedException {
    while (connections.size() >= MAX_CONNECTIONS && listener.isOpen()) {
      long now = env.millis();
      Optional<HttpConnection> oldest =
          connections.stream()
              .filter(HttpConnection::isWaitingForClient)
              .filter(connection -> now - connection.acceptedMillis() >= EVICTION_GRACE_MILLIS)
              .findFirst();
      if (oldest.isPresent()) {
        oldest.get().close();
        connections.remove(oldest.get());
      } else {
        var _ = connectionClosed.await(EVICTION_GRACE_MILLIS / 10, TimeUnit.MILLISECONDS);
      }
    }
  }

  private void onConnectionClosed(HttpConnection connection) {
    lock.lock();
    try {
      connections.remove(connection);
      connectionClosed.signalAll();
    } finally {
      lock.unlock();
    }
  }

  private Response route(HttpRequest request) throws IOException {
    if (loopback && !request.isAddressedTo(address.host())) {
      return Response.text(
          400,
          "the Host header names another host, and this endpoint is for local clients; use http://%s/"
              .formatted(address));
    }
    if (!request.method().equals("GET") && !request.method().equals("HEAD")) {
      Response refused =
          Response.text(405, "only GET and HEAD are supported; this endpoint is read-only");
      return Response.of(
          refused.status(), refused.contentType(), refused.body(), Map.of("Allow", "GET, HEAD"));
    }
    return switch (request.path()) {
      case "/metrics" -> metrics();
      case "/health" -> health(source.health());
      case "/ready" -> {
        List<String> reasons = source.notReadyReasons();
        yield reasons.isEmpty()
            ? Response.text(200, "ready")
            : Response.text(503, String.join("\n", reasons));
      }
      default -> source.statusFeed().flatMap(feed -> statusPage(request, feed)).orElse(NOT_FOUND);
    };
  }

  /**
   * Serves the status page and its event stream. A client that requests {@code /} and does not
   * accept HTML gets a 404, as in earlier releases.
   */
  private static Optional<Response> statusPage(HttpRequest request, StatusPageFeed feed) {
    return switch (request.path()) {
      case "/" -> request.acceptsHtml() ? Optional.of(feed.page()) : Optional.empty();
      case "/live" -> Optional.of(feed.eventStream());
      default -> Optional.empty();
    };
  }

  /**
   * Returns the response for {@code /health}. The HTTP status is always 200, because a liveness
   * probe must not restart a node just because a disk has failed.
   */
  private static Response health(Health health) {
    List<String> lines = new ArrayList<>(List.of(health.status()));
    health.problems().forEach(problem -> lines.add(problem.severity() + " " + problem.text()));
    health.stale().forEach(reason -> lines.add("note " + reason));
    return Response.text(
        200, lines.stream().map(TerminalTextEscaper::escape).collect(joining("\n")));
  }

  private Response metrics() throws IOException {
    var body = new ByteArrayOutputStream();
    PrometheusTextFormatWriter.create().write(body, source.metrics());
    return Response.of(
        200, PrometheusTextFormatWriter.CONTENT_TYPE, body.toString(UTF_8), Map.of());
  }

  @Override
  public void close() {
    try {
      listener.close();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "http: {0}", e.getMessage());
    }
    lock.lock();
    try {
      connections.forEach(HttpConnection::close);
      connectionClosed.signalAll();
    } finally {
      lock.unlock();
    }
  }
}
