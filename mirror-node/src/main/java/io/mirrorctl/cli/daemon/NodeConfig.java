package io.mirrorctl.cli.daemon;

import io.mirrorctl.cli.cluster.ClusterConfig;
import io.mirrorctl.cli.nbd.NbdAddress;
import io.mirrorctl.cli.nbd.NbdClientTls;
import io.mirrorctl.cli.nbd.NbdTls;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/** The earlier name of {@link io.mirrorctl.node.daemon.NodeConfig}. */
@Deprecated
public record NodeConfig(
    String name,
    Optional<Path> socket,
    List<NbdAddress> nbd,
    NbdTls tls,
    NbdClientTls diskTls,
    Optional<ClusterConfig> cluster,
    List<NodeRequest.Assemble> arrays,
    ScanConfig scan,
    Optional<HttpAddress> http) {

  public NodeConfig {
    nbd = List.copyOf(nbd);
    arrays = List.copyOf(arrays);
  }

  public static NodeConfig of(String name) {
    return of(name, Optional.empty());
  }

  public static NodeConfig of(ClusterConfig cluster) {
    return of(cluster.node(), Optional.of(cluster));
  }

  private static NodeConfig of(String name, Optional<ClusterConfig> cluster) {
    return new NodeConfig(
        name,
        Optional.empty(),
        List.of(),
        NbdTls.OFF,
        NbdClientTls.DEFAULT,
        cluster,
        List.of(),
        ScanConfig.NONE,
        Optional.empty());
  }

  public NodeConfig withSocket(Path path) {
    return new NodeConfig(name, Optional.of(path), nbd, tls, diskTls, cluster, arrays, scan, http);
  }

  public NodeConfig withNbd(NbdAddress... addresses) {
    return new NodeConfig(
        name, socket, List.of(addresses), tls, diskTls, cluster, arrays, scan, http);
  }

  public NodeConfig withArrays(NodeRequest.Assemble... wanted) {
    return new NodeConfig(name, socket, nbd, tls, diskTls, cluster, List.of(wanted), scan, http);
  }

  public NodeConfig withScan(ScanConfig wanted) {
    return new NodeConfig(name, socket, nbd, tls, diskTls, cluster, arrays, wanted, http);
  }

  public NodeConfig withHttp(HttpAddress address) {
    return new NodeConfig(
        name, socket, nbd, tls, diskTls, cluster, arrays, scan, Optional.of(address));
  }

  /** Converts this configuration to the type that has replaced it. */
  public io.mirrorctl.node.daemon.NodeConfig moved() {
    return new io.mirrorctl.node.daemon.NodeConfig(
        name,
        socket,
        nbd.stream().map(NbdAddress::moved).toList(),
        tls.moved(),
        diskTls.moved(),
        cluster.map(ClusterConfig::moved),
        arrays.stream().map(NodeRequest.Assemble::moved).toList(),
        scan.moved(),
        http.map(HttpAddress::moved));
  }
}
