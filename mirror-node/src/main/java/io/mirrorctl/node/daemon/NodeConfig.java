package io.mirrorctl.node.daemon;

import com.google.common.collect.Sets;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;

/**
 * The configuration of a node.
 *
 * @param name the name of the node
 * @param socket the control socket through which {@code mirrorctl} commands reach the node; if it
 *     is empty, commands cannot reach the node
 * @param nbd the addresses at which the arrays are exported over NBD; the list can be empty
 * @param tls the TLS settings of the NBD server
 * @param diskTls the certificates for disks at {@code nbds://} URLs
 * @param cluster the cluster that the node belongs to, if any
 * @param arrays the arrays to assemble before the node starts serving
 * @param http the address at which the node reports its status, if any
 * @param scan where the node searches for members, and which additional arrays it starts
 * @param allowed the addresses from which clients and initiators may connect over TCP; any address
 *     if empty. {@link TargetConfig#allowed} can replace this list for initiators
 * @param targets the iSCSI configuration
 * @param diskTimeout how long a disk may be unresponsive before an array continues without it; see
 *     {@link ArrayOptions}
 * @param settings the startup settings in the form of the configuration file; empty if a program
 *     started the node. The node only reports these settings and never acts on them
 * @param autoReAdd whether a disk that returns after a transient failure is re-added automatically
 * @param volumes the pools of this host, and the settings for volumes
 * @param writeCache see {@link #withWriteCache}
 * @param insecure see {@link #withInsecure}
 */
