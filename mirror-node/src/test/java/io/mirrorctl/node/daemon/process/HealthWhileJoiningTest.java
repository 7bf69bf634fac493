package io.mirrorctl.node.daemon.process;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.IOException;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

/**
 * Platforms restart an unhealthy container, so a node must remain healthy while ZooKeeper is
 * unreachable.
 */
class HealthWhileJoiningTest {
  private final HttpClient client = HttpClient.newHttpClient();

  @Test
  void aNodeThatWaitsForZooKeeperIsHealthyAndNotReady() throws Exception {
    int port;
    try (var free = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
      port = free.getLocalPort();
    }
    var cancelled = new AtomicBoolean();
    try (var silent = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      NodeConfig config =
          NodeConfig.of(ClusterConfig.of("c", "n1", "127.0.0.1:" + silent.getLocalPort()))
              .withHttp(HttpAddress.parse("127.0.0.1:" + port));
      var starting =
          Thread.ofPlatform()
              .start(() -> {
                try {
                  NodeDaemon.start(config, Env.system(), cancelled::get).close();
                } catch (IOException | InterruptedException e) {
                  // The node was told to abandon the join.
                }
              });

      await()
          .atMost(TestTimeout.AFTER)
          .ignoreException(ConnectException.class)
          .until(() -> httpGet(port, "/health").statusCode() == 200);
      assertThat(httpGet(port, "/health").body()).startsWith("critical");
      HttpResponse<String> ready = httpGet(port, "/ready");
      assertThat(ready.statusCode()).isEqualTo(503);
      assertThat(ready.body()).contains("node n1 is not in its cluster yet");

      cancelled.set(true);
      starting.interrupt();
      starting.join(TestTimeout.AFTER);
      assertThat(starting.isAlive()).isFalse();
    }
  }

  private HttpResponse<String> httpGet(int port, String path)
      throws IOException, InterruptedException {
    URI uri = URI.create("http://127.0.0.1:%d%s".formatted(port, path));
    return client.send(HttpRequest.newBuilder(uri).build(), BodyHandlers.ofString());
  }
}
