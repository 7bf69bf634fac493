package io.mirrorctl.node.daemon.process;

import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.Insecure;
import io.mirrorctl.node.daemon.NodeConfig;
import java.util.Optional;

/** The rule that a node must not leave its cluster's state open to other hosts. */
final class ZooKeeperAccessCheck {
  private ZooKeeperAccessCheck() {}

  static void check(NodeConfig config) throws CommandException {
    if (config.insecure().contains(Insecure.ZOOKEEPER)) {
      return;
    }
    Optional<ZooKeeperOptions> servers = config.cluster().flatMap(ClusterConfig::servers);
    if (servers.isPresent() && !servers.get().isLoopback() && !servers.get().hasCredentials()) {
      throw new CommandException(
          ExitCode.USAGE,
          ("this node has no credentials for ZooKeeper %s, so every host that can reach those"
                  + " servers could change the cluster's state. Stop all nodes, and give them the"
                  + " same --zookeeper-user FILE, which contains one line name:password. You can"
                  + " use --zookeeper-jaas instead. --zookeeper-tls-key alone protects the state only if"
                  + " the servers are dedicated to this cluster and require a certificate on every port."
                  + " To accept the risk, use --insecure zookeeper")
              .formatted(servers.get().connectString()));
    }
    Optional<EmbeddedZooKeeper.Options> embedded =
        config.cluster().flatMap(ClusterConfig::embedded);
    if (embedded.isPresent() && !embedded.get().isLoopback()) {
      throw new CommandException(
          ExitCode.USAGE,
          ("the embedded ZooKeeper cannot listen on %s, because it has no TLS. Use 127.0.0.1, run"
                  + " mirrorctl setup for a cluster of several hosts, or accept the risk with"
                  + " --insecure zookeeper")
              .formatted(embedded.get().host()));
    }
  }

  static EmbeddedZooKeeper.Access embeddedAccess(NodeConfig config) {
    return config.insecure().contains(Insecure.ZOOKEEPER)
        ? EmbeddedZooKeeper.Access.ANYONE
        : EmbeddedZooKeeper.Access.USER;
  }
}
