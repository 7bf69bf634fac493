package io.mirrorctl.cli.turn;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.shutdown.HostClusters;
import io.mirrorctl.cluster.upgrade.TurnSession;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/** A command's own connection to the ZooKeeper servers of its host's cluster. */
final class ClusterConnection implements AutoCloseable {
  private static final System.Logger LOG = System.getLogger(ClusterConnection.class.getName());
  private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(3);

  private final ZooKeeperOptions options;
  private final Loop loop;
  private final TurnSession session = new TurnSession(this::connect);
  private CompletableFuture<Void> closed = CompletableFuture.completedFuture(null);

  /** Returns the settings for each cluster that the files in {@code /etc/mirrorctl} name. */
  static List<ZooKeeperOptions> configured(HostSystem host, Subcommand.Root root)
      throws IOException {
    Set<List<String>> seen = new HashSet<>();
    return new HostClusters(host, root)
        .read().stream().filter(one -> seen.add(List.of(one.connectString(), one.root()))).toList();
  }

  /** Creates a connection that is opened when it is first used. */
  ClusterConnection(ZooKeeperOptions options, Env env) {
    this.options = options;
    this.loop =
        env.loops()
            .start("upgrade", (_, e) -> LOG.log(Level.ERROR, "the ZooKeeper client has failed", e));
  }

  private CompletableFuture<ZooKeeperStore> connect() {
    CompletableFuture<ZooKeeperStore> store = ZooKeeperStore.connect(options, loop);
    closed = store.thenCompose(ZooKeeperStore::closed);
    return store;
  }

  ZooKeeperOptions options() {
    return options;
  }

  TurnSession session() {
    return session;
  }

  /** Ends the session, so that the other hosts need not wait until it expires. */
  @Override
  public void close() {
    session.close();
    try {
      boolean _ = Await.completesWithin(closed, CLOSE_TIMEOUT);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    loop.close();
  }
}
