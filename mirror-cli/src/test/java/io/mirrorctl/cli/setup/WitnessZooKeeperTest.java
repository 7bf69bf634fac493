package io.mirrorctl.cli.setup;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.command.server.ConfiguredZooKeeper;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

@Tag("slow")
class WitnessZooKeeperTest {
  @TempDir Path directory;

  @Test
  void aWitnessReachesTheSameEntriesAsTheNodes() throws IOException {
    var cluster = new InstalledCluster(directory);
    HostSystem node = cluster.install("h1", false);
    HostSystem witness = cluster.install("h2", true);

    ZooKeeperOptions ofNode =
        ConfiguredZooKeeper.read(
                node.path("/etc/mirrorctl/node.yaml"),
                Mirrorctl.commandLineFor("node").getCommand())
            .orElseThrow();
    ZooKeeperOptions.Tls tls = ofNode.tls().orElseThrow();

    assertThat(WitnessZooKeeper.read(node)).isEmpty();
    assertThat(WitnessZooKeeper.read(witness))
        .contains(
            ofNode.withTls(
                new ZooKeeperOptions.Tls(
                    witness.path(tls.trustStore().toString()),
                    Optional.empty(),
                    tls.keyStore().map(key -> witness.path(key.toString())),
                    Optional.empty())));
  }
}
