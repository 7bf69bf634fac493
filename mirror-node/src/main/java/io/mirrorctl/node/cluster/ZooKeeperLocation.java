package io.mirrorctl.node.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.dlm.store.StorePath;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.util.Optional;

/**
 * The location of clusters in ZooKeeper. The text form is a comma-separated list of {@code
 * host:port}, followed by the root path, as in {@code a:2181,b:2181/mirrors}. The default root path
 * is omitted.
 *
 * @param servers a comma-separated list of {@code host:port}
 * @param root the path of the znode below which each cluster has a znode with its name
 */
public record ZooKeeperLocation(String servers, String root) {
  private static final String DEFAULT_ROOT = "/mirrorctl";

  /** Validates the location, and throws {@link IllegalArgumentException} if it is invalid. */
  public ZooKeeperLocation {
    checkArgument(
        root.indexOf(',') < 0,
        "\"%s\": a path may appear only once, after the last server",
        servers + root);
    StorePath.checkPath(root);
  }

  /**
   * Parses a location as operators write it.
   *
   * @param address the servers, optionally followed by the root
   * @param root the root, if it was specified separately
   */
  public static ZooKeeperLocation of(String address, Optional<String> root) {
    int slash = address.indexOf('/');
    if (slash < 0) {
      return new ZooKeeperLocation(address, root.orElse(DEFAULT_ROOT));
    }
    String path = address.substring(slash);
    checkArgument(
        root.isEmpty() || root.get().equals(path),
        "--zookeeper %s and --zookeeper-root %s specify different roots; omit one of them",
        address,
        root.orElse(""));
    return new ZooKeeperLocation(address.substring(0, slash), path);
  }

  /** Returns the location that the given connection options refer to. */
  static ZooKeeperLocation of(ZooKeeperOptions cluster) {
    return new ZooKeeperLocation(cluster.connectString(), StorePath.parent(cluster.root()));
  }

  /** Returns the options for connecting to the named cluster. */
  public ZooKeeperOptions optionsFor(String name) {
    String parent = root.equals(StorePath.ROOT) ? "" : root;
    return ZooKeeperOptions.of(servers, parent + "/" + ClusterConfig.checkCluster(name));
  }

  @Override
  public String toString() {
    return root.equals(DEFAULT_ROOT) ? servers : servers + root;
  }
}
