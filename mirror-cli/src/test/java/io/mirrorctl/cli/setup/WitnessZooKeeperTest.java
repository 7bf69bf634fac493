package io.mirrorctl.cli.setup;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.command.server.ConfiguredZooKeeper;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

@Tag("slow")
class WitnessZooKeeperTest {
  @TempDir Path directory;

  private HostSystem install(ClusterDefinition cluster, String name, boolean witness)
      throws IOException {
    HostSystem host = new FakeSystemd(directory.resolve(name)).host;
    new HostConfigInstaller(host, Optional.empty(), false, _ -> {})
        .install(new HostSetupSettings(name, Optional.of(cluster), "", witness, List.of()), false);
    return host;
  }

  @Test
  void aWitnessReachesTheSameEntriesAsTheNodes() throws IOException {
    List<ClusterHost> hosts =
        IntStream.of(1, 2, 3).mapToObj(n -> new ClusterHost("h" + n, "192.0.2." + n, n)).toList();
    var cluster =
        new ClusterDefinition(
            "lab", 1, false, hosts, Optional.empty(), CertificateAuthority.create());
    HostSystem node = install(cluster, "h1", false);
    HostSystem witness = install(cluster, "h2", true);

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
