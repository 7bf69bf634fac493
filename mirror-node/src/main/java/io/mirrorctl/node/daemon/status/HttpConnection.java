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

  /** How long a client may leave a response unread before its connection counts as idle. */
  private static final long READ_GRACE_MILLIS = 1_000;

  private final Socket socket;
  private final Env env;
  private final long sinceMillis;

  /**
   * True if the server is processing the client's request, and false if the server is waiting for
   * the client.
   */
  private volatile boolean answering;

  /** Whether the response is a stream. */
  private volatile boolean streaming;

  /** When the server began to send the response. */
  private volatile long sendingMillis = Long.MAX_VALUE;

  HttpConnection(Socket socket, Env env) {
    this.socket = socket;
    this.env = env;
    this.sinceMillis = env.millis();
  }

  /**
   * An HTTP response.
   *
   * @param header the headers in addition to the standard ones
   * @param news the stream that follows the body
   */
  record Page(
      int status,
      String type,
      String body,
      Map<String, String> header,
      Optional<ResponseStream> news) {
    private static final String TEXT = "text/plain; charset=utf-8";

    static Page of(int status, String type, String body, Map<String, String> header) {
      return new Page(status, type, body, header, Optional.empty());
    }

    static Page text(int status, String text) {
      return of(status, TEXT, text + "\n", Map.of());
    }

    private String head(int length) {
      var head = new StringBuilder("HTTP/1.1 %d %s\r\n".formatted(status, reason()));
      head.append("Content-Type: %s\r\n".formatted(type));
      if (news.isEmpty()) {
        head.append("Content-Length: %d\r\n".formatted(length));
      }
      header.forEach((name, value) -> head.append("%s: %s\r\n".formatted(name, value)));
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
    /** Waits for the next piece of text and returns it. */
    String next() throws InterruptedException;
  }

  /** Produces the response to a request. */
  interface Pages {
    Page page(HttpRequest request) throws IOException;
  }

  /** Returns the time at which the connection was accepted. */
  long sinceMillis() {
    return sinceMillis;
  }

  /**
   * Returns whether the server is waiting for the client. The server waits when the request is
   * incomplete or the client is not reading the response. The server also waits when a client, such
   * as a streaming client, stays connected after the response. This method returns false if the
   * client's data has arrived but is still unread because this host is busy.
   */
  boolean isWaitingForClient() {
    if (streaming) {
      return true;
    }
    if (answering) {
      return env.millis() - READ_GRACE_MILLIS >= sendingMillis;
    }
    try {
      return socket.getInputStream().available() == 0;
    } catch (IOException e) {
      return true; // The socket is closed.
    }
  }

  /** Reads a request and sends the response, each within the timeout. */
  void serve(Pages pages) {
    try (socket) {
      HttpRequest request;
      Page page;
      ScheduledFuture<?> guard = scheduleTimeout();
      try {
        request = HttpRequest.read(socket.getInputStream());
        answering = true;
        page = pages.page(request);
      } catch (HttpRequest.Malformed e) {
        request = new HttpRequest("", "", "");
        page = Page.text(400, e.getMessage());
      } finally {
        guard.cancel(false);
      }
      answer(page, !request.method().equals("HEAD"));
    } catch (IOException e) {
      // The client has disconnected or is too slow.
      LOG.log(Level.DEBUG, "http: {0}", e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "an HTTP request failed because of a bug", e);
    }
  }

  private void answer(Page page, boolean withBody) throws IOException, InterruptedException {
    byte[] body = page.body().getBytes(UTF_8);
    ScheduledFuture<?> guard = scheduleTimeout();
    sendingMillis = env.millis();
    try {
      socket.getOutputStream().write(page.head(body.length).getBytes(US_ASCII));
      if (withBody) {
        socket.getOutputStream().write(body);
      }
      if (!withBody || page.news().isEmpty()) {
        socket.shutdownOutput();
        answering = false;
        skipRest(socket.getInputStream());
        return;
      }
    } finally {
      guard.cancel(false);
    }
    stream(page.news().get());
  }

  /** Sends a stream until the client disconnects, stops reading or is evicted. */
  private void stream(ResponseStream news) throws IOException, InterruptedException {
    streaming = true;
    while (true) {
      byte[] next = news.next().getBytes(UTF_8);
      ScheduledFuture<?> guard = scheduleTimeout();
      try {
        socket.getOutputStream().write(next);
      } finally {
        guard.cancel(false);
      }
    }
  }

  /**
   * Discards the remaining input. Closing a socket with unread data would make the client lose the
   * response.
   */
  private static void skipRest(InputStream in) throws IOException {
    byte[] rest = new byte[HttpRequest.MAX_BYTES];
    int count = in.read(rest);
    while (count >= 0) {
      count = in.read(rest);
    }
  }

  private ScheduledFuture<?> scheduleTimeout() {
    return env.timer().schedule(this::close, HttpEndpoint.LIMIT_SECONDS, TimeUnit.SECONDS);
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
