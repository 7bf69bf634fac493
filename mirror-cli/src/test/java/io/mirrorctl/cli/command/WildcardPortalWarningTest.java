package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.Closeable;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests that operators are notified if one of two heads listens on the wildcard address. */
@Timeout(TestTimeout.SECONDS)
class WildcardPortalWarningTest {
  @TempDir private Path directory;

  private NodeDaemon start(EmbeddedZooKeeper zookeeper, String name, String address)
      throws Exception {
    var portal = new Endpoint.Tcp(address, 0);
    return NodeDaemon.start(
        NodeConfig.of(ClusterConfig.of("c", name, zookeeper.connectString()).withoutFencing())
            .withSocket(directory.resolve(name + ".sock"))
            .withTargets(new TargetConfig(List.of(portal), Optional.empty(), List.of()))
            .withHttp(HttpAddress.parse(":0")),
        Env.system());
  }

  private static double gauge(NodeDaemon node) throws Exception {
    return Http.value(
        Http.get(node.httpAddress().orElseThrow(), "/metrics").body(),
        "mirrorctl_cluster_heads_without_address{cluster=\"c\"}");
  }

  @Test
  void aWildcardPortalIsReportedByEventMonitorAndGaugeOnceBothHeadsServeATarget() throws Exception {
    Path hookOutput = Files.createFile(directory.resolve("heard"));
    Thread monitor;
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        NodeDaemon one = start(zookeeper, "n1", "127.0.0.1")) {
      Path socket = one.socket().orElseThrow();
      var events = new LinkedBlockingQueue<String>();
      Closeable _ = one.listen(event -> events.add(event.event() + " " + event.node().orElse("")));
      try (NodeDaemon _ = start(zookeeper, "n2", "0.0.0.0")) {
        assertThat(gauge(one)).isZero();

        String target = "iqn.2026-01.com.example:shared";
        assertThat(Cli.at(socket, "target", "create", target, "--mode", "active-active").code())
            .isZero();

        await().atMost(TestTimeout.AFTER).until(() -> events.contains("one-path n2"));
        assertThat(gauge(one)).isOne();
        String hook = "cat > %s; true".formatted(hookOutput);
        monitor =
            Thread.ofPlatform()
                .start(() -> Cli.at(socket, "monitor", "--event", "one-path", "--exec", hook));
        await()
            .atMost(TestTimeout.AFTER)
            .until(() -> Files.readString(hookOutput).contains("\"state\":true"));
      }
      await().atMost(TestTimeout.AFTER).until(() -> gauge(one) == 0);
    }
    monitor.join();
  }
}
