package io.mirrorctl.cli.setup;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.host.SystemdUnitEscaper;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.nbd.ClientTlsPolicy;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.MovedHosts;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

/**
 * A generator that produces a host's configuration files and lists the systemd units that use the
 * files.
 */
final class HostConfigFileGenerator {
  static final String NODE_UNIT = "mirrorctl@node.service";

  static final String CA = "/etc/mirrorctl/cluster-ca.pem";
  static final String IDENTITY = "/etc/mirrorctl/host.pem";
  static final String UNIT_DIRECTORY = "/etc/systemd/system/";
  static final String MOUNT_OPTIONS = "noatime,nodev,nosuid,noexec";
  private static final String ZOOKEEPER_USER = "/etc/mirrorctl/zookeeper-user";
  private static final String HEADER =
      "# Written by \"mirrorctl setup\", which never overwrites your changes.\n";

  private final HostSetupSettings settings;
  private final Map<String, String> files = new LinkedHashMap<>();
  private final Map<String, String> unitsByFile = new HashMap<>();
  private final List<String> units = new ArrayList<>();
  private final List<String> commands = new ArrayList<>();

  /**
   * Generates the files.
   *
   * @param tlsHosts the hosts with which clients use TLS so far. A host that leaves the cluster
   *     stays on that list, because attachments and arrays may still have its address
   */
  HostConfigFileGenerator(HostSetupSettings settings, List<String> tlsHosts) throws IOException {
    this.settings = settings;
    settings.pools().entries().forEach(this::addMount);
    if (settings.cluster().isPresent()) {
      ClusterDefinition cluster = settings.cluster().get();
      files.put(cluster.file(), VersionedJsonCodec.encode(cluster));
      var authorities = new StringBuilder();
      for (CertificateAuthority key : cluster.keys().accepted()) {
        authorities.append(key.certificate());
      }
      files.put(CA, authorities.toString());
      files.put(IDENTITY, settings.identity());
      if (!cluster.moves().isEmpty()) {
        files.put(MovedHosts.HOST_FILE, HEADER + MovedHosts.format(cluster.moves()));
      }
      if (cluster.tlsAddedLater()) {
        files.put(ClientTlsPolicy.HOST_FILE, HEADER + clientPolicy(cluster, tlsHosts).format());
      }
      if (settings.self().votes()) {
        addZooKeeper(cluster);
      }
      // This option lets the create and zero-superblock commands reuse a disk that no node has
      // open.
      settings.disks().forEach(disk -> addDiskServer(cluster, disk, "--allow-anonymous"));
      for (HostPools.Entry pool : settings.pools().entries()) {
        addDiskServer(cluster, pool.export(), "--pool-uuid=" + pool.uuid());
        orderAfterMounts(diskUnit(pool.export()), List.of(pool));
      }
    } else {
      orderAfterMounts(NODE_UNIT, settings.pools().entries());
    }
    if (!settings.witness()) {
      addNode();
      units.add("mirrorctl-check.timer");
    }
  }

  /** Returns the contents of each configuration file, keyed by path. */
  Map<String, String> files() {
    return files;
  }

  /** Returns the units in the order in which they start. */
  List<String> units() {
    return units;
  }

  /** Returns the units that run a server. */
  Collection<String> services() {
    return unitsByFile.values();
  }

  /** Returns the shell commands that replace the systemd units on a host without systemd. */
  List<String> commands() {
    return commands;
  }

  /** Returns the unit that must be restarted when a file changes. */
  Optional<String> unitOf(String file) {
    return Optional.ofNullable(unitsByFile.get(file));
  }

  static String diskUnit(HostSetupSettings.Export disk) {
    return "mirrorctl-disk@%s.service".formatted(disk.name());
  }

  private static ClientTlsPolicy clientPolicy(ClusterDefinition cluster, List<String> tlsHosts) {
    Stream<String> current =
        cluster.hosts().stream()
            .flatMap(host -> Stream.concat(Stream.of(host.name()), host.allAddresses().stream()));
    return new ClientTlsPolicy(
        cluster.tls(),
        Stream.concat(tlsHosts.stream(), current).distinct().toList(),
        Path.of(CA),
        Path.of(IDENTITY),
        Path.of(IDENTITY));
  }

