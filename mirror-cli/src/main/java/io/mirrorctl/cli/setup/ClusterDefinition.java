package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;
import static java.util.stream.Collectors.joining;
import static java.util.stream.Collectors.toSet;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.format.SuperblockArrayName;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ZooKeeperLocation;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.IntStream;

/**
 * The contents of the cluster file, which the operator copies to each joining host.
 *
 * @param revision increases with each change of the host list
 * @param tls whether NBD connections must use TLS. The cluster's own ZooKeeper ensemble always uses
 *     TLS.
 * @param zookeeper the servers of an existing ensemble, if the cluster does not run its own
 * @param tlsAddedLater whether the cluster was created without TLS, and has begun to turn it on;
 *     see {@link TlsRollout}. Its disks keep their {@code nbd://} URLs. Earlier releases would use
 *     those without TLS, so it is intended that they reject a file with this key
 * @param history absent until a host has been dropped or the key replaced; see {@link #keys}
 */
record ClusterDefinition(
    String name,
    int revision,
    boolean tls,
    List<ClusterHost> hosts,
    Optional<String> zookeeper,
    CertificateAuthority authority,
    @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean tlsAddedLater,
    @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<ClusterKeys.History> history) {
  static final int VOTERS = 3;
  private static final int MAX_HOSTS = 64;

  ClusterDefinition {
    checkArgument(
        name.matches("[A-Za-z0-9][A-Za-z0-9._-]*"),
        "the cluster name may contain only letters, digits and ._-, and must begin with a letter or digit");
    Optional<String> nameError = SuperblockArrayName.clusterValidationError(name);
    checkArgument(nameError.isEmpty(), "%s", nameError.orElse(""));
    hosts = List.copyOf(hosts);
    requireNonNull(authority);
    checkArgument(hosts.size() <= MAX_HOSTS, "a cluster can have at most %s hosts", MAX_HOSTS);
    Set<String> seen = new HashSet<>();
    for (ClusterHost host : hosts) {
      checkArgument(seen.add(host.name()), "the host %s is listed twice", host.name());
      checkArgument(seen.add(host.address()), "two hosts have the address %s", host.address());
    }
    zookeeper.ifPresent(servers -> {
      var _ = ZooKeeperLocation.of(servers, Optional.empty()).optionsFor(name);
    });
  }

  ClusterDefinition(
      String name,
      int revision,
      boolean tls,
      List<ClusterHost> hosts,
      Optional<String> zookeeper,
      CertificateAuthority authority) {
    this(name, revision, tls, hosts, zookeeper, authority, false, Optional.empty());
  }

  /** Reads a cluster file. */
  static ClusterDefinition read(Path file) throws CommandException {
    try {
      ClusterDefinition cluster = ClusterFileParser.parse(SizeLimitedFileIo.read(file));
      for (CertificateAuthority key : cluster.keys().accepted()) {
        var _ = key.certificate();
      }
      return cluster;
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.USAGE,
          "cannot use %s as a cluster file: %s; copy /etc/mirrorctl/NAME.cluster from a host of the cluster"
              .formatted(file, CommandFailure.of(e).text()),
          e);
    }
  }

  String file() {
    return "/etc/mirrorctl/" + name + ".cluster";
  }

  /** Returns whether the NBD servers of a host with this definition offer or require TLS. */
  NbdTls.Mode tlsMode() {
    if (tls) {
      return NbdTls.Mode.REQUIRE;
    }
    return tlsAddedLater ? NbdTls.Mode.ALLOW : NbdTls.Mode.OFF;
  }

  /** Returns a copy for the next pass of a {@link TlsRollout}. */
  ClusterDefinition withNextTlsMode() {
    return new ClusterDefinition(
        name, revision, tlsAddedLater, hosts, zookeeper, authority, true, history);
  }

  /** Returns a copy with the TLS settings of another definition. */
  ClusterDefinition withTlsOf(ClusterDefinition other) {
    return new ClusterDefinition(
        name, revision, other.tls, hosts, zookeeper, authority, other.tlsAddedLater, history);
  }

  ClusterKeys keys() {
    return new ClusterKeys(
        authority, history.orElseGet(() -> ClusterKeys.History.initial(authority)));
  }

  ClusterDefinition with(ClusterKeys keys) {
    return new ClusterDefinition(
        name,
        revision,
        tls,
        hosts,
        zookeeper,
        keys.authority(),
        tlsAddedLater,
        Optional.of(keys.history()).filter(one -> one.step() > 0 || !one.dropped().isEmpty()));
  }

  List<ClusterHost> voters() {
    return hosts.stream()
        .filter(ClusterHost::votes)
        .sorted(Comparator.comparingInt(ClusterHost::serverId))
        .toList();
  }

  Optional<ClusterHost> host(String hostName) {
    return hosts.stream().filter(host -> host.name().equals(hostName)).findFirst();
  }

  /**
   * Returns whether this definition may replace another definition of the same cluster. Both
   * definitions must have the same cluster name and ZooKeeper settings, and the same TLS setting
   * unless one of them is turning TLS on. In addition, this definition must be newer than the one
   * it replaces, or both must list the same hosts.
   */
  boolean supersedes(ClusterDefinition other) {
    return name.equals(other.name)
        && (tls == other.tls || tlsAddedLater || other.tlsAddedLater)
        && zookeeper.equals(other.zookeeper)
        && (revision > other.revision || hasSameHosts(other));
  }

  /** Returns the current address for each address that a host has left. */
  Map<String, String> moves() {
    Map<String, String> moves = new TreeMap<>();
    for (ClusterHost host : hosts) {
      host.earlierAddresses().forEach(earlier -> moves.put(earlier, host.address()));
      moves.remove(host.address());
    }
    return moves;
  }

  /** Returns whether both definitions have the same hosts, apart from their earlier addresses. */
  boolean hasSameHosts(ClusterDefinition other) {
    return currentHosts().equals(other.currentHosts());
  }

  private Set<ClusterHost> currentHosts() {
    return hosts.stream()
        .map(host -> new ClusterHost(host.name(), host.address(), host.serverId()))
        .collect(toSet());
  }

  /** Returns the host list in the syntax of {@code --hosts}. */
  String hostList() {
    return hosts.stream().map(host -> host.name() + "=" + host.address()).collect(joining(","));
  }

  /**
   * Returns a copy with a new host list. Hosts that stay in the list keep their ZooKeeper IDs, even
   * at a new address. Any unused IDs are assigned, in list order, to hosts that have no ID. The set
   * of ZooKeeper IDs never changes, so a majority before the change always overlaps a majority
   * after it.
   */
  ClusterDefinition withHosts(List<ClusterHost> wanted) {
    List<ClusterHost> next = new ArrayList<>(wanted);
    next.replaceAll(host ->
        host(host.name())
            .map(known -> known.movedTo(host.address()).yielding(wanted))
            .orElse(host));
    if (zookeeper.isEmpty()) {
      checkArgument(
          next.size() >= VOTERS,
          "a cluster needs three hosts, because ZooKeeper must keep a majority when one fails;"
              + " list a third host, which needs no disk and can join with --witness, or use an existing ensemble with --zookeeper");
      var free = new TreeSet<Integer>(IntStream.rangeClosed(1, VOTERS).boxed().toList());
      next.forEach(host -> free.remove(host.serverId()));
      checkArgument(
          hosts.isEmpty() || free.size() <= 1,
          "replace only one of the ZooKeeper hosts (%s) at a time, or the cluster's state would be lost",
          voters().stream().map(ClusterHost::name).collect(joining(", ")));
      next.replaceAll(host ->
          host.votes() || free.isEmpty()
              ? host
              : new ClusterHost(host.name(), host.address(), free.removeFirst()));
    }
    return next.size() == hosts.size() && next.containsAll(hosts)
        ? this
        : new ClusterDefinition(
                name, revision + 1, tls, next, zookeeper, authority, tlsAddedLater, history)
            .with(keys().afterListing(hosts, next));
  }
}
