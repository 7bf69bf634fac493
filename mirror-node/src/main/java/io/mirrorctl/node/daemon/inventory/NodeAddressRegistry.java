package io.mirrorctl.node.daemon.inventory;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import com.google.common.collect.Multimaps;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.KnownServerAddresses;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.URLEncoder;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;

/**
 * A directory of the NBD addresses and disk servers of a cluster's nodes. Each node publishes its
 * own record when it starts. The record remains while the node is down, so a host always learns the
 * addresses of all nodes when it attaches an array.
 */
public final class NodeAddressRegistry {
  private static final System.Logger LOG = System.getLogger(NodeAddressRegistry.class.getName());

  /**
   * The record that a node publishes.
   *
   * @param nbd the URLs at which other hosts can reach the node
   * @param disks the URLs in the node's {@code disks} setting that name an export
   */
  record NodeRecord(String name, List<String> nbd, List<String> disks) {
    NodeRecord {
      requireNonNull(name);
      nbd = nbd.stream().map(url -> NbdUri.parse(url).toString()).toList();
      disks = disks.stream().map(url -> NbdUri.parse(url).toString()).toList();
    }
  }

  private final NodeConfig config;
  private final Optional<ClusterMembership> membership;

  public NodeAddressRegistry(NodeConfig config, Optional<ClusterMembership> membership) {
    this.config = config;
    this.membership = membership;
  }

  /**
   * Publishes this node's record. A failure is only logged, because the node can serve clients
   * without the record.
   */
  public void publish(List<Endpoint> addresses) {
    if (membership.isEmpty()) {
      return;
    }
    List<String> nbd =
        addresses.stream()
            .flatMap(address -> advertisedAddress(address).stream())
            .map(address -> new NbdUri(requiresTls(), address, "", Optional.empty()).toString())
            .toList();
    List<String> disks =
        config.scan().disks().stream()
            .filter(disk -> NbdUri.hasNbdScheme(disk) && !NbdUri.parse(disk).export().isEmpty())
            .toList();
    try {
      records()
          .update(
              "node-" + URLEncoder.encode(config.name(), UTF_8),
              _ -> VersionedJsonCodec.encode(new NodeRecord(config.name(), nbd, disks)));
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot publish the addresses of this node: {0}; restart the node so that other hosts can discover it",
          e.getMessage());
    }
  }

  /**
   * Converts a listening address to one that other hosts can connect to. Returns empty if the
   * address is valid only on this host, such as a loopback address.
   */
  static Optional<Endpoint> advertisedAddress(Endpoint address) {
    if (!(address instanceof Endpoint.Tcp(String host, int port)) || host.equals("localhost")) {
      return Optional.empty();
    }
    boolean numeric = InetAddresses.isInetAddress(host);
    if (host.isEmpty() || (numeric && InetAddresses.forString(host).isAnyLocalAddress())) {
      return Optional.of(new Endpoint.Tcp(HostName.local(), port));
    }
    return numeric && InetAddresses.forString(host).isLoopbackAddress()
        ? Optional.empty()
        : Optional.of(address);
  }

  /** Reads the directory. The addresses of ejected nodes are omitted. */
  public KnownServerAddresses topology(Set<String> sharedArrays) throws IOException {
    List<String> peers = new ArrayList<>();
    Map<String, String> disks = new TreeMap<>();
    if (membership.isPresent()) {
      List<NodeRecord> nodes = load();
      Set<String> others = new HashSet<>();
      membership.get().members().nodes().forEach(node -> others.add(node.name()));
      membership.get().offlineNodes().forEach(node -> others.add(node.name()));
      others.remove(config.name());
      for (NodeRecord node : nodes) {
        if (others.contains(node.name())) {
          peers.addAll(node.nbd());
        }
        // Omit a short name (node:export) that would match several disks.
        Multimaps.index(node.disks(), url -> NbdUri.parse(url).export())
            .asMap()
            .forEach((export, urls) -> {
              if (urls.size() == 1) {
                disks.put(node.name() + ":" + export, urls.iterator().next());
              }
            });
      }
    }
    NbdClientTls tls = config.diskTls();
    return new KnownServerAddresses(
        membership.map(ClusterMembership::cluster),
        peers,
        disks,
        sharedArrays,
        requiresTls(),
        tls.authorities().map(Path::toAbsolutePath),
        tls.certificate().map(Path::toAbsolutePath),
        tls.key().map(Path::toAbsolutePath));
  }

  /**
   * Returns the NBD addresses that the nodes have published, by node name. The result is empty if
   * the directory cannot be read.
   */
  public Map<String, List<Endpoint>> nbdAddresses() {
    Map<String, List<Endpoint>> addresses = new TreeMap<>();
    try {
      for (NodeRecord node : membership.isPresent() ? load() : List.<NodeRecord>of()) {
        addresses.put(
            node.name(), node.nbd().stream().map(url -> NbdUri.parse(url).address()).toList());
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot read the addresses of the nodes: {0}", e.getMessage());
    }
    return addresses;
  }

  private List<NodeRecord> load() throws IOException {
    List<NodeRecord> nodes = new ArrayList<>();
    records()
        .readAll()
        .forEach((name, text) -> {
          try {
            nodes.add(VersionedJsonCodec.decode(text, NodeRecord.class));
          } catch (IOException e) {
            LOG.log(
                Level.WARNING,
                "ignoring the unreadable node address record /directory/{0}: {1}",
                name,
                e.getMessage());
          }
        });
    return nodes;
  }

  private boolean requiresTls() {
    return config.tls().mode() == NbdTls.Mode.REQUIRE && !config.nbd().isEmpty();
  }

  private ZooKeeperRecordStore records() {
    return new ZooKeeperRecordStore(membership.orElseThrow(), "directory");
  }
}