  private void addService(String unit, String file, CharSequence text) {
    units.add(unit);
    unitsByFile.put(file, unit);
    files.put(file, HEADER + text);
  }

  /** Adds the unit that mounts a pool's disk whenever the disk is present. */
  private void addMount(HostPools.Entry pool) {
    if (pool.disk().isEmpty()) {
      return;
    }
    String source = pool.mountSource().orElseThrow();
    String unit = pool.mountUnit().orElseThrow();
    units.add(unit);
    commands.add(
        "mount -t xfs -o X-mount.mkdir,%s UUID=%s %s"
            .formatted(MOUNT_OPTIONS, pool.uuid(), pool.directory()));
    files.put(
        UNIT_DIRECTORY + unit,
        HEADER
            + """
            [Unit]
            Description=Pool %s (mirrorctl)
            Documentation=man:mirrorctl-setup(1)
            # Units stop in reverse order, so the pool is unmounted before its disk disappears.
            After=iscsid.service open-iscsi.service iscsi.service blk-availability.service

            [Mount]
            What=%s
            Where=%s
            Type=xfs
            Options=nofail,%s

            # No unit requires this one, so a missing disk does not delay the boot.
            [Install]
            WantedBy=%s
            """
                .formatted(
                    pool.name(),
                    SystemdUnitEscaper.value(source),
                    pool.directory(),
                    MOUNT_OPTIONS,
                    pool.disk().get().byUuid()
                        ? SystemdUnitEscaper.mountUnit(Path.of(source))
                            .replaceFirst("mount$", "device")
                        : "multi-user.target"));
  }

  private void orderAfterMounts(String unit, List<HostPools.Entry> pools) {
    String mounts =
        pools.stream().flatMap(pool -> pool.mountUnit().stream()).distinct().collect(joining(" "));
    if (!mounts.isEmpty()) {
      files.put(
          UNIT_DIRECTORY + unit + ".d/pools.conf",
          HEADER
              + """
              # The service runs without a pool that is not mounted, and stops before a pool is unmounted.
              [Unit]
              After=%s
              """
                  .formatted(mounts));
    }
  }

  private void addZooKeeper(ClusterDefinition cluster) {
    // A later cluster of the same name must not inherit this cluster's data.
    String data = "/var/lib/mirrorctl/zookeeper-" + cluster.keys().history().cluster();
    files.put(data + "/myid", settings.self().serverId() + "\n");
    var text =
        new StringBuilder(
            """
            dataDir=%1$s
            autopurge.purgeInterval=1
            # An unresponsive leader is replaced after 3 seconds, before the leases of the nodes expire.
            tickTime=500
            syncLimit=6
            initLimit=40
            maxSessionTimeout=120000
            # Every port requires a certificate from the cluster's CA.
            secureClientPortAddress=%2$s
            secureClientPort=%3$s
            serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
            ssl.clientAuth=need
            ssl.keyStore.location=%4$s
            ssl.trustStore.location=%5$s
            sslQuorum=true
            ssl.quorum.clientAuth=need
            ssl.quorum.keyStore.location=%4$s
            ssl.quorum.trustStore.location=%5$s
            # The CA certifies only this cluster's hosts, so elections need not depend on reverse DNS.
            ssl.quorum.hostnameVerification=false
            """
                .formatted(
                    data, settings.self().address(), ClusterHost.ZOOKEEPER_PORT, IDENTITY, CA));
    for (ClusterHost voter : cluster.voters()) {
      text.append(
          "server.%s=%s:%s\n"
              .formatted(
                  voter.serverId(),
                  voter.endpoint(ClusterHost.QUORUM_PORT),
                  ClusterHost.ELECTION_PORT));
    }
    Set<String> dropped = cluster.keys().history().dropped().keySet();
    if (!dropped.isEmpty()) {
      text.append("refusedHosts=%s\n".formatted(String.join(",", dropped)));
    }
    commands.add("mirrorctl zookeeper /etc/mirrorctl/zoo.cfg");
    addService("mirrorctl-zookeeper.service", "/etc/mirrorctl/zoo.cfg", text);
  }

