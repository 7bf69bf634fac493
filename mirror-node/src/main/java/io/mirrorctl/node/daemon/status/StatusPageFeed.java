package io.mirrorctl.node.daemon.status;

import static com.google.common.html.HtmlEscapers.htmlEscaper;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.collect.ImmutableMap;
import com.google.common.hash.Hashing;
import com.google.common.io.Resources;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.health.AsyncProbeResultCache;
import io.mirrorctl.node.daemon.status.HttpConnection.Response;
import io.mirrorctl.node.daemon.status.HttpConnection.ResponseStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Serves the status page at {@code /} and its server-sent events. Once a second, the feed sends an
 * event with the state of the node if that state has changed. All viewers receive the same state,
 * and no work is done while there are no viewers.
 *
 * <p>Threading: thread-safe.
 */
final class StatusPageFeed {
  private static final Duration EVENT_INTERVAL = Duration.ofSeconds(1);

  /**
   * The time for which the collected node state is cached. The cache time is slightly shorter than
   * the interval between server-sent events, so that each event carries fresh data.
   */
  private static final Duration CACHE_TTL = Duration.ofMillis(900);

  /**
   * The maximum time that a request for the status page waits for up-to-date data. The request
   * waits because a browser without JavaScript keeps showing the data that it first received.
   */
  private static final Duration PAGE_TIMEOUT = Duration.ofSeconds(5);

  private final AsyncProbeResultCache<Optional<Snapshot>> state;
  private final Env env;

  /**
   * Creates the feed.
   *
   * @param source returns the current state; never called concurrently
   */
  StatusPageFeed(Supplier<StatusPageModel> source, Env env) {
    this.state =
        new AsyncProbeResultCache<>(
            "the state for the status page",
            Optional.empty(),
            CACHE_TTL,
            () -> Optional.of(Snapshot.of(source.get())),
            env);
    this.env = env;
    String _ = Document.HTML; // Load it before an upgrade can replace the JAR file.
  }

  private record Snapshot(StatusPageModel state, String json) {
    static Snapshot of(StatusPageModel state) {
      return new Snapshot(state, ControlSocketJsonSettings.MAPPER.writeValueAsString(state));
    }
  }

  /**
   * Returns the page with the current state embedded. The content security policy allows only the
   * page's own script. The page uses relative links, so that it also works behind a proxy that adds
   * a path prefix.
   */
  Response page() {
    String first =
        state
            .awaitFresh(PAGE_TIMEOUT)
            .flatMap(source -> source)
            .map(this::header)
            .orElse("<h1>Connecting</h1>");
    return Response.of(
        200,
        "text/html; charset=utf-8",
        Document.HTML.replace("<!-- first state -->", first),
        Document.HEADERS);
  }

  /**
   * Renders the problems as HTML for browsers without JavaScript, and embeds the complete node
   * state for the page's script.
   */
  private String header(Snapshot source) {
    StatusPageModel now = source.state();
    var html = new StringBuilder();
    html.append(
        "<p id=\"first\" class=\"quiet\" data-now=\"%d\" data-state=\"%s\">Node %s</p>"
            .formatted(
                env.wallClock().millis(), htmlEscaper().escape(source.json()), escape(now.node())));
    List<String> lines =
        now.health().problems().stream()
            .flatMap(problem -> Stream.of(problem.headline(), problem.remedy()))
            .toList();
    String healthyHeadline = now.arrays().isEmpty() ? "No array is in use" : "All is well";
    html.append(
        "<h1>%s</h1>".formatted(escape(lines.isEmpty() ? healthyHeadline : lines.getFirst())));
    lines.stream().skip(1).forEach(line -> html.append("<p>%s</p>".formatted(escape(line))));
    now.health().stale().forEach(line -> html.append("<p>%s</p>".formatted(escape(line))));
    return html.toString();
  }

  /** Escapes text for HTML. Names are chosen by users and must not be interpreted as markup. */
  private static String escape(String text) {
    return htmlEscaper().escape(TerminalTextEscaper.escape(text));
  }

  /** The HTML document. */
  private static final class Document {
    private static final String HTML = read();
    private static final String POLICY =
        "default-src 'none'; script-src '%s'; style-src '%s'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
            .formatted(hash(HTML, "script"), hash(HTML, "style"));
    private static final ImmutableMap<String, String> HEADERS =
        ImmutableMap.of(
            "Content-Security-Policy", POLICY,
            "X-Content-Type-Options", "nosniff",
            "Referrer-Policy", "no-referrer",
            "Cache-Control", "no-store");

    private static String read() {
      try {
        return Resources.toString(Resources.getResource(StatusPageFeed.class, "live.html"), UTF_8);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }

    /**
     * Hashes the contents of an HTML element for the content security policy. The tag must occur
     * only once in the page.
     */
    private static String hash(String html, String tag) {
      String begin = "<" + tag + ">";
      String inside =
          html.substring(html.indexOf(begin) + begin.length(), html.indexOf("</" + tag + ">"));
      byte[] hash = Hashing.sha256().hashString(inside, UTF_8).asBytes();
      return "sha256-" + Base64.getEncoder().encodeToString(hash);
    }
  }

  /** Returns the event stream for one viewer. */
  Response eventStream() {
    return new Response(
        200,
        "text/event-stream",
        "retry: 2000\n\n",
        Map.of("Cache-Control", "no-store", "X-Accel-Buffering", "no"),
        Optional.of(new Events()));
  }

  private final class Events implements ResponseStream {
    private String lastSent = "";
    private boolean started;

    @Override
    public String next() throws InterruptedException {
      if (started) {
        env.sleep(EVENT_INTERVAL);
      }
      started = true;
      String clock = "event: now\ndata: %d\n\n".formatted(env.wallClock().millis());
      String now = state.freshOrLatest().map(Snapshot::json).orElse("");
      if (now.equals(lastSent)) {
        return clock;
      }
      lastSent = now;
      return clock + "data: " + now + "\n\n";
    }
  }
}
