package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InputStream;
import java.lang.System.Logger.Level;
import java.net.Socket;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;

/**
 * One client connection of an {@link HttpEndpoint}. A connection carries one request and one
 * response. The response may be a stream that lasts for as long as the client stays connected.
 */
final class HttpConnection {
  private static final System.Logger LOG = System.getLogger(HttpConnection.class.getName());

  /** The time after which a connection counts as idle if the client has not read the response. */
  private static final long READ_GRACE_MILLIS = 1_000;

  private final Socket socket;
  private final Env env;
  private final long acceptedMillis;

  /**
   * True if the server is processing the client's request, and false if the server is waiting for
   * the client.
   */
  private volatile boolean responding;

  /** Whether the response is a stream. */
  private volatile boolean streaming;

  /** The time at which the server began to send the response. */
  private volatile long sendStartMillis = Long.MAX_VALUE;

  HttpConnection(Socket socket, Env env) {
    this.socket = socket;
    this.env = env;
    this.acceptedMillis = env.millis();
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

    private String head(int length) {
      var head = new StringBuilder("HTTP/1.1 %d %s\r\n".formatted(status, reason()));
      head.append("Content-Type: %s\r\n".formatted(contentType));
      if (bodyStream.isEmpty()) {
        head.append("Content-Length: %d\r\n".formatted(length));
      }
      headers.forEach((name, value) -> head.append("%s: %s\r\n".formatted(name, value)));
      return head.append("Connection: close\r\n\r\n").toString();
    }

    private String reason() {
      return switch (status) {
        case 200 -> "OK";
        case 404 -> "Not Found";
        case 405 -> "Method Not Allowed";
        case 503 -> "Service Unavailable";
        default -> "Bad Request";
      };
    }
  }

  /** A stream of text that continues for as long as the client stays connected. */
  @FunctionalInterface
  interface ResponseStream {
    /** Waits for the next part of the streamed response and returns it. */
    String next() throws InterruptedException;
  }

  /** Produces the response to a request. */
  interface RequestHandler {
    Response handle(HttpRequest request) throws IOException;
  }

  /** Returns the time at which the connection was accepted. */
  long acceptedMillis() {
    return acceptedMillis;
  }

  /**
   * Returns whether the server is waiting for the client. The server waits when the request is
   * incomplete or the client is not reading the response. The server also waits when a client stays
   * connected after the response, as a streaming client does. The result is false if a request has
   * arrived but the server has been too busy to read it.
   */
  boolean isWaitingForClient() {
    if (streaming) {
      return true;
    }
    if (responding) {
      return env.millis() - READ_GRACE_MILLIS >= sendStartMillis;
    }
    try {
      return socket.getInputStream().available() == 0;
    } catch (IOException e) {
      return true; // The socket is closed.
    }
  }

  /**
   * Reads a request and sends the response. The client timeout applies separately to each of the
   * two steps.
   */
  void serve(RequestHandler handler) {
    try (socket) {
      HttpRequest request;
      Response response;
      ScheduledFuture<?> timeout = scheduleTimeout();
      try {
        request = HttpRequest.read(socket.getInputStream());
        responding = true;
        response = handler.handle(request);
      } catch (HttpRequest.MalformedRequestException e) {
        request = new HttpRequest("", "", "", "");
        response = Response.text(400, e.getMessage());
      } finally {
        timeout.cancel(false);
      }
      sendResponse(response, !request.method().equals("HEAD"));
    } catch (IOException e) {
      // The client has disconnected or is too slow.
      LOG.log(Level.DEBUG, "http: {0}", e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "an HTTP request failed because of a bug", e);
    }
  }

  private void sendResponse(Response response, boolean withBody)
      throws IOException, InterruptedException {
    byte[] body = response.body().getBytes(UTF_8);
    ScheduledFuture<?> timeout = scheduleTimeout();
    sendStartMillis = env.millis();
    try {
      socket.getOutputStream().write(response.head(body.length).getBytes(US_ASCII));
      if (withBody) {
        socket.getOutputStream().write(body);
      }
      if (!withBody || response.bodyStream().isEmpty()) {
        socket.shutdownOutput();
        responding = false;
        drainInput(socket.getInputStream());
        return;
      }
    } finally {
      timeout.cancel(false);
    }
    stream(response.bodyStream().get());
  }

  /** Sends a stream until the client disconnects, stops reading or is evicted. */
  private void stream(ResponseStream bodyStream) throws IOException, InterruptedException {
    streaming = true;
    while (true) {
      byte[] next = bodyStream.next().getBytes(UTF_8);
      ScheduledFuture<?> timeout = scheduleTimeout();
      try {
        socket.getOutputStream().write(next);
      } finally {
        timeout.cancel(false);
      }
    }
  }

  /**
   * Discards the remaining input. Closing a socket with unread data would make the client lose the
   * response.
   */
  private static void drainInput(InputStream in) throws IOException {
    byte[] rest = new byte[HttpRequest.MAX_BYTES];
    int count = in.read(rest);
    while (count >= 0) {
      count = in.read(rest);
    }
  }

  private ScheduledFuture<?> scheduleTimeout() {
    return env.timer().schedule(this::close, HttpEndpoint.CLIENT_TIMEOUT_SECONDS, TimeUnit.SECONDS);
  }

  /** Closes the connection immediately. */
  void close() {
    try {
      socket.close();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "http: {0}", e.getMessage());
    }
  }
}
