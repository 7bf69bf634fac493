package io.mirrorctl.cli.shutdown;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Orders two hosts through a real ZooKeeper. {@code packaging/try-cluster} adds systemd. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class HostShutdownCoordinatorTest {
  private final Env env = Env.system();

  @Test
  void aHostWaitsForAnAttachmentWithoutAUnitAndThenForItsNode(@TempDir Path directory)
      throws Exception {
    var detached = new CompletableFuture<Void>();
    try (var zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        Loop loop = Loop.start("shutdown", (_, failure) -> failure.printStackTrace())) {
      var options =
          ZooKeeperOptions.of(zookeeper.connectString(), "/c")
              .withSessionTimeout(Duration.ofSeconds(40));
      var mounting = new HostShutdownCoordinator("h1", detached::join, loop, env);
      var witness = new HostShutdownCoordinator("hôte 2", () -> {}, loop, env);
      try (ZooKeeperStore store = ZooKeeperStore.connect(options, loop).join()) {
        mounting.setClusters(Set.of(options), _ -> {});
        witness.setClusters(Set.of(options), _ -> {});
        mounting.announce().join();
        witness.announce().join();
        awaitEntries(store, 4);
        assertThat(store.children("/shutdown").join())
            .map(name -> name.replaceFirst(":[0-9a-f]+:", ":SESSION:"))
            .containsExactlyInAnyOrder(
                "attachments:SESSION:h1",
                "nodes:SESSION:h1",
                "attachments:SESSION:h_te_2",
                "nodes:SESSION:h_te_2");

        CompletableFuture<Void> nodes = witness.beforeNodesStop();
        mounting.beforeNodesStop().join();
        assertThat(Await.completesWithin(nodes, Duration.ofSeconds(1))).isFalse();
        detached.complete(null);
        nodes.join();

        CompletableFuture<Void> servers = witness.beforeServersStop();
        awaitEntries(store, 1);
        assertThat(Await.completesWithin(servers, Duration.ofSeconds(1))).isFalse();
        mounting.beforeServersStop().join();
        servers.join();
        awaitEntries(store, 0);
      } finally {
        detached.complete(null);
        mounting.setClusters(Set.of(), _ -> {});
        witness.setClusters(Set.of(), _ -> {});
      }
    }
  }

  private void awaitEntries(ZooKeeperStore store, int count) throws InterruptedException {
    while (store.children("/shutdown").join().size() != count) {
      env.sleep(Duration.ofMillis(20));
    }
  }
}