  private void addDiskServer(
      ClusterDefinition cluster, HostSetupSettings.Export disk, String kindOption) {
    List<String> options = new ArrayList<>();
    Collections.addAll(
        options, "--name=" + disk.name(), "--nbd=" + settings.self().endpoint(disk.port()));
    options.add(kindOption);
    cluster.hosts().forEach(host -> options.add("--allow=" + host.address()));
    if (cluster.tls()) {
      Collections.addAll(
          options,
          "--tls-cert=" + IDENTITY,
          "--tls-key=" + IDENTITY,
          "--tls-ca=" + CA,
          "--tls-client-certs");
    } else if (cluster.tlsMode() == NbdTls.Mode.ALLOW) {
      Collections.addAll(options, "--tls=allow", "--tls-cert=" + IDENTITY, "--tls-key=" + IDENTITY);
    }
    commands.add(
        Stream.concat(Stream.of("mirrorctl", "serve-disk", disk.path()), options.stream())
            .map(ShellQuoter::quote)
            .collect(joining(" ")));
    addService(
        diskUnit(disk),
        "/etc/mirrorctl/disk-%s.env".formatted(disk.name()),
        SystemdUnitEscaper.variable("DISK", disk.path())
            + SystemdUnitEscaper.arguments("OPTIONS", options));
  }

  private void addNode() {
    Map<String, Object> keys = new LinkedHashMap<>();
    keys.put("name", settings.name());
    settings.cluster().ifPresent(cluster -> addClusterKeys(cluster, keys));
    if (!settings.pools().entries().isEmpty()) {
      keys.put("pools", settings.pools().entries().stream().map(this::poolKeys).toList());
    }
    settings.pools().replaceAfter().ifPresent(time -> keys.put("replace-after", time));
    var text = new StringBuilder();
    keys.forEach((key, value) ->
        text.append(
            "%s: %s\n".formatted(key, ControlSocketJsonSettings.MAPPER.writeValueAsString(value))));
    commands.add("mirrorctl node --config /etc/mirrorctl/node.yaml");
    addService(NODE_UNIT, "/etc/mirrorctl/node.yaml", text);
  }

  private Map<String, String> poolKeys(HostPools.Entry pool) {
    Map<String, String> keys = new LinkedHashMap<>();
    keys.put("name", pool.name());
    keys.put("uuid", pool.uuid().toString());
    if (settings.cluster().isPresent()) {
      keys.put("url", settings.url(pool));
    } else {
      keys.put("path", pool.directory());
    }
    return keys;
  }

  private void addClusterKeys(ClusterDefinition cluster, Map<String, Object> keys) {
    keys.put("cluster", cluster.name());
    if (cluster.zookeeper().isPresent()) {
      files.put(
          ZOOKEEPER_USER,
          cluster.keys().logins().stream()
              .map(key -> cluster.name() + ":" + key.derive("password") + "\n")
              .collect(joining()));
      keys.put("zookeeper", cluster.zookeeper().get());
      keys.put("zookeeper-user", ZOOKEEPER_USER);
    } else {
      keys.put(
          "zookeeper",
          cluster.voters().stream()
              .map(host -> host.endpoint(ClusterHost.ZOOKEEPER_PORT))
              .collect(joining(",")));
      keys.put("zookeeper-tls-ca", CA);
      keys.put("zookeeper-tls-key", IDENTITY);
    }
    keys.put("nbd", settings.self().endpoint(ClusterHost.NODE_PORT));
    keys.put("allow", cluster.hosts().stream().map(ClusterHost::address).toList());
    if (cluster.tls()) {
      keys.put("tls-client-certs", true);
      for (String prefix : List.of("tls-", "disk-tls-")) {
        keys.put(prefix + "ca", CA);
        keys.put(prefix + "cert", IDENTITY);
        keys.put(prefix + "key", IDENTITY);
      }
    } else if (cluster.tlsMode() == NbdTls.Mode.ALLOW) {
      keys.put("tls", "allow");
      keys.put("tls-cert", IDENTITY);
      keys.put("tls-key", IDENTITY);
      keys.put("disk-tls-ca", CA);
      keys.put("disk-tls-cert", IDENTITY);
      keys.put("disk-tls-key", IDENTITY);
    }
    if (!settings.disks().isEmpty()) {
      keys.put("disks", settings.disks().stream().map(settings::url).toList());
    }
  }
}
