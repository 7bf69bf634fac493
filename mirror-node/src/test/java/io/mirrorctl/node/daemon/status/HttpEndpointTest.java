package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

@Timeout(TestTimeout.SECONDS)
class HttpEndpointTest {
  private static final int TIMEOUT_MILLIS = 3 * 1000 * HttpEndpoint.CLIENT_TIMEOUT_SECONDS;

  private final HttpClient client = HttpClient.newHttpClient();
  private List<String> missing = List.of();
  private volatile String node = "n1";
  private volatile List<Problem> problems = List.of();
  private final StatusPageFeed feed = new StatusPageFeed(this::state, Env.system());
  private HttpEndpoint endpoint;

  private StatusPageModel state() {
    return new StatusPageModel(
        node,
        Optional.empty(),
        new Health(node, problems, List.of()),
        List.of(),
        List.of(),
        PoolOverview.NONE,
        new ClusterTraffic(List.of(), List.of(), List.of(), true),
        List.of(),
        List.of(),
        List.of(),
        List.of(),
        List.of(),
        List.of(),
        List.of());
  }

  private final class FakeSource implements HttpEndpoint.Source {
    @Override
    public MetricSnapshots metrics() {
      var families = new MetricSampleCollector();
      families.add(Metric.ISCSI_LUNS, 2, "a \"b\"\n\\");
      families.add(Metric.ZOOKEEPER_OPERATIONS, 3, "read");
      return families.build();
    }

    @Override
    public List<String> notReadyReasons() {
      return missing;
    }

    @Override
    public Health health() {
      return state().health();
    }

    @Override
    public Optional<StatusPageFeed> statusFeed() {
      return Optional.of(feed);
    }
  }

  @BeforeEach
  void start() throws IOException {
    endpoint = HttpEndpoint.start(HttpAddress.parse(":0"), new FakeSource(), Env.system());
  }

  @AfterEach
  void stop() {
    client.close();
    endpoint.close();
  }

  private HttpResponse<String> send(String method, String path)
      throws IOException, InterruptedException {
    return client.send(
        HttpRequest.newBuilder(URI.create("http://%s%s".formatted(endpoint.address(), path)))
            .method(method, BodyPublishers.noBody())
            .build(),
        BodyHandlers.ofString());
  }

  private Socket connect() throws IOException {
    var socket = new Socket(InetAddress.getLoopbackAddress(), endpoint.address().port());
    socket.setSoTimeout(TIMEOUT_MILLIS);
    return socket;
  }

  @Test
  void metricsHaveTheFormThatPrometheusReads() throws Exception {
    HttpResponse<String> answer = send("GET", "/metrics");

    assertThat(answer.statusCode()).isEqualTo(200);
    assertThat(answer.headers().firstValue("Content-Type").orElseThrow())
        .startsWith("text/plain; version=0.0.4");
    assertThat(answer.body())
        .isEqualTo(
            """
            # HELP mirrorctl_iscsi_luns LUNs of the target.
            # TYPE mirrorctl_iscsi_luns gauge
            mirrorctl_iscsi_luns{target="a \\"b\\"\\n\\\\"} 2.0
            # HELP mirrorctl_zookeeper_operations_total %s
            # TYPE mirrorctl_zookeeper_operations_total counter
            mirrorctl_zookeeper_operations_total{kind="read"} 3.0
            """
                .formatted(Metric.ZOOKEEPER_OPERATIONS.help()));
  }

  @Test
  void readyReturns503WithTheReasons() throws Exception {
    assertThat(send("GET", "/ready").statusCode()).isEqualTo(200);
    missing = List.of("array m is not in use", "the lease is over");

    HttpResponse<String> answer = send("GET", "/ready");

    assertThat(answer.statusCode()).isEqualTo(503);
    assertThat(answer.body()).isEqualTo("array m is not in use\nthe lease is over\n");
    assertThat(send("GET", "/health").statusCode()).isEqualTo(200);
  }

  @Test
  void otherPathsAndMethodsAreRejected() throws Exception {
    assertThat(send("GET", "/").statusCode()).isEqualTo(404);
    assertThat(send("GET", "/metricsx").statusCode()).isEqualTo(404);
    assertThat(send("GET", "/metrics/x").statusCode()).isEqualTo(404);
    HttpResponse<String> refused = send("POST", "/metrics");
    assertThat(refused.statusCode()).isEqualTo(405);
    assertThat(refused.headers().firstValue("Allow")).contains("GET, HEAD");
    HttpResponse<String> head = send("HEAD", "/health");
    assertThat(head.statusCode()).isEqualTo(200);
    assertThat(head.body()).isEmpty();
  }

  private HttpResponse<String> browse(String accept) throws IOException, InterruptedException {
    return client.send(
        HttpRequest.newBuilder(URI.create("http://%s/".formatted(endpoint.address())))
            .header("accept", accept)
            .build(),
        BodyHandlers.ofString());
  }

