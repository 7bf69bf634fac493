package io.mirrorctl.node.cluster;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.EnsembleProbe;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletionStage;

/** A node's access to the ZooKeeper servers. */
@FunctionalInterface
public interface EnsembleConnector {
  /** Reaches the servers over the network. */
  EnsembleConnector NETWORK =
      new EnsembleConnector() {
        @Override
        public CompletionStage<Store> connect(ZooKeeperOptions servers, Loop loop) {
          return ZooKeeperStore.connectRestricting(servers, loop).thenApply(store -> store);
        }

        @Override
        public Optional<Duration> failoverExceeding(Duration session, ZooKeeperOptions servers)
            throws IOException {
          return EnsembleProbe.failoverExceeding(session, servers);
        }
      };

  /** Opens a session, which delivers its results and events on a loop. */
  CompletionStage<Store> connect(ZooKeeperOptions servers, Loop loop);

  /** Returns the time to replace a silent leader, if it is known to exceed a session's timeout. */
  default Optional<Duration> failoverExceeding(Duration session, ZooKeeperOptions servers)
      throws IOException {
    return Optional.empty();
  }
}
