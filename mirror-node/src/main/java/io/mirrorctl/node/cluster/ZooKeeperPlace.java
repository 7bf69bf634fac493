package io.mirrorctl.node.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.dlm.store.StorePath;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.util.Optional;

/**
 * Where clusters are kept. As text it is {@code host:port}, several with commas, and after the last
 * one the root, unless that is the default: {@code a:2181,b:2181/mirrors}.
 *
 * @param servers {@code host:port}, several with commas
 * @param root path of the znode below which each cluster has one with its name
 */
public record ZooKeeperPlace(String servers, String root) {
  private static final String USUAL_ROOT = "/mirrorctl";

  /** Refuses what cannot be meant, with {@link IllegalArgumentException}. */
  public ZooKeeperPlace {
    checkArgument(
        root.indexOf(',') < 0,
        "\"%s\": a path stands once, behind the last server",
        servers + root);
    StorePath.any(root);
  }

  /**
   * What operators write.
   *
   * @param address the servers, perhaps with the root
   * @param root the root, if it was said apart from them
   */
  public static ZooKeeperPlace of(String address, Optional<String> root) {
    int slash = address.indexOf('/');
    if (slash < 0) {
      return new ZooKeeperPlace(address, root.orElse(USUAL_ROOT));
    }
    String path = address.substring(slash);
    checkArgument(
        root.isEmpty() || root.get().equals(path),
        "--zookeeper %s and --zookeeper-root %s name two roots; leave one out",
        address,
        root.orElse(""));
    return new ZooKeeperPlace(address.substring(0, slash), path);
  }

  /** Where a cluster is that is reached so. */
  static ZooKeeperPlace of(ZooKeeperOptions cluster) {
    return new ZooKeeperPlace(cluster.connectString(), StorePath.parent(cluster.root()));
  }

  /** How to reach a cluster. */
  public ZooKeeperOptions cluster(String name) {
    String above = root.equals(StorePath.ROOT) ? "" : root;
    return ZooKeeperOptions.of(servers, above + "/" + ClusterConfig.checkCluster(name));
  }

  @Override
  public String toString() {
    return root.equals(USUAL_ROOT) ? servers : servers + root;
  }
}
