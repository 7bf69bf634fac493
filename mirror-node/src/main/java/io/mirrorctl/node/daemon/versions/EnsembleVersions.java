package io.mirrorctl.node.daemon.versions;

import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EnsembleProbe;
import io.mirrorctl.dlm.zookeeper.ServerBuild;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ServiceKind;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Supplier;

/**
 * Queries the builds of the ZooKeeper servers that no node reports, such as that of a witness. A
 * stock server responds like one of release 0.4, so servers are listed only if one of the ensemble
 * is known to be mirrorctl's.
 *
 * <p>Threading: one thread at a time, except for {@link #hostOf}, which never blocks.
 */
public final class EnsembleVersions {
  private static final Duration INTERVAL = Duration.ofSeconds(10);

  /** The interval while every server runs this node's build. Each query costs a TLS handshake. */
  private static final Duration SETTLED_INTERVAL = Duration.ofMinutes(1);

  private final ZooKeeperOptions options;
  private final Supplier<Map<String, List<Endpoint>>> nodeAddresses;
  private final Env env;
  private volatile Map<String, List<Endpoint>> addresses = Map.of();
  private Set<String> skipped = Set.of();
  private List<RunningVersion> found = List.of();
  private long dueMillis;

  /**
   * Creates the query.
   *
   * @param nodeAddresses reads the addresses of the nodes, by name
   */
  public EnsembleVersions(
      ZooKeeperOptions options, Supplier<Map<String, List<Endpoint>>> nodeAddresses, Env env) {
    this.options = options;
    this.nodeAddresses = nodeAddresses;
    this.env = env;
    this.dueMillis = env.millis();
  }

  /**
   * Returns the servers that serve clients. This method repeats a recent result, and otherwise can
   * block for several seconds.
   *
   * @param hosts the nodes that report a ZooKeeper server on their host, which is skipped
   */
  public List<RunningVersion> find(Set<String> hosts) throws IOException {
    if (env.millis() < dueMillis && hosts.equals(skipped)) {
      return found;
    }
    // An idle cluster must not cause ZooKeeper requests.
    if (addresses.isEmpty() || !hosts.equals(skipped)) {
      addresses = nodeAddresses.get();
    }
    skipped = hosts;
    dueMillis = env.millis() + INTERVAL.toMillis(); // This applies if a query throws.
    List<RunningVersion> servers = new ArrayList<>();
    boolean isOwnEnsemble = false;
    boolean isSettled = true;
    for (String server : EnsembleProbe.servers(options)) {
      String host = hostOf(server);
      if (hosts.contains(host)) {
        isOwnEnsemble = true;
        continue;
      }
      Optional<ServerBuild> response = EnsembleProbe.build(options, server);
      Optional<BuildIdentity> build = response.flatMap(ServerBuild::build);
      isOwnEnsemble |= build.isPresent();
      isSettled &= build.equals(Optional.of(BuildIdentity.current()));
      if (response.isPresent()) {
        servers.add(RunningVersion.of(host, ServiceKind.ZOOKEEPER, build));
      }
    }
    dueMillis = env.millis() + (isSettled ? SETTLED_INTERVAL : INTERVAL).toMillis();
    found = isOwnEnsemble ? List.copyOf(servers) : List.of();
    return found;
  }

  /** Returns the name of the node at a server's address, or else the address without the port. */
  public String hostOf(String server) {
    String address = host(Endpoint.parse(server)).orElse(server);
    return addresses.entrySet().stream()
        .filter(node ->
            node.getValue().stream().anyMatch(one -> host(one).equals(Optional.of(address))))
        .map(Map.Entry::getKey)
        .findFirst()
        .orElse(address);
  }

  private static Optional<String> host(Endpoint endpoint) {
    return endpoint instanceof Endpoint.Tcp tcp ? Optional.of(tcp.host()) : Optional.empty();
  }
}
