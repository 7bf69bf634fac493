package io.mirrorctl.node.daemon;

import io.mirrorctl.core.array.ArrayOptions;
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
import java.util.function.Consumer;

/**
 * How a node is to run.
 *
 * @param name of the node
 * @param socket the control socket, by which the commands of {@code mirrorctl} find the node; they
 *     do not if there is none
 * @param nbd where its arrays are offered; nowhere if empty
 * @param tls of the NBD server
 * @param diskTls certificates for disks at {@code nbds://} URLs
 * @param cluster that the node belongs to, if any
 * @param arrays to be assembled before the node serves
 * @param http where it reports its status, if anywhere
 * @param scan where the node looks for members, and the arrays it is to have besides
 * @param allowed from where clients and initiators may connect over TCP; from everywhere if empty
 * @param targets what it offers over iSCSI
 * @param diskTimeout how long a disk may answer nothing before an array goes on without it; see
 *     {@link ArrayOptions}
 * @param settings what it was started with, as its configuration file would have it; empty if a
 *     program started it. Only reported, never used
 * @param autoReAdd whether a disk that returns after a transient failure is re-added automatically
 */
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
    TargetConfig targets,
    Duration diskTimeout,
    Map<String, Object> settings,
    boolean autoReAdd) {

  public NodeConfig {
    settings = Collections.unmodifiableMap(new LinkedHashMap<>(settings));
    nbd = List.copyOf(nbd);
    arrays = List.copyOf(arrays);
    allowed = List.copyOf(allowed);
  }

  /** Creates a configuration in which returning disks are re-added automatically. */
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

  /** Without settings to report. */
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

  /** For NBD clients from everywhere, with the usual time-out of disks. */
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

  /** A node with this name, and nothing else: it has its arrays for itself. */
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

  /** A node of a cluster, and nothing else. */
  public static NodeConfig of(ClusterConfig cluster) {
    return of(cluster.node()).changed(draft -> draft.cluster = Optional.of(cluster));
  }

  /** The same with a control socket. */
  public NodeConfig withSocket(Path path) {
    return changed(draft -> draft.socket = Optional.of(path));
  }

  /** The same, offering its arrays over NBD. */
  public NodeConfig withNbd(Endpoint... addresses) {
    return changed(draft -> draft.nbd = List.of(addresses));
  }

  /** The same with arrays to be assembled before it serves. */
  public NodeConfig withArrays(NodeRequest.Assemble... wanted) {
    return changed(draft -> draft.arrays = List.of(wanted));
  }

  /** The same, looking for members. */
  public NodeConfig withScan(ScanConfig wanted) {
    return changed(draft -> draft.scan = wanted);
  }

  /** The same, reporting its status over HTTP. */
  public NodeConfig withHttp(HttpAddress address) {
    return changed(draft -> draft.http = Optional.of(address));
  }

  /**
   * The same with other patience: how long a disk may answer nothing before an array goes on
   * without it; zero for ever.
   */
  public NodeConfig withDiskTimeout(Duration wanted) {
    return changed(draft -> draft.diskTimeout = wanted);
  }

  /**
   * The same, serving targets over iSCSI. With a {@linkplain #withSocket control socket}, {@code
   * mirrorctl target} creates and changes them.
   */
  public NodeConfig withTargets(TargetConfig wanted) {
    return changed(draft -> draft.targets = wanted);
  }

  /** The same, reporting that it was started with these settings. */
  public NodeConfig withSettings(Map<String, Object> told) {
    return changed(draft -> draft.settings = told);
  }

  /** Returns a copy with the automatic re-add of returning disks turned on or off. */
  public NodeConfig withAutoReAdd(boolean enabled) {
    return changed(draft -> draft.autoReAdd = enabled);
  }

  private NodeConfig changed(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new NodeConfig(
        name,
        draft.socket,
        draft.nbd,
        tls,
        diskTls,
        draft.cluster,
        draft.arrays,
        draft.scan,
        draft.http,
        allowed,
        draft.targets,
        draft.diskTimeout,
        draft.settings,
        draft.autoReAdd);
  }

  /** What a copy can have otherwise; it begins with the values of this one. */
  private final class Draft {
    Optional<Path> socket = socket();
    List<Endpoint> nbd = nbd();
    Optional<ClusterConfig> cluster = cluster();
    List<NodeRequest.Assemble> arrays = arrays();
    ScanConfig scan = scan();
    Optional<HttpAddress> http = http();
    TargetConfig targets = targets();
    Duration diskTimeout = diskTimeout();
    Map<String, Object> settings = settings();
    boolean autoReAdd = autoReAdd();
  }
}
