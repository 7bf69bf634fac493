package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.env.Env;
import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.SimpleChannelInboundHandler;
import io.netty.channel.socket.SocketChannel;
import io.netty.handler.codec.http.DefaultHttpResponse;
import io.netty.handler.codec.http.HttpMethod;
import io.netty.handler.codec.http.HttpRequest;
import io.netty.handler.codec.http.HttpRequestDecoder;
import io.netty.handler.codec.http.HttpResponseEncoder;
import io.netty.handler.codec.http.HttpResponseStatus;
import io.netty.handler.codec.http.HttpVersion;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;

/**
 * One client connection of an {@link HttpEndpoint}. A connection carries one request and one
 * response. The response may be a stream that lasts for as long as the client stays connected.
 *
 * <p>Threading: the event loop reads the request, and a thread from {@link Env#io} responds.
 */
final class HttpConnection extends SimpleChannelInboundHandler<HttpRequest> {
  /** The time for which a request might still be in transit after the client has connected. */
  static final long REQUEST_GRACE_MILLIS = 100;

  /** The time after which a connection counts as idle if the client has not read the response. */
  private static final long READ_GRACE_MILLIS = 1_000;

  /** The maximum size of a request line, and of a header. */
  private static final int MAX_BYTES = 16 << 10;

  private static final System.Logger LOG = System.getLogger(HttpConnection.class.getName());

  private final SocketChannel channel;
  private final RequestHandler handler;
  private final Env env;
  private volatile Future<?> timeout;
  private volatile long idleFromMillis;

  /** Starts to serve a channel that has not read anything yet. */
  HttpConnection(SocketChannel channel, RequestHandler handler, Env env) {
    this.channel = channel;
    this.handler = handler;
    this.env = env;
    idleFromMillis = env.millis() + REQUEST_GRACE_MILLIS;
    timeout = scheduleTimeout();
    channel.pipeline().addLast(newDecoder(), new HttpResponseEncoder(), this);
  }

  static HttpRequestDecoder newDecoder() {
    return new HttpRequestDecoder(MAX_BYTES, MAX_BYTES, MAX_BYTES);
  }

  /**
   * An HTTP response.
   *
   * @param headers the headers in addition to the standard ones
   * @param bodyStream the stream that follows the body
   */
  record Response(
      int status,
      String contentType,
      String body,
      Map<String, String> headers,
      Optional<ResponseStream> bodyStream) {
    private static final String TEXT = "text/plain; charset=utf-8";

    static Response of(int status, String contentType, String body, Map<String, String> headers) {
      return new Response(status, contentType, body, headers, Optional.empty());
    }

    static Response text(int status, String text) {
      return of(status, TEXT, text + "\n", Map.of());
    }
  }

  /** A stream of text that continues for as long as the client stays connected. */
  @FunctionalInterface
  interface ResponseStream {
    /** Waits for the next part of the streamed response and returns it. */
    String next() throws InterruptedException;
  }

  /** Produces the response to a request, which may be malformed. It may block. */
  interface RequestHandler {
    Response handle(HttpRequest request) throws IOException;
  }

  /**
   * Returns whether the server was only waiting for the client at the given time: for the rest of
   * its request, for it to read the response, or for it to disconnect.
   */
  boolean isIdleAt(long millis) {
    return millis >= idleFromMillis;
  }

  @Override
  protected void channelRead0(ChannelHandlerContext context, HttpRequest request) {
    timeout.cancel(false);
    idleFromMillis = Long.MAX_VALUE;
    // Reading the end of the input would close the channel before the response.
    channel.config().setAutoRead(false);
    context.pipeline().remove(HttpRequestDecoder.class);
    env.io().execute(() -> serve(request));
  }

  private void serve(HttpRequest request) {
    try {
      respond(handler.handle(request), !request.method().equals(HttpMethod.HEAD));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      close();
    } catch (IOException | RuntimeException | Error e) {
      fail(e);
    }
  }

  private void respond(Response response, boolean withBody) throws InterruptedException {
    ByteBuf body = bytes(response.body());
    var head =
        new DefaultHttpResponse(
            HttpVersion.HTTP_1_1, HttpResponseStatus.valueOf(response.status()));
    head.headers().set("Content-Type", response.contentType()).set("Connection", "close");
    response.headers().forEach(head.headers()::set);
    if (response.bodyStream().isEmpty()) {
      head.headers().setInt("Content-Length", body.readableBytes());
    }
    idleFromMillis = env.millis() + READ_GRACE_MILLIS;
    var _ = channel.write(head);
    send(withBody ? body : Unpooled.EMPTY_BUFFER);
    idleFromMillis = env.millis() + REQUEST_GRACE_MILLIS;
    while (withBody && response.bodyStream().isPresent() && channel.isActive()) {
      send(bytes(response.bodyStream().get().next()));
    }
    // Closing a socket with unread input would make the client lose the response.
    var _ = channel.shutdownOutput();
    channel.config().setAutoRead(true);
  }

  private static ByteBuf bytes(String text) {
    return Unpooled.wrappedBuffer(text.getBytes(UTF_8));
  }

  /** Waits until the data is sent. A failure or the client's timeout closes the channel. */
  private void send(ByteBuf data) throws InterruptedException {
    timeout.cancel(false);
    timeout = scheduleTimeout();
    if (!channel.writeAndFlush(data).await().isSuccess()) {
      close();
    }
  }

  private Future<?> scheduleTimeout() {
    return env.after(Duration.ofSeconds(HttpEndpoint.CLIENT_TIMEOUT_SECONDS), this::close);
  }

  @Override
  public void channelInactive(ChannelHandlerContext context) {
    timeout.cancel(false);
  }

  @Override
  public void exceptionCaught(ChannelHandlerContext context, Throwable cause) {
    fail(cause);
  }

  private void fail(Throwable cause) {
    if (cause instanceof IOException || cause instanceof RejectedExecutionException) {
      // The client has disconnected, or the endpoint has been closed.
      LOG.log(Level.DEBUG, "http: {0}", cause.getMessage());
    } else {
      LOG.log(Level.ERROR, "an HTTP request failed because of a bug", cause);
    }
    close();
  }

  /** Closes the connection without waiting. */
  void close() {
    var _ = channel.close();
  }
}
