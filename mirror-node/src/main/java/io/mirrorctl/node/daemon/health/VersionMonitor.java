package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.versions.EnsembleVersions;
import io.mirrorctl.node.daemon.versions.HostService;
import io.mirrorctl.node.daemon.versions.HostServices;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.LongFunction;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Tracks which build each service of the cluster runs. An older build is not a {@link
 * io.mirrorctl.node.daemon.Problem}, so it affects neither alerts nor exit statuses.
 *
 * <p>Threading: any thread. No method blocks.
 */
final class VersionMonitor {
  private static final Duration SCAN_INTERVAL = Duration.ofSeconds(10);

  /** The limit that keeps the list from displacing the problems in the node's health report. */
  private static final int MAX_SERVICES = 256;

  private final String name;
  private final HostServices host;
  private final LongFunction<Optional<ClusterHealthExchange.NodeReport>> reports;
  private final Supplier<Optional<ClusterSnapshot>> cluster;
  private final AsyncProbeResultCache<List<HostService>> local;
  private final AsyncProbeResultCache<List<RunningVersion>> servers;

  /**
   * Creates the monitor.
   *
   * @param ensemble queries the ZooKeeper servers; empty unless the node uses several
   * @param reports returns the health report of another node's incarnation
   */
  VersionMonitor(
      String name,
      HostServices host,
      Optional<EnsembleVersions> ensemble,
      LongFunction<Optional<ClusterHealthExchange.NodeReport>> reports,
      Supplier<Optional<ClusterSnapshot>> cluster,
      Env env) {
    this.name = name;
    this.host = host;
    this.reports = reports;
    this.cluster = cluster;
    this.local =
        new AsyncProbeResultCache<>(
            "the versions of this host's services", List.of(), SCAN_INTERVAL, host::scan, env);
    Await.Task<List<RunningVersion>> query =
        () -> {
          Set<String> hosts = scannedHosts(published());
          // If no node's host runs mirrorctl's server, the cluster uses an external ensemble.
          return ensemble.isPresent() && !hosts.isEmpty() ? ensemble.get().find(hosts) : List.of();
        };
    this.servers =
        new AsyncProbeResultCache<>(
            "the versions of the ZooKeeper servers", List.of(), Duration.ZERO, query, env);
  }

  /** Starts the background queries that are due. */
  void refresh() {
    local.refresh();
    servers.refresh();
  }

  /** Returns this node and the other services of its host. Other nodes report themselves. */
  List<RunningVersion> ownServices() {
    var self =
        new RunningVersion(
            name,
            ServiceKind.NODE.key(),
            "",
            ProcessHandle.current().pid(),
            Optional.of(BuildIdentity.current().text()));
    return Stream.concat(
            Stream.of(self),
            local.latest().stream()
                .filter(service -> service.kind() != ServiceKind.NODE && host.exists(service))
                .limit(MAX_SERVICES)
                .map(service -> service.on(name)))
        .toList();
  }

  /** Returns the services of all hosts, ordered by host. */
  ClusterVersions current() {
    List<RunningVersion> all = published();
    Set<String> scanned = scannedHosts(all);
    servers.latest().stream().filter(server -> !scanned.contains(server.host())).forEach(all::add);
    all.sort(Comparator.comparing(RunningVersion::host));
    return new ClusterVersions(name, all);
  }

  /** A peer without a report is omitted, because it may be a current node that is starting. */
  private List<RunningVersion> published() {
    List<RunningVersion> all = new ArrayList<>(ownServices());
    for (ClusterSnapshot.Peer peer : cluster.get().map(ClusterSnapshot::peers).orElse(List.of())) {
      ClusterHealthExchange.NodeReport report = reports.apply(peer.incarnation()).orElse(null);
      if (report != null) {
        all.addAll(
            report.services().isEmpty()
                ? List.of(RunningVersion.of(peer.name(), ServiceKind.NODE, Optional.empty()))
                : report.services());
      }
    }
    return all;
  }

  /** Returns the hosts whose nodes report a ZooKeeper server, which need not be queried. */
  private static Set<String> scannedHosts(List<RunningVersion> published) {
    return published.stream()
        .filter(service -> service.hasKind(ServiceKind.ZOOKEEPER))
        .map(RunningVersion::host)
        .collect(Collectors.toSet());
  }
}
