package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import com.google.common.base.Strings;
import com.google.common.net.HostAndPort;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.status.HttpConnection.Response;
import io.netty.bootstrap.ServerBootstrap;
import io.netty.channel.Channel;
import io.netty.channel.ChannelFuture;
import io.netty.channel.ChannelInitializer;
import io.netty.channel.ChannelOption;
import io.netty.channel.EventLoopGroup;
import io.netty.channel.ServerChannelRecvByteBufAllocator;
import io.netty.channel.nio.NioEventLoopGroup;
import io.netty.channel.socket.SocketChannel;
import io.netty.channel.socket.nio.NioServerSocketChannel;
import io.netty.handler.codec.http.HttpMethod;
import io.netty.handler.codec.http.HttpRequest;
import io.prometheus.metrics.expositionformats.PrometheusTextFormatWriter;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;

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
 * <p>While more than {@value #MAX_CONNECTIONS} connections are open, the server accepts no others,
 * and makes room by closing the oldest one that is waiting for its client. Idle or streaming
 * clients can therefore neither lock out other clients nor use up the file descriptors. The JDK's
 * own HTTP server can only reject new connections, at a limit that applies to the whole JVM. A
 * client has {@value #CLIENT_TIMEOUT_SECONDS} s after connecting to send its request, and the same
 * time to read the response.
 *
 * <p>Threading: thread-safe; the event loop and each response run on threads from {@link Env#io}.
 */
public final class HttpEndpoint implements Closeable {
  static final int MAX_CONNECTIONS = 32;
  static final int CLIENT_TIMEOUT_SECONDS = 10;

  private static final int BACKLOG = 64;
  private static final Response NOT_FOUND =
      Response.text(404, "the available paths are /metrics, /health and /ready");

  /** At this interval, all connections can be replaced within one grace period. */
  private static final long EVICTION_INTERVAL_MILLIS =
      HttpConnection.REQUEST_GRACE_MILLIS / MAX_CONNECTIONS;

  private final EventLoopGroup loop;
  private final HttpAddress address;
  private volatile Source source;
  private final Env env;

  /** The open connections, oldest first. Only the event loop uses this set. */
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

  private HttpEndpoint(HttpAddress wanted, Source source, Env env) throws IOException {
    this.source = source;
    this.env = env;
    InetAddress host = InetAddress.getByName(wanted.host());
    loop = new NioEventLoopGroup(1, env.io());
    ChannelFuture bound =
        new ServerBootstrap()
            .group(loop)
            .channel(NioServerSocketChannel.class)
            .option(ChannelOption.SO_BACKLOG, BACKLOG)
            // Netty would accept 16 connections before it admits the first.
            .option(
                ChannelOption.RCVBUF_ALLOCATOR,
                new ServerChannelRecvByteBufAllocator().maxMessagesPerRead(1))
            .childHandler(
                new ChannelInitializer<SocketChannel>() {
                  @Override
                  protected void initChannel(SocketChannel channel) {
                    admit(channel, wanted.host(), host.isLoopbackAddress());
                  }
                })
            .bind(host, wanted.port())
            .awaitUninterruptibly();
    if (!bound.isSuccess()) {
      close();
      throw new IOException(bound.cause().getMessage(), bound.cause());
    }
    int port = ((InetSocketAddress) bound.channel().localAddress()).getPort();
    address = new HttpAddress(wanted.host(), port);
  }

  /** Starts the server, which is listening when this method returns. */
  public static HttpEndpoint start(HttpAddress address, Source source, Env env) throws IOException {
    try {
      return new HttpEndpoint(address, source, env);
    } catch (IOException e) {
      throw new IOException(
          "cannot listen on %s for HTTP: %s; give another address with --http"
              .formatted(address, e.getMessage()),
          e);
    }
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

  private void admit(SocketChannel channel, String name, boolean loopback) {
    Optional<HttpAddress> local =
        loopback
            ? Optional.of(new HttpAddress(name, channel.localAddress().getPort()))
            : Optional.empty();
    var connection = new HttpConnection(channel, request -> route(request, source, local), env);
    connections.add(connection);
    var _ = channel.closeFuture().addListener(_ -> connections.remove(connection));
    if (connections.size() > MAX_CONNECTIONS) {
      channel.parent().config().setAutoRead(false);
      loop.execute(() -> makeRoom(channel.parent()));
    }
  }

  /**
   * Closes idle connections until there is room, and then resumes accepting. The event loop reads
   * its sockets between the time {@code now} and the eviction, so a request that has arrived is
   * answered even if the server has been too busy to read it.
   */
  private void makeRoom(Channel listener) {
    if (connections.size() <= MAX_CONNECTIONS) {
      listener.config().setAutoRead(true);
      return;
    }
    long now = env.millis();
    Runnable evict =
        () -> {
          connections.stream()
              .filter(
                  connection -> connections.size() > MAX_CONNECTIONS && connection.isIdleAt(now))
              .findFirst()
              .ifPresent(HttpConnection::close);
          makeRoom(listener);
        };
    var _ = loop.schedule(evict, EVICTION_INTERVAL_MILLIS, TimeUnit.MILLISECONDS);
  }

  /**
   * Returns the response to a request.
   *
   * @param local the server's address if it serves only this host
   */
  static Response route(HttpRequest request, Source source, Optional<HttpAddress> local)
      throws IOException {
    if (request.decoderResult().isFailure()) {
      return Response.text(400, "the request is not valid HTTP/1.1, or is too large");
    }
    String path;
    try {
      path = Strings.nullToEmpty(new URI(request.uri()).getPath());
    } catch (URISyntaxException e) {
      return Response.text(400, "invalid request path");
    }
    if (local.isPresent() && !isAddressedTo(local.get().host(), header(request, "Host"))) {
      return Response.text(
          400,
          "the Host header names another host, and this endpoint is for local clients; use http://%s/"
              .formatted(local.get()));
    }
    if (!request.method().equals(HttpMethod.GET) && !request.method().equals(HttpMethod.HEAD)) {
      Response refused =
          Response.text(405, "only GET and HEAD are supported; this endpoint is read-only");
      return Response.of(
          refused.status(), refused.contentType(), refused.body(), Map.of("Allow", "GET, HEAD"));
    }
    return switch (path) {
      case "/metrics" -> metrics(source);
      case "/health" -> health(source.health());
      case "/ready" -> {
        List<String> reasons = source.notReadyReasons();
        yield reasons.isEmpty()
            ? Response.text(200, "ready")
            : Response.text(503, String.join("\n", reasons));
      }
      default ->
          source
              .statusFeed()
              .flatMap(feed -> statusPage(path, header(request, "Accept"), feed))
              .orElse(NOT_FOUND);
    };
  }

  private static String header(HttpRequest request, String name) {
    return String.join(",", request.headers().getAll(name));
  }

  /**
   * Returns whether a Host header has an IP address, {@code localhost} or the given name. Browsers
   * always send that header, so a request without one passes too.
   */
  private static boolean isAddressedTo(String name, String host) {
    try {
      String target = HostAndPort.fromString(host).getHost();
      return host.isEmpty()
          || InetAddresses.isInetAddress(target)
          || target.equalsIgnoreCase("localhost")
          || target.equalsIgnoreCase(name);
    } catch (IllegalArgumentException e) {
      return false;
    }
  }

  /**
   * Serves the status page and its event stream. A client that requests {@code /} and does not
   * accept HTML gets a 404, as in earlier releases.
   */
  private static Optional<Response> statusPage(String path, String accept, StatusPageFeed feed) {
    return switch (path) {
      case "/" ->
          accept.contains("text/html") || accept.contains("*/*")
              ? Optional.of(feed.page())
              : Optional.empty();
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

  private static Response metrics(Source source) throws IOException {
    var body = new ByteArrayOutputStream();
    PrometheusTextFormatWriter.create().write(body, source.metrics());
    return Response.of(
        200, PrometheusTextFormatWriter.CONTENT_TYPE, body.toString(UTF_8), Map.of());
  }

  /** Closes all connections. The port is free when this method returns. */
  @Override
  public void close() {
    var _ = loop.shutdownGracefully(0, 0, TimeUnit.SECONDS).awaitUninterruptibly();
  }
}
