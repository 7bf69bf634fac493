package io.mirrorctl.cli.setup;

import com.google.common.reflect.Reflection;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.PlainClientQuery.Report;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.function.Supplier;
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
    return install(name, witness, directory.resolve(name));
  }

  /** Sets up one of the hosts in the given root directory. */
  public HostSystem install(String name, boolean witness, Path root) throws IOException {
    HostSystem host = new FakeSystemd(root).host;
    new HostConfigInstaller(host, Optional.empty(), false, _ -> {})
        .install(new HostSetupSettings(name, Optional.of(cluster), "", witness, List.of()), false);
    return host;
  }

  /** Returns the pass of a host that finds the same report on every server of its cluster. */
  public static TlsUpgrade pass(
      HostSystem host, boolean dryRun, Consumer<String> notes, Supplier<Report> report) {
    var clock = new AtomicLong();
    RunningServices services =
        Reflection.newProxy(
            RunningServices.class,
            (_, method, _) ->
                switch (method.getName()) {
                  case "servers" -> List.of(NbdUri.parse("nbd://192.0.2.2"));
                  case "query" -> report.get();
                  case "millis" -> clock.addAndGet(1000);
                  case "pause" -> null;
                  default -> throw new AssertionError(method);
                });
    return new TlsUpgrade(host, services, dryRun, notes);
  }
}