  @Test
  void clientsThatAcceptHtmlGetThePageAndOthersTheEarlierFormat() throws Exception {
    HttpResponse<String> page = browse("text/html,application/xhtml+xml,*/*;q=0.8");

    assertThat(page.statusCode()).isEqualTo(200);
    assertThat(page.headers().firstValue("Content-Type")).contains("text/html; charset=utf-8");
    assertThat(page.headers().firstValue("Content-Security-Policy").orElseThrow())
        .startsWith("default-src 'none'; script-src 'sha256-")
        .doesNotContain("unsafe");
    assertThat(page.body().replace("http://www.w3.org/", "")).doesNotContain("://", "innerHTML");
    assertThat(browse("*/*").statusCode()).isEqualTo(200);
    HttpResponse<String> text = browse("text/plain");
    assertThat(text.statusCode()).isEqualTo(404);
    assertThat(text.body()).isEqualTo("the available paths are /metrics, /health and /ready\n");
  }

  @Test
  void namesAreEscapedInTheStateEmbeddedInThePage() {
    node = "\"><b>$1";
    problems =
        List.of(
            problem(Severity.CRITICAL, "</h1><b> has failed"),
            problem(Severity.WARNING, "Node a&b is gone"));

    Awaitility.await()
        .untilAsserted(() ->
            assertThat(browse("text/html").body())
                .contains(
                    "data-state=\"{&quot;node&quot;:&quot;\\&quot;&gt;&lt;b&gt;$1&quot;,",
                    ">Node &quot;&gt;&lt;b&gt;$1</p>",
                    "<h1>&lt;/h1&gt;&lt;b&gt; has failed</h1><p>Run: &lt;b&gt;</p><p>Node a&amp;b is gone</p>")
                .doesNotContain("<b>", "<h1>Connecting"));
  }

  private BufferedReader openLiveFeed(Socket viewer) throws IOException {
    viewer.getOutputStream().write("GET /live HTTP/1.1\r\n\r\n".getBytes(US_ASCII));
    return new BufferedReader(new InputStreamReader(viewer.getInputStream(), UTF_8));
  }

  private static void readUntil(String text, BufferedReader from) throws IOException {
    String line = from.readLine();
    while (!line.contains(text)) {
      line = from.readLine();
    }
  }

  @Test
  void aViewerReceivesUpdates() throws Exception {
    try (Socket viewer = connect()) {
      BufferedReader updates = openLiveFeed(viewer);
      readUntil("text/event-stream", updates);
      readUntil("data: {\"node\":\"n1\"", updates);
      node = "n2";
      readUntil("data: {\"node\":\"n2\"", updates);
    }
  }

  @Test
  void viewersDoNotBlockOthersWhetherOrNotTheyRead() throws Exception {
    List<Socket> viewers = new ArrayList<>();
    try {
      for (int i = 0; i < 3 * HttpEndpoint.MAX_CONNECTIONS; i++) {
        Socket viewer = connect();
        viewers.add(viewer);
        BufferedReader updates = openLiveFeed(viewer);
        if (i % 2 == 0) {
          readUntil("event: now", updates);
        }
      }
      assertThat(send("GET", "/health").statusCode()).isEqualTo(200);
      assertThat(send("GET", "/metrics").statusCode()).isEqualTo(200);
      readUntil("event: now", openLiveFeed(viewers.getLast()));
    } finally {
      for (Socket viewer : viewers) {
        viewer.close();
      }
    }
  }

  @Test
  void anAddressInUseIsNamed() {
    assertThatThrownBy(() -> HttpEndpoint.start(endpoint.address(), new FakeSource(), Env.system()))
        .isInstanceOf(IOException.class)
        .hasMessageContaining("cannot listen on %s for HTTP".formatted(endpoint.address()))
        .hasMessageContaining("--http");
  }

  @Test
  void idleClientsDoNotBlockOthers() throws Exception {
    List<Socket> silent = new ArrayList<>();
    try {
      for (int i = 0; i < 5 * HttpEndpoint.MAX_CONNECTIONS; i++) {
        Socket socket = connect();
        silent.add(socket);
        if (i % 3 == 1) {
          socket.getOutputStream().write("GET /health HTTP/1.1\r\nHost:".getBytes(US_ASCII));
        } else if (i % 3 == 2) { // This client stays connected after it has received its response.
          socket.getOutputStream().write("GET /health HTTP/1.1\r\n\r\n".getBytes(US_ASCII));
        }
      }
      assertThat(send("GET", "/health").statusCode()).isEqualTo(200);
      assertThat(silent.getFirst().getInputStream().read()).as("the oldest").isEqualTo(-1);
    } finally {
      for (Socket socket : silent) {
        socket.close();
      }
    }
  }

