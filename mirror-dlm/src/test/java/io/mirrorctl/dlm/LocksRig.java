package io.mirrorctl.dlm;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperTestSessions;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.function.UnaryOperator;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;

/** A ZooKeeper server with clients, whose sessions are long enough for a busy machine. */
final class LocksRig implements AutoCloseable {
  static final String STORE = "/shop/mirrorctl-locks";

  final ZooKeeperTestSessions resources = new ZooKeeperTestSessions();
  final EmbeddedZooKeeper server;

  LocksRig(Path directory) throws StoreException {
    server =
        resources.closeLater(
            EmbeddedZooKeeper.start(
                EmbeddedZooKeeper.Options.in(directory).withTick(Duration.ofSeconds(2))));
  }

  ZooKeeperOptions options(String root) {
    return ZooKeeperOptions.of(server.connectString(), root)
        .withSessionTimeout(Duration.ofSeconds(40))
        .withConnectTimeout(TestTimeout.AFTER);
  }

  Locks locks() throws IOException {
    return resources.closeLater(Locks.connect(options("/shop")));
  }

  CuratorFramework curator(UnaryOperator<CuratorFrameworkFactory.Builder> settings) {
    CuratorFramework client =
        settings
            .apply(
                CuratorFrameworkFactory.builder()
                    .connectString(server.connectString())
                    .retryPolicy(new RetryOneTime(100)))
            .build();
    client.start();
    return resources.closeLater(client);
  }

  /** Starts a task on a new thread. */
  static <T> FutureTask<T> start(Callable<T> work) {
    var task = new FutureTask<>(work);
    Thread.ofPlatform().daemon().start(task);
    return task;
  }

  @Override
  public void close() {
    resources.close();
  }
}
