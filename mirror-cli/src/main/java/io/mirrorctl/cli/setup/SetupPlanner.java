package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.stream.Collectors.joining;

import com.google.common.base.Splitter;
import com.google.common.collect.Sets;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

/**
 * The planner that validates the options of {@code setup} against the host and computes the desired
 * settings. The planner does not modify the host, except through {@link
 * DiskExportPreparer#excludeFromMd}. Invalid options cause an {@link IllegalArgumentException}.
 *
 * @param previous the settings of the last run
 * @param force whether a running host may be dropped
 */
record SetupPlanner(
    SetupOptions options,
    Optional<HostSetupSettings> previous,
    HostNetwork network,
    DiskExportPreparer exports,
    boolean force) {
  HostSetupSettings plan(String hostName) throws IOException {
    HostSetupSettings settings = planWithoutPools(hostName);
    return settings.with(
        new PoolPlanner(options, settings, previousPools(), exports).plan(network));
  }

  private HostPools previousPools() {
    return previous.map(HostSetupSettings::pools).orElse(HostPools.NONE);
  }

  private HostSetupSettings planWithoutPools(String hostName) throws IOException {
    checkArgument(
        options.cluster.isEmpty() || options.join.isEmpty(),
        "use --cluster on the first host and --join on the others, but not both");
    Optional<ClusterDefinition> known = knownCluster();
    if (known.isEmpty() && options.cluster.isEmpty()) {
      checkArgument(
          options.disks.isEmpty() && options.removedDisks.isEmpty(),
          "only a cluster exports disks; add --cluster or --join, or on a single host, use --pool or pass the disks to the create command");
      checkArgument(
          options.hosts.isEmpty() && !options.witness && options.zookeeper.isEmpty(),
          "this host is not in a cluster; add --cluster NAME or --join FILE");
      return previous.orElse(
          new HostSetupSettings(
              hostName.isEmpty() ? "node" : hostName, Optional.empty(), "", false, List.of()));
    }
    ClusterDefinition cluster = known.isPresent() ? update(known.get()) : create();
    ClusterHost self = findSelf(cluster);
    boolean witness = options.witness || previous.filter(HostSetupSettings::witness).isPresent();
    List<HostSetupSettings.Export> disks = disks(self);
    checkArgument(
        !witness || (self.votes() && disks.isEmpty()),
        "a witness must be one of the three ZooKeeper hosts, and cannot export disks");
    checkArgument(
        previous.isEmpty() || previous.get().witness() == witness,
        "this host runs a node; to make it a witness, first run mirrorctl setup --remove");
    String identity =
        previous
            .filter(old ->
                old.cluster()
                        .map(ClusterDefinition::authority)
                        .equals(Optional.of(cluster.authority()))
                    && old.self().allAddresses().equals(self.allAddresses()))
            .map(HostSetupSettings::identity)
            .orElse("");
    checkMovedHostsRun(cluster, self);
    var settings =
        new HostSetupSettings(
            self.name(),
            Optional.of(cluster),
            identity.isEmpty()
                ? self.newIdentity(cluster.authority())
                : CertificateAuthority.withPublicKey(identity),
            witness,
            disks);
    for (int port :
        Sets.difference(
            settings.ports(), previous.map(HostSetupSettings::ports).orElse(Set.of()))) {
      if (!network.isPortFree(self.address(), port)) {
        throw new CommandException(
            ExitCode.FAILED,
            "another program listens on %s; find it with ss -ltnp, and stop it"
                .formatted(self.endpoint(port)));
      }
    }
    return settings;
  }

  /**
   * Returns the newer of two cluster definitions: this host's own, and the one in the file given
   * with {@code --join}.
   */
  private Optional<ClusterDefinition> knownCluster() throws IOException {
    Optional<ClusterDefinition> own = previous.flatMap(HostSetupSettings::cluster);
    if (options.join.isEmpty()) {
      return own;
    }
    ClusterDefinition given = options.joinedCluster();
    if (own.isEmpty()) {
      // The hosts of a cluster from before TLS was the default cannot reach a host that requires
      // it.
      return Optional.of(given.tlsMode() == NbdTls.Mode.OFF ? given.withNextTlsMode() : given);
    }
    checkSameCluster(own.get().keys().belongsToClusterOf(given.keys()), own.get());
    checkArgument(
        given.revision() != own.get().revision() || given.hasSameHosts(own.get()),
        "the file lists the hosts %s, but this host has %s; pass the correct list with --hosts instead of --join",
        given.hostList(),
        own.get().hostList());
    // A host that has learned the list from --hosts alone may lack the earlier addresses.
    boolean newer =
        given.revision() > own.get().revision()
            || (given.revision() == own.get().revision()
                && given.moves().size() > own.get().moves().size());
    // Only a TlsRollout takes a running host through a pass, because that needs its checks.
    ClusterDefinition next = newer ? given.withTlsOf(own.get()) : own.get();
    return Optional.of(
        next.with(
            own.get()
                .keys()
                .afterJoining(given.keys())
                .afterListing(own.get().hosts(), next.hosts())));
  }

  private static void checkSameCluster(boolean same, ClusterDefinition own) {
    checkArgument(
        same,
        "this host belongs to a different cluster, named %s; to leave it, run mirrorctl setup --remove",
        own.name());
  }

  private ClusterDefinition create() throws IOException {
    checkArgument(
        !options.hosts.isEmpty(), "--cluster requires --hosts, for example --hosts h1,h2,h3");
    List<ClusterHost> hosts = parseHosts(List.of());
    var cluster =
        new ClusterDefinition(
                options.cluster.orElseThrow(),
                0,
                true,
                List.of(),
                options.zookeeper,
                CertificateAuthority.create())
            .withHosts(hosts);
    ClusterHost self = findSelf(cluster);
    for (ClusterHost host : cluster.hosts()) {
      checkArgument(
          host.equals(self) || !isRunning(host),
          "%s is already set up; to join its cluster, copy %s from there and run mirrorctl setup --join FILE",
          host.name(),
          cluster.file());
    }
    return cluster;
  }

  private ClusterDefinition update(ClusterDefinition current) throws IOException {
    checkSameCluster(options.cluster.orElse(current.name()).equals(current.name()), current);
    checkArgument(
        options.zookeeper.isEmpty() || options.zookeeper.equals(current.zookeeper()),
        "--zookeeper can be chosen only when a cluster is created, and %s already exists",
        current.name());
    if (options.hosts.isEmpty()) {
      return current;
    }
    ClusterDefinition next = current.withHosts(parseHosts(current.hosts()));
    for (ClusterHost old : current.hosts()) {
      if (next.hosts().stream().anyMatch(host -> host.address().equals(old.address()))) {
        continue;
      }
      Optional<ClusterHost> moved = next.host(old.name());
      if (moved.isPresent() && !isSetUpAs(old) && isRunning(old)) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s is still running at %s; to move it to %s, first run this command there"
                .formatted(old.name(), old.address(), moved.get().address()));
      }
      if (moved.isEmpty() && !force && isRunning(old)) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "--hosts omits %s, which is still running at %s; list it, or first run mirrorctl setup --remove there. To lock it out although it runs, add --force; its disks then become unavailable"
                .formatted(old.name(), old.address()));
      }
    }
    return next;
  }

  private boolean isSetUpAs(ClusterHost host) {
    return previous.filter(old -> old.name().equals(host.name())).isPresent();
  }

  /**
   * Checks that a ZooKeeper server has started at its new address before this host restarts its own
   * server, because the ensemble would otherwise lose its majority.
   */
  private void checkMovedHostsRun(ClusterDefinition next, ClusterHost self)
      throws CommandException {
    List<ClusterHost> moved =
        next.voters().stream()
            .filter(host ->
                previous
                    .flatMap(HostSetupSettings::cluster)
                    .flatMap(old -> old.host(host.name()))
                    .filter(old -> !old.address().equals(host.address()))
                    .isPresent())
            .toList();
    if (!self.votes() || moved.contains(self)) {
      return;
    }
    for (ClusterHost host : moved) {
      if (!isRunning(host)) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s does not respond at %s, so ZooKeeper would lose its majority while this host restarts its server; check the address, and first run setup there"
                .formatted(host.name(), host.endpoint(ClusterHost.ZOOKEEPER_PORT)));
      }
    }
  }

  private boolean isRunning(ClusterHost host) {
    return network.acceptsConnections(host.address(), host.firstPort());
  }

  private List<ClusterHost> parseHosts(List<ClusterHost> known) {
    List<Map.Entry<String, Optional<String>>> listed =
        options.hosts.stream().map(typed -> parseHost(typed, known)).toList();
    List<String> resolved =
        listed.stream()
            .flatMap(host -> host.getValue().stream())
            .filter(InetAddresses::isInetAddress)
            .toList();
    List<ClusterHost> hosts = new ArrayList<>();
    for (Map.Entry<String, Optional<String>> host : listed) {
      String name = host.getKey();
      Optional<String> address = host.getValue().or(() -> network.resolve(name, resolved));
      checkArgument(
          address.isPresent(),
          "%s does not resolve to an address that other hosts can reach; list it as %s=ADDRESS",
          name,
          name);
      hosts.add(new ClusterHost(name, address.get(), 0));
    }
    return hosts;
  }

  /** Returns the name of a host, and its address if that does not depend on the other hosts. */
  private Map.Entry<String, Optional<String>> parseHost(String typed, List<ClusterHost> known) {
    List<String> parts = Splitter.on('=').limit(2).trimResults().splitToList(typed);
    String name = parts.getFirst();
    ClusterHost.checkName(name);
    return Map.entry(
        name,
        parts.stream()
            .skip(1)
            .findFirst()
            .or(() ->
                known.stream()
                    .filter(host -> host.name().equals(name))
                    .map(ClusterHost::address)
                    .findFirst())
            .or(() -> network.resolve(name, List.of())));
  }

  private ClusterHost findSelf(ClusterDefinition cluster) throws IOException {
    List<ClusterHost> local = new ArrayList<>();
    for (ClusterHost host : cluster.hosts()) {
      if (network.isLocal(host.address())) {
        local.add(host);
      }
    }
    Optional<ClusterHost> known = previous.flatMap(old -> cluster.host(old.name()));
    if (local.isEmpty() && known.isPresent()) {
      throw new IllegalArgumentException(adviceForLostAddress(cluster, known.get()));
    }
    checkArgument(
        local.size() == 1,
        "this host has %s of the addresses in %s; pass --hosts with a list that includes it exactly once",
        local.isEmpty() ? "none" : "several",
        cluster.hostList());
    ClusterHost self = local.getFirst();
    previous.ifPresent(old ->
        checkArgument(
            old.name().equals(self.name()),
            "this host was set up as %s, and its name cannot change; keep it in --hosts, or first run mirrorctl setup --remove",
            old.name()));
    return self;
  }

  private String adviceForLostAddress(ClusterDefinition cluster, ClusterHost self)
      throws IOException {
    List<String> others =
        cluster.hosts().stream()
            .filter(one -> !one.equals(self))
            .map(ClusterHost::address)
            .toList();
    Optional<String> found = network.resolve(self.name(), others);
    if (found.isEmpty() || !network.isLocal(found.get())) {
      found = network.ownAddressTowards(others);
    }
    String entry = self.name() + "=" + found.orElse("ADDRESS");
    return "this host has none of the addresses in %s; if its address has changed, run mirrorctl setup --hosts %s here, and then on each other host"
        .formatted(
            cluster.hostList(),
            cluster.hosts().stream()
                .map(host -> host.equals(self) ? entry : host.name())
                .collect(joining(",")));
  }

  private List<HostSetupSettings.Export> disks(ClusterHost self) throws IOException {
    List<HostSetupSettings.Export> disks =
        new ArrayList<>(previous.map(HostSetupSettings::disks).orElse(List.of()));
    List<HostSetupSettings.Export> pools =
        previousPools().entries().stream().map(HostPools.Entry::export).toList();
    int port =
        Stream.concat(disks.stream(), pools.stream())
            .mapToInt(disk -> disk.port() + 1)
            .reduce(ClusterHost.FIRST_DISK_PORT, Math::max);
    for (String name : options.removedDisks) {
      boolean found =
          disks.removeIf(disk ->
              List.of(disk.name(), self.name() + ":" + disk.name(), disk.path()).contains(name));
      checkArgument(
          found,
          "this host exports no disk %s; its disks are %s",
          name,
          disks.stream().map(HostSetupSettings.Export::name).toList());
    }
    for (Path typed : options.disks) {
      Path path = typed.toAbsolutePath().normalize();
      if (isExported(path, disks)) {
        continue;
      }
      String recorded = PersistentDeviceNameResolver.HOST.preferredName(path.toString());
      for (HostSetupSettings.Export other : disks) {
        checkArgument(
            !other.path().equals(recorded),
            "the export %s was set up as %s, but that name now refers to another disk; to replace the export, add --remove-disk %s. To export both disks, specify a link to the new one, such as one in /dev/disk/by-path",
            other.name(),
            recorded,
            other.name());
      }
      exports.excludeFromMd(path);
      checkUnused(path);
      while (!network.isPortFree(self.address(), port)) {
        port++;
      }
      String name =
          freeName(
              path.getFileName().toString().replaceAll("[^\\w.-]", "_"),
              Stream.concat(disks.stream(), pools.stream())
                  .map(HostSetupSettings.Export::name)
                  .toList());
      disks.add(new HostSetupSettings.Export(name, recorded, port++));
    }
    return disks;
  }

  private boolean isExported(Path path, List<HostSetupSettings.Export> disks) throws IOException {
    for (HostSetupSettings.Export disk : disks) {
      if (exports.isAt(disk, path)) {
        return true;
      }
    }
    return false;
  }

  static String freeName(String base, List<String> taken) {
    String name = base;
    for (int suffix = 2; taken.contains(name); suffix++) {
      name = base + "-" + suffix;
    }
    return name;
  }

  private static void checkUnused(Path path) throws IOException {
    try (OpenDiskSet open =
        OpenDiskSet.openForOverwrite(DiskOpener.DEFAULT, List.of(path.toString()))) {
      Optional<String> contents =
          ExistingDataDetector.findIgnoringArrays(open.devices().getFirst());
      if (contents.isPresent()) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s holds %s; choose a blank disk. To destroy the data on a block device, run blkdiscard --force --zeroout %s"
                .formatted(path, contents.get(), ShellQuoter.quote(path.toString())));
      }
    }
  }
}