@Api
public record NodeConfig(
    String name,
    Optional<Path> socket,
    List<Endpoint> nbd,
    NbdTls tls,
    NbdClientTls diskTls,
    Optional<ClusterConfig> cluster,
    List<NodeRequest.Assemble> arrays,
    ScanConfig scan,
    Optional<HttpAddress> http,
    List<AddressRange> allowed,
    @Internal TargetConfig targets,
    Duration diskTimeout,
    Map<String, Object> settings,
    boolean autoReAdd,
    VolumeConfig volumes,
    boolean writeCache,
    Set<Insecure> insecure) {

  public NodeConfig {
    settings = Collections.unmodifiableMap(new LinkedHashMap<>(settings));
    nbd = List.copyOf(nbd);
    insecure = Sets.immutableEnumSet(insecure);
    arrays = List.copyOf(arrays);
    allowed = List.copyOf(allowed);
    volumes.checkPools(cluster.isPresent());
  }

  /** Creates a configuration that authenticates all clients and has no write cache. */
  @Internal
  public NodeConfig(
      String name,
      Optional<Path> socket,
      List<Endpoint> nbd,
      NbdTls tls,
      NbdClientTls diskTls,
      Optional<ClusterConfig> cluster,
      List<NodeRequest.Assemble> arrays,
      ScanConfig scan,
      Optional<HttpAddress> http,
      List<AddressRange> allowed,
      TargetConfig targets,
      Duration diskTimeout,
      Map<String, Object> settings,
      boolean autoReAdd,
      VolumeConfig volumes) {
    this(
        name,
        socket,
        nbd,
        tls,
        diskTls,
        cluster,
        arrays,
        scan,
        http,
        allowed,
        targets,
        diskTimeout,
        settings,
        autoReAdd,
        volumes,
        false,
        Set.of());
  }

  /** Creates a configuration without pools. */
  @Internal
  public NodeConfig(
      String name,
      Optional<Path> socket,
      List<Endpoint> nbd,
      NbdTls tls,
      NbdClientTls diskTls,
      Optional<ClusterConfig> cluster,
      List<NodeRequest.Assemble> arrays,
      ScanConfig scan,
      Optional<HttpAddress> http,
      List<AddressRange> allowed,
      TargetConfig targets,
      Duration diskTimeout,
      Map<String, Object> settings,
      boolean autoReAdd) {
    this(
        name,
        socket,
        nbd,
        tls,
        diskTls,
        cluster,
        arrays,
        scan,
        http,
        allowed,
        targets,
        diskTimeout,
        settings,
        autoReAdd,
        VolumeConfig.DEFAULT);
  }

  /**
   * Creates a configuration in which the node automatically re-adds a disk that returns after a
   * transient failure.
   */
  @Internal
  public NodeConfig(
      String name,
      Optional<Path> socket,
      List<Endpoint> nbd,
      NbdTls tls,
      NbdClientTls diskTls,
      Optional<ClusterConfig> cluster,
      List<NodeRequest.Assemble> arrays,
      ScanConfig scan,
      Optional<HttpAddress> http,
      List<AddressRange> allowed,
      TargetConfig targets,
      Duration diskTimeout,
      Map<String, Object> settings) {
    this(
        name,
        socket,
        nbd,
        tls,
        diskTls,
        cluster,
        arrays,
        scan,
        http,
        allowed,
        targets,
        diskTimeout,
        settings,
        true);
  }

  /**
   * Creates a configuration with an empty {@code settings} map. The map is used only in reports.
   */
  @Internal
  public NodeConfig(
      String name,
      Optional<Path> socket,
      List<Endpoint> nbd,
      NbdTls tls,
      NbdClientTls diskTls,
      Optional<ClusterConfig> cluster,
      List<NodeRequest.Assemble> arrays,
      ScanConfig scan,
      Optional<HttpAddress> http,
      List<AddressRange> allowed,
      TargetConfig targets,
      Duration diskTimeout) {
    this(
        name,
        socket,
        nbd,
        tls,
        diskTls,
        cluster,
        arrays,
        scan,
        http,
        allowed,
        targets,
        diskTimeout,
        Map.of());
  }

  /**
   * Creates a configuration that accepts NBD clients from any address and uses the default disk
   * timeout.
   */
  public NodeConfig(
      String name,
      Optional<Path> socket,
      List<Endpoint> nbd,
      NbdTls tls,
      NbdClientTls diskTls,
      Optional<ClusterConfig> cluster,
      List<NodeRequest.Assemble> arrays,
      ScanConfig scan,
      Optional<HttpAddress> http) {
    this(
        name,
        socket,
        nbd,
        tls,
        diskTls,
        cluster,
        arrays,
        scan,
        http,
        List.of(),
        TargetConfig.NONE,
        ArrayOptions.DISK_TIMEOUT);
  }

  /** Returns the minimal configuration of a standalone node with the given name. */
  public static NodeConfig of(String name) {
    return new NodeConfig(
        name,
        Optional.empty(),
        List.of(),
        NbdTls.OFF,
        NbdClientTls.DEFAULT,
        Optional.empty(),
        List.of(),
        ScanConfig.NONE,
        Optional.empty());
  }

  /** Returns the minimal configuration of a cluster node. */
  public static NodeConfig of(ClusterConfig cluster) {
    return of(cluster.node()).copyWith(draft -> draft.cluster = Optional.of(cluster));
  }

  /** Returns the addresses from which iSCSI initiators may connect; any address if empty. */
  public List<AddressRange> allowedInitiators() {
    return targets.allowed().isEmpty() ? allowed : targets.allowed();
  }

  /** Returns a copy with a control socket. */
  public NodeConfig withSocket(Path path) {
    return copyWith(draft -> draft.socket = Optional.of(path));
  }

  /**
   * Returns a copy that exports the arrays over NBD at the given addresses. With a TCP address, the
   * node starts only if {@link #withTls} requires client certificates, or {@link #withInsecure}
   * names NBD.
   */
  public NodeConfig withNbd(Endpoint... addresses) {
    return copyWith(draft -> draft.nbd = List.of(addresses));
  }

  /** Returns a copy with the TLS settings of the NBD server; see {@link NbdTls#mutual}. */
  public NodeConfig withTls(NbdTls value) {
    return copyWith(draft -> draft.tls = value);
  }

  /** Returns a copy with the certificates for disks and pools at {@code nbds://} URLs. */
  public NodeConfig withDiskTls(NbdClientTls value) {
    return copyWith(draft -> draft.diskTls = value);
  }

  /** Returns a copy with the arrays that the node assembles before it starts serving. */
  public NodeConfig withArrays(NodeRequest.Assemble... value) {
    return copyWith(draft -> draft.arrays = List.of(value));
  }

  /** Returns a copy with the given settings for discovering member disks. */
  public NodeConfig withScan(ScanConfig value) {
    return copyWith(draft -> draft.scan = value);
  }

  /** Returns a copy that reports the node's status over HTTP. */
  public NodeConfig withHttp(HttpAddress address) {
    return copyWith(draft -> draft.http = Optional.of(address));
  }

  /**
   * Returns a copy with the given disk timeout. If a disk is unresponsive for longer than this
   * timeout, its array continues without it. Zero disables the timeout.
   */
  public NodeConfig withDiskTimeout(Duration value) {
    return copyWith(draft -> draft.diskTimeout = value);
  }

  /**
   * Returns a copy that serves iSCSI targets. If the node has a {@linkplain #withSocket control
   * socket}, operators can create and change targets with {@code mirrorctl target}.
   */
  @Internal
  public NodeConfig withTargets(TargetConfig value) {
    return copyWith(draft -> draft.targets = value);
  }

  /** Returns a copy with the given startup settings, for use in reports. */
  public NodeConfig withSettings(Map<String, Object> startupSettings) {
    return copyWith(draft -> draft.settings = startupSettings);
  }

  /**
   * Returns a copy that enables or disables automatic re-add. With automatic re-add, the node
   * re-adds a disk that returns after a transient failure.
   */
  public NodeConfig withAutoReAdd(boolean enabled) {
    return copyWith(draft -> draft.autoReAdd = enabled);
  }

  /** Returns a copy with the given pools and settings for volumes. */
  public NodeConfig withVolumes(VolumeConfig value) {
    return copyWith(draft -> draft.volumes = value);
  }

  /**
   * Returns a copy that acknowledges the writes of iSCSI initiators and NBD clients before they are
   * durable. A power failure can then lose such writes without an error. This is off by default.
   * Attachments and the devices of the Java API always use the disks' caches.
   */
  public NodeConfig withWriteCache(boolean enabled) {
    return copyWith(draft -> draft.writeCache = enabled);
  }

  /**
   * Returns a copy that works without authentication for exactly the given protocols. Everyone who
   * can reach their ports can then read and destroy the data.
   */
  public NodeConfig withInsecure(Insecure... protocols) {
    return copyWith(draft -> draft.insecure = Set.copyOf(List.of(protocols)));
  }

  private NodeConfig copyWith(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new NodeConfig(
        name,
        draft.socket,
        draft.nbd,
        draft.tls,
        draft.diskTls,
        draft.cluster,
        draft.arrays,
        draft.scan,
        draft.http,
        allowed,
        draft.targets,
        draft.diskTimeout,
        draft.settings,
        draft.autoReAdd,
        draft.volumes,
        draft.writeCache,
        draft.insecure);
  }

  /**
   * A mutable set of settings, used to build a modified copy of this configuration. Each setting
   * starts with the value from this configuration.
   */
  private final class Draft {
    Optional<Path> socket = socket();
    List<Endpoint> nbd = nbd();
    NbdTls tls = tls();
    NbdClientTls diskTls = diskTls();
    Optional<ClusterConfig> cluster = cluster();
    List<NodeRequest.Assemble> arrays = arrays();
    ScanConfig scan = scan();
    Optional<HttpAddress> http = http();
    TargetConfig targets = targets();
    Duration diskTimeout = diskTimeout();
    Map<String, Object> settings = settings();
    boolean autoReAdd = autoReAdd();
    VolumeConfig volumes = volumes();
    boolean writeCache = writeCache();
    Set<Insecure> insecure = insecure();
  }
}
