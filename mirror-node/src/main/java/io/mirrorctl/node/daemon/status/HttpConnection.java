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
 * One client of an {@link HttpEndpoint}: one request, one answer, which may go on for as long as
 * the client stays.
 */
final class HttpConnection {
  private static final System.Logger LOG = System.getLogger(HttpConnection.class.getName());

  /** For so long a client may leave an answer in the network before it counts as one that stays. */
  private static final long TAKING_MILLIS = 1_000;

  private final Socket socket;
  private final Env env;
  private final long sinceMillis;

  /** Whether the client's request is being answered; else it is the client's turn. */
  private volatile boolean answering;

  /** Whether it has an answer that goes on. */
  private volatile boolean following;

  /** Since when the answer is being sent. */
  private volatile long sendingMillis = Long.MAX_VALUE;

  HttpConnection(Socket socket, Env env) {
    this.socket = socket;
    this.env = env;
    this.sinceMillis = env.millis();
  }

  /**
   * An answer.
   *
   * @param header what it has besides the usual lines
   * @param news what follows the body
   */
  record Page(
      int status, String type, String body, Map<String, String> header, Optional<News> news) {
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

  /** Goes on for as long as the client stays. */
  @FunctionalInterface
  interface News {
    /** Waits until there is more to say. */
    String next() throws InterruptedException;
  }

  /** Finds the answers. */
  interface Pages {
    Page page(HttpRequest request) throws IOException;
  }

  /** When it began. */
  long sinceMillis() {
    return sinceMillis;
  }

  /**
   * Whether the client has not sent its whole request yet, does not take its answer, or has it and
   * stays, as clients that follow news do. False if data from it has arrived and is still unread
   * because this host is busy.
   */
  boolean waitsForItsClient() {
    if (following) {
      return true;
    }
    if (answering) {
      return env.millis() - TAKING_MILLIS >= sendingMillis;
    }
    try {
      return socket.getInputStream().available() == 0;
    } catch (IOException e) {
      return true; // closed
    }
  }

  /** Reads a request and answers it, each within the limit. */
  void serve(Pages pages) {
    try (socket) {
      HttpRequest request;
      Page page;
      ScheduledFuture<?> guard = guard();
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
      LOG.log(Level.DEBUG, "http: {0}", e.getMessage()); // the client has gone, or is too slow
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "an HTTP request ended by a bug", e);
    }
  }

  private void answer(Page page, boolean withBody) throws IOException, InterruptedException {
    byte[] body = page.body().getBytes(UTF_8);
    ScheduledFuture<?> guard = guard();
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
    tell(page.news().get());
  }

  /** Ends when the client has gone, does not take what it is sent, or gives way. */
  private void tell(News news) throws IOException, InterruptedException {
    following = true;
    while (true) {
      byte[] next = news.next().getBytes(UTF_8);
      ScheduledFuture<?> guard = guard();
      try {
        socket.getOutputStream().write(next);
      } finally {
        guard.cancel(false);
      }
    }
  }

  /** To close a socket in which something lies unread takes the answer from the client. */
  private static void skipRest(InputStream in) throws IOException {
    byte[] rest = new byte[HttpRequest.LONGEST];
    int count = in.read(rest);
    while (count >= 0) {
      count = in.read(rest);
    }
  }

  private ScheduledFuture<?> guard() {
    return env.timer().schedule(this::close, HttpEndpoint.LIMIT_SECONDS, TimeUnit.SECONDS);
  }

  /** Ends it at once. */
  void close() {
    try {
      socket.close();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "http: {0}", e.getMessage());
    }
  }
}
