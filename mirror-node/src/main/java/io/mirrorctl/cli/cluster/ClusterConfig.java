package io.mirrorctl.cli.cluster;

import io.mirrorctl.dlm.cluster.PathPolicy;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;

/** The earlier name of {@link io.mirrorctl.node.cluster.ClusterConfig}. */
@Deprecated
public record ClusterConfig(
    String cluster,
    String node,
    OptionalInt number,
    Optional<ZooKeeperOptions> servers,
    Optional<EmbeddedZooKeeper.Options> embedded,
    Optional<Duration> sessionTimeout,
    Optional<String> fence,
    PathPolicy paths) {
  public static final Duration DEFAULT_SESSION =
      io.mirrorctl.node.cluster.ClusterConfig.DEFAULT_SESSION;

  public ClusterConfig {
    var _ =
        new io.mirrorctl.node.cluster.ClusterConfig(
            cluster,
            node,
            number,
            servers,
            embedded,
            sessionTimeout,
            fence,
            false,
            Optional.empty(),
            paths);
  }

  public static ClusterConfig of(String cluster, String node, String zookeeper) {
    return of(io.mirrorctl.node.cluster.ClusterConfig.of(cluster, node, zookeeper));
  }

  private static ClusterConfig of(io.mirrorctl.node.cluster.ClusterConfig current) {
    return new ClusterConfig(
        current.cluster(),
        current.node(),
        current.number(),
        current.servers(),
        current.embedded(),
        current.sessionTimeout(),
        current.fence(),
        current.paths());
  }

  public ClusterConfig withSessionTimeout(Duration timeout) {
    return of(moved().withSessionTimeout(timeout));
  }

  public ClusterConfig withFence(String command) {
    return of(moved().withFence(command));
  }

  public static String root(String cluster) {
    return io.mirrorctl.node.cluster.ClusterConfig.root(cluster);
  }

  /** Converts this configuration to the type that has replaced it. */
  public io.mirrorctl.node.cluster.ClusterConfig moved() {
    return new io.mirrorctl.node.cluster.ClusterConfig(
        cluster,
        node,
        number,
        servers,
        embedded,
        sessionTimeout,
        fence,
        false,
        Optional.empty(),
        paths);
  }
}
