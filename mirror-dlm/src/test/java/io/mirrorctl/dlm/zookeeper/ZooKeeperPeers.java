package io.mirrorctl.dlm.zookeeper;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StorePeers;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import org.awaitility.core.ConditionTimeoutException;

/**
 * Creates ZooKeeper sessions, each over a connection that can be made to fail. Each instance has
 * its own root path.
 */
public final class ZooKeeperPeers implements AutoCloseable {
  private static final AtomicInteger ROOTS = new AtomicInteger();

  private final String server;
  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();
  private final String root = "/contract/" + ROOTS.incrementAndGet();

  public ZooKeeperPeers(EmbeddedZooKeeper server) {
    this(server.connectString());
  }

  ZooKeeperPeers(String server) {
    this.server = server;
  }

  @Override
  public void close() {
    sessions.close();
  }

  /** See {@link StorePeers}. */
  public boolean until(BooleanSupplier condition) {
    try {
      await()
          .atMost(TestTimeout.AFTER)
          .pollDelay(Duration.ZERO)
          .pollInterval(Duration.ofMillis(5))
          .until(condition::getAsBoolean);
      return true;
    } catch (ConditionTimeoutException _) {
      return false;
    }
  }

  /** See {@link StorePeers}. */
  public StorePeers.Peer peer() {
    return peer(Duration.ofSeconds(15));
  }

  /** Returns a peer with the given session timeout. */
  StorePeers.Peer peer(Duration session) {
    TcpProxy proxy = sessions.closeLater(new TcpProxy(server));
    Loop loop = sessions.loop("peer");
    ZooKeeperStore store =
        sessions.connect(
            ZooKeeperOptions.of(proxy.connectString(), root).withSessionTimeout(session), loop);
    return new StorePeers.Peer() {
      @Override
      public Store store() {
        return store;
      }

      @Override
      public Loop loop() {
        return loop;
      }

      @Override
      public void cut() {
        proxy.cut();
      }

      @Override
      public void restore() {
        proxy.restore();
      }

      @Override
      public void loseNextAnswer(boolean done) {
        if (done) {
          proxy.dropNextResponse();
        } else {
          proxy.dropNextRequest();
        }
      }

      @Override
      public void expire() {
        ZooKeeperTestSessions.expire(store, server);
      }
    };
  }
}