  @Test
  void manyConcurrentRequestsAreAllAnswered() throws Exception {
    List<Socket> clients = new ArrayList<>();
    try {
      for (int i = 0; i < 3 * HttpEndpoint.MAX_CONNECTIONS; i++) {
        Socket socket = connect();
        clients.add(socket);
        socket.getOutputStream().write("GET /metrics HTTP/1.1\r\n\r\n".getBytes(US_ASCII));
      }
      for (Socket socket : clients) {
        assertThat(new String(socket.getInputStream().readAllBytes(), US_ASCII))
            .startsWith("HTTP/1.1 200 OK\r\n")
            .endsWith("mirrorctl_zookeeper_operations_total{kind=\"read\"} 3.0\n");
      }
    } finally {
      for (Socket socket : clients) {
        socket.close();
      }
    }
  }

  @Test
  void onlyTheFirstRequestOfAConnectionIsAnsweredWhateverFollows() throws Exception {
    for (String rest : List.of("", "GET /metrics HTTP/1.1\r\n\r\n".repeat(1000))) {
      try (Socket socket = connect()) {
        socket.getOutputStream().write(("GET /health HTTP/1.0\r\n\r\n" + rest).getBytes(US_ASCII));
        socket.shutdownOutput();

        assertThat(new String(socket.getInputStream().readAllBytes(), US_ASCII))
            .containsOnlyOnce("HTTP/1.1 200 OK")
            .endsWith("\r\n\r\nok\n");
      }
    }
  }

  @Test
  void closingDisconnectsViewersAndFreesThePort() throws Exception {
    try (Socket viewer = connect()) {
      BufferedReader updates = openLiveFeed(viewer);
      readUntil("event: now", updates);

      endpoint.close();
      endpoint = HttpEndpoint.start(endpoint.address(), new FakeSource(), Env.system());

      assertThat(updates.lines().toList()).last().isEqualTo("");
      assertThat(send("GET", "/health").statusCode()).isEqualTo(200);
    }
  }

  @Test
  void aMalformedRequestGetsAnError() throws Exception {
    for (String text :
        List.of(
            "hello\r\n\r\n",
            "GET /health\r\n\r\n",
            "GET /a|b HTTP/1.1\r\n\r\n",
            "GET /health HTTP/1.1\r\nX: " + "x".repeat(20_000))) {
      try (Socket socket = connect()) {
        socket.getOutputStream().write(text.getBytes(US_ASCII));
        socket.shutdownOutput();
        assertThat(new String(socket.getInputStream().readAllBytes(), US_ASCII))
            .startsWith("HTTP/1.1 400 Bad Request\r\n");
      }
    }
  }

  @Tag("slow")
  @Test
  void aClientThatDoesNotFinishItsRequestIsDisconnected() throws Exception {
    try (Socket slow = connect()) {
      slow.getOutputStream().write("GET /health HT".getBytes(US_ASCII));

      assertThat(slow.getInputStream().read()).isEqualTo(-1);
    }
  }

  @Test
  void healthListsOneProblemPerLineAndNeverFailsALivenessProbe() throws Exception {
    assertThat(send("GET", "/health").body()).isEqualTo("ok\n");
    problems = List.of(problem(Severity.CRITICAL, "a\nok"));
    HttpResponse<String> response = send("GET", "/health");
    assertThat(response.statusCode()).isEqualTo(200);
    assertThat(response.body()).isEqualTo("critical\ncritical [code] a\\x0aok Run: <b>\n");
  }

  private Problem problem(Severity severity, String message) {
    return new Problem(
        "code",
        severity,
        "",
        "",
        List.of(node),
        Instant.EPOCH,
        message,
        "Run:",
        Optional.of("<b>"));
  }

  private static String responseFor(HttpEndpoint server, String host) throws IOException {
    try (var socket = new Socket(InetAddress.getLoopbackAddress(), server.address().port())) {
      String request = "GET /metrics HTTP/1.1\r\nhost: %s\r\n\r\n".formatted(host);
      socket.getOutputStream().write(request.getBytes(US_ASCII));
      return new String(socket.getInputStream().readAllBytes(), US_ASCII);
    }
  }

  @ParameterizedTest
  @CsvSource({
    "127.0.0.1:9809, true",
    "LocalHost:8080, true",
    "[::1]:9809, true",
    "example.com:9809, false",
    "localhost.example.com, false",
    "127.0.0.1.example.com, false",
    "localhost:port, false"
  })
  void aLoopbackEndpointServesOnlyRequestsForThisHost(String host, boolean served)
      throws IOException {
    String response = responseFor(endpoint, host);

    assertThat(response).startsWith(served ? "HTTP/1.1 200" : "HTTP/1.1 400");
    assertThat(response.contains("mirrorctl_")).isEqualTo(served);
  }

  @Test
  void anEndpointForOtherHostsAcceptsAnyName() throws IOException {
    try (var open =
        HttpEndpoint.start(HttpAddress.parse("0.0.0.0:0"), new FakeSource(), Env.system())) {
      assertThat(responseFor(open, "n1.example.com")).startsWith("HTTP/1.1 200");
    }
  }
}
