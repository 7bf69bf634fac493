package io.mirrorctl.cli.setup;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnore;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * The settings from which the configuration files of a host are generated.
 *
 * @param name the name of the node
 * @param identity the host's private key and certificate, or an empty string outside a cluster
 * @param witness whether the host runs only ZooKeeper
 * @param pools the pools, which {@link SetupState} stores separately
 */
record HostSetupSettings(
    String name,
    Optional<ClusterDefinition> cluster,
    String identity,
    boolean witness,
    List<Export> disks,
    @JsonIgnore HostPools pools) {
  /** A disk that this host exports to the cluster. */
  record Export(String name, String path, int port) {}

  HostSetupSettings(
      String name,
      Optional<ClusterDefinition> cluster,
      String identity,
      boolean witness,
      List<Export> disks,
      @Nullable HostPools pools) {
    this.name = requireNonNull(name);
    this.cluster = cluster;
    this.identity = requireNonNull(identity);
    this.witness = witness;
    this.disks = List.copyOf(disks);
    this.pools = pools == null ? HostPools.NONE : pools;
  }

  HostSetupSettings(
      String name,
      Optional<ClusterDefinition> cluster,
      String identity,
      boolean witness,
      List<Export> disks) {
    this(name, cluster, identity, witness, disks, HostPools.NONE);
  }

  /** Returns this host's entry in its cluster. */
  ClusterHost self() {
    return cluster.orElseThrow().host(name).orElseThrow();
  }

  HostSetupSettings with(ClusterDefinition changed) {
    return new HostSetupSettings(name, Optional.of(changed), identity, witness, disks, pools);
  }

  HostSetupSettings with(ClusterDefinition changed, String newIdentity) {
    return new HostSetupSettings(name, Optional.of(changed), newIdentity, witness, disks, pools);
  }

  HostSetupSettings with(HostPools changed) {
    return new HostSetupSettings(name, cluster, identity, witness, disks, changed);
  }

  /** Returns the disks and pools for which this host runs a server. */
  List<Export> served() {
    return Stream.concat(
            disks.stream(),
            pools.entries().stream().filter(_ -> cluster.isPresent()).map(HostPools.Entry::export))
        .toList();
  }

  /** Returns the URL below which a pool's files are exported. */
  String url(HostPools.Entry pool) {
    return url(new Export("", pool.directory(), pool.port()));
  }

  /** Returns the URL of a disk, which is also its name in the arrays, and so never changes. */
  String url(Export disk) {
    return new NbdUri(
            cluster.orElseThrow().tls() && !cluster.orElseThrow().tlsAddedLater(),
            new Endpoint.Tcp(self().firstAddress(), disk.port()),
            disk.name(),
            Optional.empty())
        .toString();
  }

  /** Returns the TCP ports on which the host's services listen. */
  Set<Integer> ports() {
    Set<Integer> ports = new TreeSet<>();
    if (cluster.isPresent() && self().votes()) {
      Collections.addAll(
          ports, ClusterHost.ZOOKEEPER_PORT, ClusterHost.QUORUM_PORT, ClusterHost.ELECTION_PORT);
    }
    if (cluster.isPresent() && !witness) {
      ports.add(ClusterHost.NODE_PORT);
    }
    served().forEach(disk -> ports.add(disk.port()));
    return ports;
  }
}
