package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Loop;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooKeeper;

/**
 * The ZooKeeper sessions of a test, each with its own loop. All of them are closed when the test
 * ends.
 */
public final class ZooKeeperTestSessions implements AutoCloseable {
  private final Deque<AutoCloseable> open = new ConcurrentLinkedDeque<>();
  private final List<Throwable> thrown = new ArrayList<>();

  /** Returns a loop that records the exceptions of its tasks, which {@link #close} rethrows. */
  public Loop loop(String name) {
    Loop loop =
        Loop.start(
            name,
            (_, e) -> {
              synchronized (thrown) {
                thrown.add(e);
              }
            });
    open.push(loop);
    return loop;
  }

  /** Opens a session on the given loop. */
  public ZooKeeperStore connect(ZooKeeperOptions options, Loop loop) {
    ZooKeeperStore store =
        ZooKeeperStore.connect(options.withConnectTimeout(TestTimeout.AFTER), loop)
            .orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS)
            .join();
    open.push(() -> {
      store.close();
      store.closed().orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
    });
    return store;
  }

  /** Opens a session on its own loop. */
  public ZooKeeperStore connect(ZooKeeperOptions options) {
    return connect(options, loop("loop of " + options.connectString()));
  }

  /** Registers another resource to be closed at the end of the test. */
  public <T extends AutoCloseable> T closeLater(T resource) {
    open.push(resource);
    return resource;
  }

  /** Makes the servers end a session immediately, by using its password from another client. */
  public static void expire(ZooKeeperStore store, String servers) {
    var connected = new CountDownLatch(1);
    try {
      var twin =
          new ZooKeeper(
              servers,
              (int) TestTimeout.AFTER.toMillis(),
              event -> {
                if (event.getState() == KeeperState.SyncConnected) {
                  connected.countDown();
                }
              },
              store.sessionId(),
              store.session().getSessionPasswd());
      boolean accepted = connected.await(TestTimeout.SECONDS, TimeUnit.SECONDS);
      twin.close();
      if (!accepted) {
        throw new AssertionError("the twin of the session was not let in");
      }
    } catch (IOException e) {
      throw new AssertionError(e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new AssertionError(e);
    }
  }

  @Override
  public void close() {
    while (!open.isEmpty()) {
      try {
        open.pop().close();
      } catch (Exception e) {
        throw new AssertionError(e);
      }
    }
    synchronized (thrown) {
      if (!thrown.isEmpty()) {
        throw new AssertionError("a task of a loop threw", thrown.getFirst());
      }
    }
  }
}
