package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import io.mirrorctl.node.daemon.health.KeyRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.function.UnaryOperator;

/**
 * Reaches the {@link KeyRecord} with this host's installed files. Each call has a session of its
 * own, because {@code setup} replaces the credentials and restarts ZooKeeper between calls.
 */
record KeyRecordAccess(HostSystem host, HostNetwork network, Subcommand.Root root) {
  private static final System.Logger LOG = System.getLogger(KeyRecordAccess.class.getName());
  private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(3);

  private interface Work<T> {
    T run(ZooKeeperStore store) throws IOException, InterruptedException;
  }

  KeyRecord read() throws IOException, InterruptedException {
    return inSession(KeyRecord::read);
  }

  KeyRecord update(UnaryOperator<KeyRecord> change) throws IOException, InterruptedException {
    return inSession(store -> KeyRecord.update(store, change));
  }

  /** Restricts all entries of the cluster to the passwords that this host uses now. */
  void restrictEntries() throws IOException, InterruptedException {
    boolean _ =
        inSession(store -> {
          store.restrictEntries();
          return true;
        });
  }

  private <T> T inSession(Work<T> work) throws IOException, InterruptedException {
    Optional<ZooKeeperOptions> options = WitnessZooKeeper.read(host);
    if (options.isEmpty()) {
      options = root.clusterOf(host.path("/etc/mirrorctl/node.yaml"));
    }
    try (Loop loop =
        Env.system()
            .loops()
            .start("setup", (_, e) -> LOG.log(Level.ERROR, "the ZooKeeper client has failed", e))) {
      ZooKeeperStore store =
          Await.interruptibly(
              network.connect(
                  options.orElseThrow(() -> new IOException("node.yaml names no ZooKeeper")), loop),
              "connecting to ZooKeeper");
      try {
        return work.run(store);
      } finally {
        store.close();
        boolean _ = Await.completesWithin(store.closed(), CLOSE_TIMEOUT);
      }
    }
  }
}
