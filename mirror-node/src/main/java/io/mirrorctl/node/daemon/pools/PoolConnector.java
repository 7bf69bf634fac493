package io.mirrorctl.node.daemon.pools;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.client.RemotePool;
import io.mirrorctl.node.daemon.PoolConfig;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/** A node's access to pools. */
@FunctionalInterface
public interface PoolConnector {
  /** Returns a pool as an incarnation uses it, without accessing the pool. */
  Pool pool(PoolConfig config, Optional<NodeIdentity> node);

  /** Returns the connector to the directories of this host and to pool servers. */
  static PoolConnector of(NbdClientTls tls, Env env) {
    // An instance remembers its slow operations, by which it tells a busy disk from a hung one.
    Map<PoolConfig, Pool> directories = new ConcurrentHashMap<>();
    return (config, node) ->
        config.isServed()
            ? new RemotePool(NbdUri.parse(config.location()), config.uuid(), tls, node, env)
            : directories.computeIfAbsent(
                config,
                _ -> DirectoryPool.standalone(Path.of(config.location()), config.uuid(), env));
  }
}
