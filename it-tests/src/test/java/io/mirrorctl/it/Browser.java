package io.mirrorctl.it;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.WebSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/**
 * A headless Chromium that shows one page, initially at the width of a phone screen. Threading: one
 * thread.
 */
final class Browser implements AutoCloseable {
  private static final List<String> PROGRAMS =
      List.of("chromium-headless-shell", "chromium", "google-chrome");
  private static final Pattern DEVTOOLS_ADDRESS =
      Pattern.compile("DevTools listening on ws://([^/]+)/");
  private static final JsonMapper JSON = JsonMapper.shared();

  private final Background process;
  private final HttpClient client;
  private final WebSocket socket;
  private final BlockingQueue<JsonNode> responses;
  private int lastRequestId;

  private Browser(
      Background process, HttpClient client, WebSocket socket, BlockingQueue<JsonNode> responses) {
    this.process = process;
    this.client = client;
    this.socket = socket;
    this.responses = responses;
  }

  /**
   * Starts the browser. If Chromium is not installed, the test fails on CI and is skipped
   * elsewhere.
   */
  static Browser start(Path directory) throws IOException, InterruptedException {
    String program =
        Stream.of(System.getenv("PATH").split(File.pathSeparator, -1))
            .flatMap(folder -> PROGRAMS.stream().map(name -> Path.of(folder, name)))
            .filter(Files::isExecutable)
            .map(Path::toString)
            .findFirst()
            .orElseThrow(() ->
                HostPrerequisites.unmet(
                    "there is no browser; on Debian it is in the package chromium-headless-shell"));
    Background process =
        Background.start(
            List.of(
                program,
                "--headless",
                "--no-sandbox",
                "--disable-gpu",
                "--disable-dev-shm-usage",
                "--remote-debugging-port=0",
                "--user-data-dir=" + directory.resolve("profile"),
                "about:blank"),
            directory.resolve("browser.log"));
    HttpClient client = HttpClient.newHttpClient();
    try {
      process.await("debugging port", () -> DEVTOOLS_ADDRESS.matcher(process.log()).find());
      Matcher listens = DEVTOOLS_ADDRESS.matcher(process.log());
      var _ = listens.find();
      var responses = new LinkedBlockingQueue<JsonNode>();
      WebSocket socket =
          client
              .newWebSocketBuilder()
              .buildAsync(page(client, listens.group(1)), new Listener(responses))
              .join();
      var browser = new Browser(process, client, socket, responses);
      browser.resize(390, 800);
      return browser;
    } catch (IOException | InterruptedException | RuntimeException | AssertionError e) {
      client.shutdownNow();
      stop(process);
      throw e;
    }
  }

  /**
   * Stops the browser. Debian starts Chromium through a script, and stopping only the script would
   * leave the browser running.
   */
  private static void stop(Background process) {
    List<ProcessHandle> all =
        ProcessHandle.of(process.pid()).stream().flatMap(ProcessHandle::descendants).toList();
    process.close();
    all.forEach(ProcessHandle::destroyForcibly);
    all.forEach(one -> one.onExit().join());
  }

  private static URI page(HttpClient client, String address)
      throws IOException, InterruptedException {
    var list = HttpRequest.newBuilder(URI.create("http://%s/json/list".formatted(address))).build();
    return JSON.readTree(client.send(list, BodyHandlers.ofString()).body())
        .valueStream()
        .filter(target -> target.get("type").asString().equals("page"))
        .map(target -> URI.create(target.get("webSocketDebuggerUrl").asString()))
        .findFirst()
        .orElseThrow(() -> new IOException("the browser has no page"));
  }

  /** Reassembles WebSocket messages from their fragments. */
  private static final class Listener implements WebSocket.Listener {
    private final BlockingQueue<JsonNode> responses;
    private final StringBuilder text = new StringBuilder();

    private Listener(BlockingQueue<JsonNode> responses) {
      this.responses = responses;
    }

    @Override
    public CompletionStage<?> onText(WebSocket from, CharSequence part, boolean last) {
      text.append(part);
      if (last) {
        responses.add(JSON.readTree(text.toString()));
        text.setLength(0);
      }
      from.request(1);
      return null;
    }
  }

  private JsonNode call(String method, Map<String, Object> parameters) throws InterruptedException {
    int id = ++lastRequestId;
    var _ =
        socket
            .sendText(
                JSON.writeValueAsString(Map.of("id", id, "method", method, "params", parameters)),
                true)
            .join();
    while (true) {
      JsonNode response =
          Optional.ofNullable(responses.poll(TestTimeout.SECONDS, TimeUnit.SECONDS))
              .orElseThrow(() -> new AssertionError("no answer to " + method));
      if (response.path("id").asInt(0) == id) {
        return response;
      }
    }
  }

  /** Sets the size of the viewport in CSS pixels. */
  void resize(int width, int height) throws InterruptedException {
    JsonNode _ =
        call(
            "Emulation.setDeviceMetricsOverride",
            Map.of("width", width, "height", height, "deviceScaleFactor", 1, "mobile", true));
  }

  /** Waits for an element that matches the selector, and clicks it. */
  void click(String selector) {
    Awaitility.await(selector)
        .until(() ->
            value("document.querySelector('%s').click()".formatted(selector)).equals("undefined"));
  }

  /** Navigates to another page. */
  void open(String address) throws InterruptedException {
    JsonNode _ = call("Page.navigate", Map.of("url", address));
  }

  /** Evaluates an expression in the page and returns its value as text. */
  String value(String expression) throws InterruptedException {
    JsonNode response =
        call("Runtime.evaluate", Map.of("expression", "String(%s)".formatted(expression)));
    return response.path("result").path("result").path("value").asString("");
  }

  /** Returns the visible text of the page. */
  String text() throws InterruptedException {
    return value("document.body.innerText");
  }

  /** Waits until the page shows the given text. */
  void await(String shown) {
    Awaitility.await(shown).until(() -> text().contains(shown));
  }

  @Override
  public void close() {
    socket.abort();
    client.shutdownNow();
    stop(process);
  }
}
