package io.mirrorctl.node.daemon.versions;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ServiceKind;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class EnsembleVersionsTest {
  @TempDir Path directory;

  @Test
  void aServerWithoutABuildIsOldOnlyIfTheEnsembleIsMirrorctls() throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory))) {
      var running = (Endpoint.Tcp) Endpoint.parse(server.connectString());
      var other = new Endpoint.Tcp("127.0.0.2", running.port());
      var versions =
          new EnsembleVersions(
              ZooKeeperOptions.of(running + "," + other, "/test"),
              () ->
                  Map.of(
                      "h1", List.of(new Endpoint.Tcp(other.host(), 10809)),
                      "h2", List.of(new Endpoint.Tcp(running.host(), 10809))),
              Env.system());

      var old = List.of(RunningVersion.of("h2", ServiceKind.ZOOKEEPER, Optional.empty()));
      await().atMost(TestTimeout.AFTER).until(() -> versions.find(Set.of("h1")), old::equals);
      assertThat(versions.find(Set.of("unrelated"))).isEmpty();
      assertThat(versions.find(Set.of("h1", "h2"))).isEmpty();
    }
  }
}
