package io.mirrorctl.cli.setup;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.cluster.ZooKeeperLocation;
import java.io.IOException;
import java.util.Optional;

/** Finds the ZooKeeper settings of a witness, which has no node whose file would contain them. */
public final class WitnessZooKeeper {
  private WitnessZooKeeper() {}

  /** Returns how the host reaches its cluster, or empty if it was not set up as a witness. */
  public static Optional<ZooKeeperOptions> read(HostSystem host) throws IOException {
    return SetupState.load(host)
        .map(SetupState::settings)
        .filter(HostSetupSettings::witness)
        .flatMap(HostSetupSettings::cluster)
        .map(cluster -> options(cluster, host));
  }

  private static ZooKeeperOptions options(ClusterDefinition cluster, HostSystem host) {
    String servers =
        cluster.voters().stream()
            .map(voter -> voter.endpoint(ClusterHost.ZOOKEEPER_PORT))
            .collect(joining(","));
    return ZooKeeperLocation.of(servers, Optional.empty())
        .optionsFor(cluster.name())
        .withTls(
            new ZooKeeperOptions.Tls(
                host.path(HostConfigFileGenerator.CA),
                Optional.empty(),
                Optional.of(host.path(HostConfigFileGenerator.IDENTITY)),
                Optional.empty()));
  }
}
