package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that a node reports itself as healthy only once it has established that it is. */
class HealthAtRestartTest {
  @TempDir Path directory;

  private Path disk(String name) throws IOException {
    return Files.write(directory.resolve(name), new byte[16 << 20]);
  }

  @Test
  void aNodeThatIsStillAssemblingItsArraysIsCritical() throws Exception {
    HttpAddress http;
    try (var free = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
      http = HttpAddress.parse("127.0.0.1:" + free.getLocalPort());
    }
    Thread starting;
    try (var silentDisk = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      silentDisk.setSoTimeout(Math.toIntExact(TestTimeout.AFTER.toMillis()));
      String url = "nbd://127.0.0.1:%d/".formatted(silentDisk.getLocalPort());
      NodeConfig config =
          NodeConfig.of("n1")
              .withHttp(http)
              .withArrays(NodeRequest.Assemble.of("vol", List.of(url)));
      starting =
          Thread.ofPlatform().start(new FutureTask<>(() -> NodeDaemon.start(config, Env.system())));

      try (var _ = silentDisk.accept()) {
        assertThat(Http.get(http, "/health").body())
            .startsWith("critical")
            .contains(ProblemCode.NODE_NOT_READY.toString());
      }
    }
    assertThat(starting.join(TestTimeout.AFTER)).isTrue();
  }

  @Test
  void aNodeIsHealthyFromItsStartUntilItBeginsToStop() throws Exception {
    NodeDaemon node = NodeDaemon.start(NodeConfig.of("n1"), Env.system());
    try (node) {
      assertThat(node.execute(new NodeRequest.Problems()).problems()).isEmpty();
    }
    assertThat(node.execute(new NodeRequest.Problems()).problems())
        .anyMatch(ProblemCode.NODE_NOT_READY::matches);
  }

  @Test
  void aNodeIsNotReadyUntilItHasReadItsRememberedArrays() throws Exception {
    Path unreadable = Files.createDirectories(directory.resolve("n1.arrays/vol.json"));
    NodeConfig config =
        NodeConfig.of("n1")
            .withSocket(directory.resolve("n1.sock"))
            .withHttp(HttpAddress.parse(":0"))
            .withScan(ScanConfig.NONE.withLast(directory.resolve("n1.json")));
    try (NodeDaemon node = NodeDaemon.start(config, Env.system())) {
      var rig = new HealthRig(node, directory);
      HttpAddress http = node.httpAddress().orElseThrow();
      assertThat(rig.find(ProblemCode.NODE_NOT_READY)).isPresent();
      assertThat(Http.get(http, "/ready").statusCode()).isEqualTo(503);

      Files.delete(unreadable);

      rig.awaitHealthy();
      assertThat(Http.get(http, "/ready").statusCode()).isEqualTo(200);
    }
  }

  @Test
  void aRestartDuringARebuildDoesNotSilenceTheWarning() throws Exception {
    NodeConfig config = NodeConfig.of("n1").withSocket(directory.resolve("n1.sock"));
    Path a = disk("a");
    Path b = disk("b");
    try (NodeDaemon node = NodeDaemon.start(config, Env.system())) {
      var rig = new HealthRig(node, directory);
      assertThat(Cli.run("create", "vol", a, "missing").code()).isZero();
      rig.succeed("assemble", "vol", a, "--run");
      rig.succeed("sync", "vol", "--pause");
      rig.succeed("add", "vol", b);
    }
    try (NodeDaemon node = NodeDaemon.start(config, Env.system())) {
      var rig = new HealthRig(node, directory);
      // A read-only array keeps the rebuild from finishing.
      rig.succeed("assemble", "vol", a, b, "--run", "--readonly");
      assertThat(rig.find(ProblemCode.ARRAY_DEGRADED).map(Problem::severity))
          .contains(Severity.WARNING);
    }
  }
}
