package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.cli.host.HostSystem;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;

/** A cluster of the simulated hosts h1 to h3, on which tests install the files of {@code setup}. */
public final class InstalledCluster {
  private final Path directory;
  private final ClusterDefinition cluster;

  public InstalledCluster(Path directory) throws IOException {
    this.directory = directory;
    List<ClusterHost> hosts =
        IntStream.of(1, 2, 3).mapToObj(n -> new ClusterHost("h" + n, "192.0.2." + n, n)).toList();
    cluster =
        new ClusterDefinition(
            "lab", 1, false, hosts, Optional.empty(), CertificateAuthority.create());
  }

  /** Sets up one of the hosts, and returns it. */
  public HostSystem install(String name, boolean witness) throws IOException {
    HostSystem host = new FakeSystemd(directory.resolve(name)).host;
    new HostConfigInstaller(host, Optional.empty(), false, _ -> {})
        .install(new HostSetupSettings(name, Optional.of(cluster), "", witness, List.of()), false);
    return host;
  }
}
